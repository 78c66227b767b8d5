// Tests the cluster administration pages.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { base, open } from "./browser.mjs";

let ui, page;
before(async () => {
  ui = await open();
  page = ui.page;
});
after(() => ui?.close());

const dialog = (what) => ui.dialog(what);

test("every page of the cluster opens and can be used by all", async () => {
  for (const [tab, sign] of [
    ["instances", "table[aria-label=instances] tbody tr"], ["tenants", "text=DefaultTenant"], ["jobs", "text=Rebalance table"],
    ["queries", "text=Finished statements"], ["scaling", "text=Scaling recommendations"], ["settings", "text=Cluster settings"],
    ["load", ".chart canvas"],
  ]) {
    await page.goto(`${base}/ui/cluster/${tab}`);
    await page.waitForSelector(sign);
    await ui.check(`cluster-${tab}`);
  }
});

test("security has its own section, and links to the documentation", async () => {
  await page.click("nav >> text=Security");
  for (const [tab, sign] of [["Users", "text=Add user"], ["Encryption keys", "text=No customer-managed keys"]]) {
    await page.click(`nav.tabs >> text=${tab}`);
    await page.waitForSelector(sign);
    await ui.check(`security-${tab.split(" ").at(-1).toLowerCase()}`);
  }
  assert.match(await page.getAttribute(".docs-link", "href"), /security\/encryption-at-rest/);
});

test("an instance has a page, from where it is drained", async () => {
  await page.goto(`${base}/ui/cluster/instances`);
  await page.locator("tr", { hasText: "server" }).locator("a").first().click();
  await page.waitForSelector("text=Fault domain");
  await ui.check("instance");
  await page.click("button:has-text('Drain')");
  await dialog("li:has-text('no other server')").first().waitFor();
  await dialog("li:has-text('Queries on web_transactions would fail')").waitFor();
  await dialog("button[type=submit]").click();
  await dialog("[role=alert]").waitFor(); // the only server cannot be drained, so the dialog shows an error
  assert.match(await dialog("[role=alert]").textContent(), /cannot be drained/);
  await ui.check("drain-refused");
  await page.keyboard.press("Escape");
});

test("a rebalance is previewed", async () => {
  await page.goto(`${base}/ui/cluster/jobs`);
  await page.click("text=Rebalance table");
  await dialog("button:has-text('Preview')").click();
  await dialog("table[aria-label=servers] tbody tr").first().waitFor();
  await ui.check("rebalance");
  await page.keyboard.press("Escape");
});

test("a wrong value is told at its field, and what was typed stays", async () => {
  await page.goto(`${base}/ui/security/users`);
  await page.click("text=Add user");
  await dialog("input[name=username]").fill("a:b");
  await dialog("input[name=password]").fill("correct horse");
  await dialog("button[type=submit]").click();
  await dialog("input[name=username][aria-invalid=true]").waitFor();
  assert.equal(await dialog("input[name=username]").inputValue(), "a:b");
  await page.keyboard.press("Escape");
});

test("a schedule is added, changed and deleted", async () => {
  await page.goto(`${base}/ui/cluster/scaling`);
  await page.click("text=Add schedule…");
  for (const [name, value] of Object.entries({ name: "always", replicas: "3", cron: "* * * * *", for: "1h" })) await dialog(`input[name=${name}]`).fill(value);
  await ui.agree("Add");
  await page.click("text=Edit…");
  assert.equal(await dialog("input[name=cron]").inputValue(), "* * * * *");
  await dialog("input[name=replicas]").fill("4");
  await ui.agree("Save");
  await page.waitForSelector("table[aria-label=schedules] >> text=replicas=4");
  await page.click("text=Delete…");
  await ui.agree("Delete");
  await page.waitForSelector("text=No schedules");
});

test("a running query is killed", async () => {
  const answer = ui.api("POST", "/sql", { data: { sql: "SELECT count(*) FROM generate_series(1, 3000000) a, generate_series(1, 30001) b WHERE a.a::bigint * b.b % 7 = 3" }, timeout: 0 }).catch((e) => e.message);
  await page.goto(`${base}/ui/cluster/queries`);
  await page.locator("table[aria-label=queries] tr", { hasText: "30001" }).locator("text=Cancel…").click();
  await ui.agree("Cancel query");
  assert.match(JSON.stringify(await answer), /cancel/i);
});

test("usage is shown by table and by tenant", async () => {
  await page.goto(`${base}/ui/cluster/usage`);
  await page.waitForSelector("table[aria-label=tables] >> text=web_transactions");
  await ui.check("usage");
  await page.click("[aria-label='Group by'] >> text=Tenants");
  await page.waitForSelector("table[aria-label=tenants] >> text=DefaultTenant");
});
