// Tests login with a real OpenID Connect provider. scripts/compat/keycloak-check.sh starts Keycloak
// and a cluster that trusts it.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { base, open, until } from "./browser.mjs";

const { OIDC_ISSUER: issuer, ASK: ask, ALLUVIUM: alluvium, ALLUVIUM_TLS_CA: ca } = process.env;
const options = { skip: !issuer && "no OIDC_ISSUER" };

async function browser(t) {
  const ui = await open({ ignoreHTTPSErrors: true });
  t.after(() => ui.close());
  await ui.visit(issuer);
  return ui;
}

async function signIn(page, user) {
  await page.fill("#username", user);
  await page.fill("#password", `of-${user}`);
  await page.click("#kc-login");
}

test("the console comes back to its page, with the rights of a group", options, async (t) => {
  const ui = await browser(t);
  const { page } = ui;
  await page.goto(`${base}/ui/query`);
  await ui.dialog("button:has-text('Single sign-on')").waitFor();
  await ui.check();
  await ui.dialog("button:has-text('Single sign-on')").click();
  await signIn(page, "ann");
  await page.waitForURL(`${base}/ui/query*`);
  await page.waitForSelector(".who:has-text('oidc:ann')");
  await ui.type(ask);
  await page.click("#run");
  await page.waitForFunction(() => document.querySelector(".big-number, table[aria-label=rows]")?.textContent.includes("oidc:ann=42"));
  await page.click("[aria-label='Log out']");
  await ui.dialog("input[type=password]").waitFor();
});

test("who is in no group stays out", options, async (t) => {
  const { page } = await browser(t);
  await page.goto(`${base}/v1/login/oidc`);
  await signIn(page, "bob");
  await page.waitForSelector("text=none of the groups of oidc:bob");
  assert.equal((await page.request.get(`${base}/v1/session`)).status(), 401);
});

test("the shell's code is confirmed in the browser", options, async (t) => {
  const { page } = await browser(t);
  const shell = spawn(alluvium, ["sql", "--oidc-issuer", issuer, "--oidc-ca", ca, "-c", ask]);
  t.after(() => shell.kill());
  const ended = once(shell, "close");
  let said = "";
  for (const stream of [shell.stdout, shell.stderr]) stream.on("data", (text) => (said += text));
  await until("a code", () => said.includes("\n"));
  assert.match(said, /To log in, open/);
  await page.goto(/open (\S+)/.exec(said)[1]);
  await signIn(page, "ann");
  await page.click("[name=accept]");
  assert.deepEqual(await ended, [0, null], said);
  assert.match(said, /oidc:ann=42/);
});
