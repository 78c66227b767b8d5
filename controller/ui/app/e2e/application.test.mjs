// Follows the tutorial in examples/usage-app on a database of its own, with the example's page on another
// origin. It also tests the console's pages for signing keys and the query log, which need such an application.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { resolve } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { open, until } from "./browser.mjs";

const inRepository = (path) => resolve(fileURLToPath(new URL("../../../..", import.meta.url)), path);

let demo, exited, site, ui, page, controller;
before(async () => {
  demo = spawn(inRepository(process.env.ALLUVIUM ?? "bin/alluvium"), ["demo", "usage-app"], { stdio: ["ignore", "pipe", "inherit"] });
  exited = once(demo, "exit");
  let output = "";
  demo.stdout.on("data", (text) => (output += text));
  await until("the example has run", () => output.includes("Press Ctrl-C") || demo.exitCode !== null);
  assert.ok(demo.exitCode === null && !output.includes("DIFFERS"), output);
  controller = output.match(/(http:\S+)\/ui\/dashboards/)[1];
  const broker = output.match(/(http:\S+)\/v1\/endpoints/)[1];
  const html = readFileSync(inRepository("examples/usage-app/usage.html"), "utf8").replace("http://127.0.0.1:8099", broker);
  site = createServer((_, response) => response.setHeader("Content-Type", "text/html").end(html));
  await once(site.listen(0, "127.0.0.1"), "listening");
  ui = await open();
  page = ui.page;
});
after(async () => {
  site?.close();
  demo.kill("SIGINT");
  await exited;
  await ui?.close();
});

/** Opens the example's page in a new tab, with a token for a tenant. */
async function openAs(tenant, secret) {
  const token = execFileSync(process.execPath, [inRepository("examples/usage-app/sign-token.mjs"), tenant], { env: { ...process.env, SIGNING_SECRET: secret } });
  const tab = await page.context().newPage();
  await tab.goto(`http://127.0.0.1:${site.address().port}/usage.html#token=${String(token).trim()}`);
  return tab;
}

/** Reloads a tab until it shows the expected error or costs. A broker learns of a changed key a moment after the controller. */
async function expectText(tab, want) {
  await until(`the page shows ${want}`, async () => {
    await tab.reload();
    return want.test(await tab.locator("#error:not(:empty), #products:not(:empty)").innerText());
  });
}

test("each customer sees their own usage until the key is revoked", async () => {
  await ui.visit(`${controller}/ui/query-log`);
  await page.click("button:has-text('Enable')");
  await ui.agree("Enable");

  await page.goto(`${controller}/ui/security/tokens`);
  await page.click("button:has-text('New key')");
  await ui.dialog("input[name=name]").fill("web1");
  await ui.dialog("button[type=submit]").click();
  const secret = await ui.dialog("code").nth(1).textContent();
  await ui.check("signing-key");

  const acme = await openAs("acme", secret);
  await expectText(acme, /^Export\s+2,160\s+\$108.00\s+Search\s+6,480\s+\$64.80\s*$/);
  assert.equal(await acme.locator("#days div").count(), 90);
  await expectText(await openAs("globex", secret), /^Export\s+1,080\s+\$54.00\s+Search\s+3,240\s+\$32.40\s*$/);

  await page.reload();
  await page.click("tr:has-text('customer:web1') button");
  await ui.agree("Revoke");
  await expectText(acme, /does not name a signing key/);

  await page.click("nav >> text=Query log");
  await page.click("[aria-label='Group by'] >> text=Tenant");
  await until("the log has globex's calls", async () => {
    await page.click("button:text-is('Refresh')");
    await page.waitForTimeout(500);
    return page.locator("table[aria-label=totals] >> text=globex").isVisible();
  });
  await page.waitForSelector("table[aria-label='latest entries']");
  await ui.check("query-log");

  await page.goto(`${controller}/ui/tables/daily_calls`);
  await page.waitForSelector("dd:text-is('live')");
});
