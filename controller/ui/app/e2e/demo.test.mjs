// Drives the console of a running demo in headless Chromium.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { base, number, open } from "./browser.mjs";

let ui, page;
before(async () => {
  ui = await open();
  page = ui.page;
});
after(() => ui?.close());

test("the overview counts every role and the demo table grows", async () => {
  await page.goto(`${base}/`);
  await page.waitForSelector("[data-figure=servers]");
  for (const name of ["controllers", "brokers", "servers", "minions", "tenants", "tables"]) {
    assert.ok(number(await page.textContent(`[data-figure=${name}] b`)) >= 1, name);
  }
  const rows = () => page.textContent("[data-figure=rows] b").then(number);
  const before = await rows();
  await page.waitForFunction((n) => Number(document.querySelector("[data-figure=rows] b")?.textContent.replace(/[^0-9]/g, "")) > n, before);
  await page.waitForSelector(".chart canvas");
  await ui.check("overview");
});

test("the first page, with its charts, is lighter than 300 kB and comes without the editor", async () => {
  const files = await page.evaluate(() => performance.getEntries().filter((e) => "encodedBodySize" in e && e.initiatorType !== "fetch").map((e) => [e.name, e.encodedBodySize]));
  const sum = files.reduce((n, [, size]) => n + size, 0);
  assert.ok(sum > 20_000 && sum < 300_000, `${sum} bytes`);
  assert.deepEqual(files.filter(([name]) => /codemirror/.test(name)), []);
});

test("while the controller is away nothing is said to be well, and the page recovers by itself", async () => {
  await page.route("**/v1/**", (r) => r.abort());
  await page.waitForSelector("[role=alert]:has-text('cannot be reached')");
  await page.waitForSelector(".page-head .age.stale");
  await page.waitForSelector("[data-figure=queries] >> text=unknown");
  assert.equal(await page.$("[data-health=good]"), null);
  await ui.check("overview-stale");
  await page.unroute("**/v1/**");
  await page.waitForSelector(".page-head .age:not(.stale)");
  assert.equal(await page.$("[data-health=unknown]"), null);
});

test("a table has an address, and the back button leads back", async () => {
  await page.click("nav >> text=Tables");
  await page.waitForSelector('table[aria-label="tables"] tbody tr');
  await ui.check("tables");
  await page.click('a[href="/ui/tables/web_transactions"]');
  await page.waitForSelector('table[aria-label="partitions"] tbody tr');
  assert.match(await page.textContent('table[aria-label="partitions"]'), /consuming/);
  await ui.check("table");
  await page.click("nav.tabs >> text=Segments");
  await page.waitForSelector('table[aria-label="segments"] tbody tr');
  await page.reload();
  await page.waitForSelector('table[aria-label="segments"] tbody tr');
  await page.goBack();
  await page.waitForSelector('table[aria-label="partitions"]');
  await page.goBack();
  await page.waitForSelector('table[aria-label="tables"]');
});

test("the palette goes to a table by keyboard", async () => {
  await page.keyboard.press("Control+k");
  await page.waitForSelector(".palette input:focus");
  await page.keyboard.type("web_tr");
  await page.waitForSelector('[role=option]:has-text("web_transactions")');
  await ui.check("palette");
  await page.keyboard.press("Enter");
  await page.waitForURL("**/ui/tables/web_transactions");
});
