// Tests the audit log, usage and quota pages.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { base, open, until } from "./browser.mjs";

let ui, page;
before(async () => {
  ui = await open();
  page = ui.page;
});
after(async () => {
  await ui?.api("POST", "/cluster/configs", { data: { "alluvium.audit.events": "none" } });
  await ui?.close();
});

test("the audit is turned on, and shows an answer that can be repeated", async () => {
  await page.goto(`${base}/ui/security/audit`);
  await page.click("button:has-text('Configure')");
  await ui.dialog("input[name=events]").fill("all");
  await ui.agree("Save");
  await page.waitForSelector("[data-figure=recorded] >> text=strict");
  await until("a query is recorded", async () => {
    await ui.sql("SELECT count(*) AS audited FROM web_transactions");
    return (await ui.sql("SELECT seq FROM system.audit WHERE statement LIKE 'SELECT count(*) AS audited%' AND snapshot <> '' LIMIT 1")).length > 0;
  });
  await page.click("[aria-label='Event type'] >> text=Queries");
  const row = page.locator("table[aria-label=entries] tr", { hasText: "AS audited FROM web_transactions" }).first();
  await row.waitFor();
  await ui.check("audit");
  await row.locator("button").click();
  await ui.dialog("code:has-text('web_transactions')").first().waitFor();
  await ui.check("audit-entry");
  await ui.dialog("a:has-text('Reproduce this result')").click();
  await page.waitForSelector(".cm-content >> text=REPEAT");
});

test("a quota is set, used and removed; usage is shown by user and role", async () => {
  await page.goto(`${base}/ui/cluster/usage`);
  await page.click("button:has-text('New quota')");
  await ui.dialog("input[name=name]").fill("shown");
  await ui.dialog("input[name=rule]").fill("table=web_*; each=user; queries=100000/1000d");
  await ui.agree("Save");
  const row = page.locator("table[aria-label=quotas] tr", { hasText: "shown" });
  await until("its use is shown", async () => {
    await ui.sql("SELECT count(*) FROM web_transactions");
    return (await row.textContent()).includes("admin: queries");
  });
  await page.click("[aria-label='Group by'] >> text=Users");
  await page.waitForSelector("table[aria-label=users] >> text=(no user)");
  await ui.check("usage-by-user");
  const answered = page.waitForResponse((r) => r.request().postData()?.includes("unnest(roles)"));
  await page.click("[aria-label='Group by'] >> text=Roles");
  assert.deepEqual((await (await answered).json()).exceptions, []);
  await row.locator("button:has-text('Remove')").click();
  await ui.agree("Remove");
  await page.waitForSelector("text=No quotas");
});
