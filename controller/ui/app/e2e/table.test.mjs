// Tests a table's life cycle, from the first upload to deletion.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { base, open, until } from "./browser.mjs";

let ui, page;
before(async () => {
  ui = await open();
  page = ui.page;
});
after(() => ui?.close());

const demo = `${base}/ui/tables/web_transactions`;
const dialog = (what) => ui.dialog(what);
const agree = (verb) => ui.agree(verb);
const brokers = async () => (await ui.api("GET", "/tables/web_transactions")).REALTIME.tableIndexConfig.streamConfigs["stream.kafka.broker.list"];

const tableName = `ui_check_${Date.now().toString(36)}`;

test("a file becomes a table", async () => {
  await page.goto(`${base}/ui/new-table`);
  await ui.check("new-table");
  const rows = Array.from({ length: 50 }, (_, i) => JSON.stringify({ user: `u${i}`, price: i, at: new Date(1.7e12 + i * 1000).toISOString() }));
  await page.setInputFiles("input[type=file]", { name: `${tableName}.json`, mimeType: "application/json", buffer: Buffer.from(rows.join("\n")) });
  await page.waitForSelector("#create");
  await ui.check("new-table-review");
  await page.click("#create");
  await page.waitForURL(`**/ui/tables/${tableName}`);
  await page.waitForFunction(() => document.querySelector("[data-figure=rows] b")?.textContent === "50");
  await ui.check();
});

test("a stream becomes a table, proposed by its own records", async () => {
  await page.goto(`${base}/ui/new-table`);
  await page.click("button:has-text('Kafka or Kinesis')");
  await page.getByLabel("Topic or stream name").fill("pinot-stream");
  await page.getByLabel("Brokers or region").fill(await brokers());
  await page.getByLabel("Table name").fill(`${tableName}_stream`);
  await page.click("button[type=submit]");
  await page.waitForSelector("#create");
  await page.click("button:text-is('Back')");
  assert.equal(await page.getByLabel("Topic or stream name").inputValue(), "pinot-stream");
  await page.click("button[type=submit]");
  assert.match(await page.textContent(".notes"), /time column/);
  assert.match(await page.textContent("[data-sample]"), /"department"/);
  await page.getByLabel("Type of price").selectOption("DOUBLE");
  await ui.check("new-table-stream");
  await page.click("#create");
  await page.waitForURL(`**/ui/tables/${tableName}_stream`);
  await page.waitForFunction(() => Number(document.querySelector("[data-figure=rows] b")?.textContent.replace(/[^0-9]/g, "")) > 0);
});

test("its rows are charted and put on a dashboard without a word of SQL", async () => {
  assert.deepEqual(await ui.sql(`SELECT pg_typeof(price)::text FROM ${tableName}_stream LIMIT 1`), [["double precision"]]);
  await page.click("text=Chart…");
  await dialog("select[name=measure]").selectOption("sum");
  await dialog("select[name=of]").selectOption("price");
  await dialog("select[name=per]").selectOption("second");
  await agree("Run");
  await page.waitForSelector(".chart canvas");
  assert.equal(await page.textContent("[aria-label=Chart] [aria-pressed=true]"), "Line");
  await ui.check("chart");
  await page.click("[aria-label=Chart] >> text=Scatter");
  await page.waitForSelector(".chart canvas");
  await page.click("text=Add to dashboard…");
  await dialog("input[name=title]").fill("Revenue");
  await dialog("select").selectOption({ label: "New dashboard" });
  await dialog("input[name=name]").fill("E2E first");
  await agree("Add");
  await page.goto(`${base}/ui/dashboards/e2e-first`);
  await page.waitForSelector("[data-panel=Revenue] canvas");
  await ui.api("DELETE", "/v1/dashboards/e2e-first");
});

test("segments are sealed at once, and records that are skipped are shown as a gap", async () => {
  const table = `${tableName}_stream`;
  await page.goto(`${base}/ui/tables/${table}/consumption`);
  await page.click("text=Seal now");
  await agree("Seal");
  await until("a segment is sealed", async () => (await ui.api("GET", `/v1/tables/${table}/segments`)).segments.some((s) => s.status === "DURABLE"));
  await page.click("button:has-text('Pause')");
  await agree("Pause");
  await until("records wait", async () => (await ui.api("POST", `/v1/tables/${table}/offsets?dryRun=true`, { data: { to: "largest" } })).moves.some((m) => m.records > 100));
  await page.click("text=Reset offsets");
  await dialog("select[name=to]").selectOption("largest");
  await agree("Reset offsets");
  await page.click("button:has-text('Resume')");
  await agree("Resume");
  await page.waitForSelector("table[aria-label=gaps] tbody tr");
  await ui.check("gaps");
  await ui.api("DELETE", `/tables/${table}`);
});

test("an index is added with a preview, and dropped", async () => {
  await page.goto(`${base}/ui/tables/${tableName}/columns`);
  await page.locator("tr", { hasText: "price" }).locator("text=Add index").click();
  await dialog("select").selectOption("bloom_filter");
  await dialog("button:has-text('Preview')").click();
  await dialog("ins").first().waitFor();
  assert.match(await dialog(".diff").textContent(), /bloomFilterColumns/);
  await ui.check("index-preview");
  await agree("Add");
  await page.waitForSelector("button[aria-label='Drop the bloom index on price']");
  await ui.check("columns");
  await page.click("button[aria-label='Drop the bloom index on price']");
  await agree("Drop");
  await page.waitForSelector("button[aria-label='Drop the bloom index on price']", { state: "detached" });
  // Add an index again, so that the latest table version differs from the first.
  await page.locator("tr", { hasText: "price" }).locator("text=Add index").click();
  await agree("Add");
});

test("a draft outlives a reload, a fault is named, a version comes back", async () => {
  await page.goto(`${base}/ui/tables/${tableName}/config`);
  const editor = page.locator(".cm-content").first();
  const replace = async (from, to) => {
    const text = (await page.evaluate(() => sessionStorage.getItem(`alluvium.draft.${location.pathname.split("/")[3]}`))) ?? (await page.evaluate(async () => {
      const name = location.pathname.split("/")[3];
      return JSON.stringify(await (await fetch(`/tableConfigs/${name}`)).json(), null, 2);
    }));
    assert.ok(text.includes(from), `no ${from} in ${text}`);
    await editor.fill(text.replace(from, to));
  };
  await editor.waitFor();
  await replace('"segmentsConfig": {', '"segmentsConfig": {"replication": "x",');
  await page.reload();
  await page.click("text=Review changes");
  await page.waitForSelector("[role=alert]");
  assert.match(await page.textContent("[role=alert]"), /replication/);
  await ui.check("config-refused");
  await page.click("text=Discard");
  await page.locator("tr", { hasText: "created" }).locator("text=Roll back").click();
  await dialog("del, ins").first().waitFor();
  await agree("Roll back");
  await page.waitForFunction(() => /rollback/.test(document.querySelector("table[aria-label=versions]")?.textContent ?? ""));
  await ui.check("versions");
});

test("retention and columns are edited in forms", async () => {
  await page.click("text=Edit retention…");
  await dialog("input[name=period]").fill("36500");
  await agree("Apply");
  await page.waitForSelector("[data-retention] >> text=36,500 days");
  await ui.check("settings");
  await page.click("text=Edit retention…");
  await dialog("input[name=expire]").uncheck();
  await agree("Apply");
  await page.waitForSelector("[data-retention] >> text=kept indefinitely");

  await page.click("nav.tabs >> text=Columns");
  const column = (name) => page.locator("table[aria-label=columns] tr", { hasText: name });
  await page.click("text=Add column…");
  await dialog("input[name=columnName]").fill("shipping");
  await dialog("select").selectOption("integer");
  await dialog("input[name=columnDefault]").fill("3");
  await ui.check("add-column");
  await agree("Add column");
  await column("shipping").locator("text=Edit…").click();
  await dialog("input[name=columnName]").fill("Freight");
  await dialog("select").selectOption("bigint");
  await agree("Apply");
  await column("Freight").locator("text=bigint").waitFor();
  assert.deepEqual(await ui.sql(`SELECT sum("Freight") FROM ${tableName}`), [[150]]);
  const enabledBeforePreview = await column("Freight").locator("text=Drop…").evaluate(async (button) => {
    const opened = new Promise((resolve) => new MutationObserver(resolve).observe(document.body, { subtree: true, attributeFilter: ["open"] }));
    button.click();
    await opened;
    return !document.querySelector("dialog[open] button[type=submit]").disabled;
  });
  assert.equal(enabledBeforePreview, false);
  await agree("Drop column");
  await column("Freight").waitFor({ state: "detached" });
  await page.click("nav.tabs >> text=Settings");
});

test("a table is deleted only by somebody who typed its name", async () => {
  await page.click("button:has-text('Delete…')");
  assert.ok(await dialog("button[type=submit]").isDisabled());
  await dialog("input").fill(tableName);
  await agree("Delete table");
  await page.waitForURL("**/ui/tables");
});

test("consumption is paused and goes on, and offsets are moved with a preview", async () => {
  await page.goto(`${demo}/consumption`);
  await page.click("button:has-text('Pause')");
  await dialog("input").fill("a test looks at it");
  await agree("Pause");
  await page.waitForSelector("text=a test looks at it");
  await ui.check("paused");
  await page.click("button:has-text('Resume')");
  await agree("Resume");
  await page.waitForSelector("button:has-text('Pause')");
  await page.click("button:has-text('Reset offsets')");
  await dialog("button:has-text('Preview')").click();
  await dialog("table[aria-label=moves] tbody tr").first().waitFor();
  await ui.check("offsets");
  await page.keyboard.press("Escape");
});

test("segments, rejected records and events are shown", async () => {
  await page.goto(`${demo}/segments`);
  await page.waitForSelector("table[aria-label=segments] tbody tr");
  await page.locator("table[aria-label=segments] tbody button").first().click();
  await dialog("table[aria-label=replicas] tbody tr").first().waitFor();
  await page.keyboard.press("Escape");
  await ui.check("segments");
  await page.click("text=Rejected records");
  await page.waitForSelector("text=No rejected records");
  await page.click("nav[aria-label=web_transactions] >> text=Events");
  await page.waitForSelector("text=created");
  await ui.check();
});

test("a row that is there is found, and one that is not has a reason", async () => {
  await page.goto(`${demo}/find`);
  await page.fill("textarea", "userID = 17");
  await page.click("main button[type=submit]");
  await page.waitForSelector(".list >> text=matching on userID");
  await ui.check("find");
  await page.fill("textarea", "userID = nobody, price = 30");
  await page.click("main button[type=submit]");
  await page.waitForSelector("text=No row has userID = nobody");
});

test("a record is told to be rejected, superseded or expired", async () => {
  const stream = `stream = kafka, stream.topic = 'pinot-stream', stream.brokers = '${await brokers()}', stream.start = 'largest'`;
  await ui.sql(`CREATE TABLE e2e_wrong (campaign text, color int) WITH (${stream})`);
  await ui.sql(`CREATE TABLE e2e_latest (campaign text PRIMARY KEY, price int, "creationTimestamp" timestamp)
    WITH (${stream}, mode = upsert, time_column = "creationTimestamp", retention = '30 days')`);
  const look = async (table, record, ...findings) => {
    await page.goto(`${base}/ui/tables/${table}/find`);
    await page.fill("textarea", record);
    await page.click("main button[type=submit]");
    for (const f of findings) await page.waitForSelector(`.list >> text=${f}`);
  };
  await until("records are read", async () => (await ui.sql("SELECT count(*) > 20 AND (SELECT count(DISTINCT campaign) FROM e2e_latest) = 3 FROM system.ingestion_errors"))[0][0]);
  await page.goto(`${base}/ui/tables/e2e_wrong/rejected`);
  await page.locator("table[aria-label=records] tbody button").first().click();
  assert.match(await dialog(".facts").textContent(), /color/);
  assert.match(await dialog("pre").textContent(), /"department"/);
  await page.keyboard.press("Escape");
  await ui.check("rejected");
  await look("e2e_wrong", "campaign = NONE", "A record with these values was rejected");
  await look("e2e_wrong", '{"campaign": "NONE", "color": "mauve"}', "Ingestion rejects this record");
  await look("e2e_latest", '{"campaign": "NONE", "creationTimestamp": "31/31/2026 10:05"}', "Ingestion rejects this record");
  await look("e2e_latest", "campaign = NONE, creationTimestamp = soon", "Inconclusive");
  await look("e2e_latest", '{"campaign": "NONE", "price": 1, "creationTimestamp": "2001-01-01 00:00:00"}', "may have been superseded", "may have expired");
  await ui.sql("DROP TABLE e2e_wrong, e2e_latest");
});
