// Prints a token for one customer. Any JWT library can do the same.
// usage: SIGNING_SECRET=… node sign-token.mjs TENANT
import { createHmac } from "node:crypto";

const tenant = process.argv[2];
const secret = process.env.SIGNING_SECRET;
if (!tenant || !secret) throw new Error("usage: SIGNING_SECRET=… node sign-token.mjs TENANT");

const header = { alg: "HS256", kid: "customer:web1" };
const claims = {
  sub: tenant,
  exp: Math.floor(Date.now() / 1000) + 3600,
  attributes: { tenant },
  endpoints: { usage_by_day: {}, cost_by_product: {} },
};
const content = [header, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
console.log(`${content}.${createHmac("sha256", secret).update(content).digest("base64url")}`);
