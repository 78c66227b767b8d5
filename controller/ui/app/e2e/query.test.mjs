// Drives the query console and dashboards of a running demo.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { base, open, until } from "./browser.mjs";

let ui, page;
before(async () => {
  ui = await open({ acceptDownloads: true, timezoneId: "Asia/Tokyo" });
  page = ui.page;
});
after(() => ui?.close());

const rows = 'table[aria-label="rows"]';
const byDepartment = "SELECT department, count(*) AS orders, sum(price) AS revenue FROM web_transactions GROUP BY department ORDER BY department";

test("a query is answered with rows and a chart", async () => {
  await page.goto(`${base}/ui/query`);
  await ui.type(byDepartment);
  await page.click("#run");
  await page.waitForSelector(`${rows} tbody tr`);
  assert.ok((await page.$$(`${rows} tbody tr`)).length >= 2);
  await page.waitForSelector(".chart canvas");
  await page.waitForSelector("#stats");
  await ui.check("query");
  await page.click("[aria-label=Chart] >> text=Pie");
  await page.waitForSelector(".pie path");
});

test("a failing query says where, what was typed stays, the old answer goes", async () => {
  const wrong = "SELECT depatment FROM web_transactions";
  await ui.type(wrong);
  await page.keyboard.press("Control+Enter");
  await page.waitForSelector("[role=alert]");
  const text = await page.textContent("[role=alert]");
  assert.match(text, /depatment/);
  assert.match(text, /department/, "no hint at the right name");
  assert.equal(await page.textContent(".cm-lintRange-error"), "depatment", "the place is not marked");
  assert.equal(await page.textContent(".cm-line"), wrong);
  assert.equal(await page.$(rows), null);
  await ui.check("query-error");
});

test("markup in names and values is shown as text", async () => {
  await ui.type(`SELECT '<img src=x onerror=document.title=1>' AS "<b>v</b>", 1 AS n, 'x' AS z`);
  await page.click("#run");
  await page.waitForFunction(() => document.querySelector('table[aria-label="rows"]')?.textContent.includes("<img"));
  assert.match(await page.textContent(rows), /<b>v/);
  assert.match(await page.title(), /Alluvium/);
});

test("notices, time zones and omitted series are shown", async () => {
  await ui.type("DROP TABLE IF EXISTS e2e_missing");
  await page.click("#run");
  await page.waitForSelector(".note:has-text('NOTICE'):has-text('e2e_missing')");
  await ui.type("SELECT timestamptz '2026-01-01 09:00+09' + d * interval '1 hour' AS at, 'shop' || k AS shop, k + d AS n FROM generate_series(0, 5) d, generate_series(1, 20) k");
  await page.click("#run");
  await page.waitForSelector(`${rows} >> text=2026-01-01 00:00:00 UTC`);
  await page.waitForSelector(".note:has-text('12 of 20 series')");
  await page.hover(".u-over", { position: { x: 2, y: 20 } });
  await page.waitForSelector(".u-legend >> text=2026-01-01 00:00:00 UTC"); // UTC, regardless of the browser's time zone
  await page.click("[aria-label=Chart] >> text=Bar");
  await ui.check("query-series");
});

test("names are completed: tables, and columns of the tables in the statement", async () => {
  await ui.type("SELECT  FROM web_transactions t WHERE t.pri");
  await page.keyboard.press("End");
  await page.keyboard.press("Control+Space");
  await page.waitForSelector(".cm-tooltip-autocomplete >> text=price");
  await page.keyboard.press("Escape");
  await page.click("[aria-label='Columns of web_transactions']");
  await page.waitForSelector(".tree >> text=userID");
});

test("a hundred thousand rows are scrolled, and more are offered as a file", async () => {
  await ui.type("SELECT g AS n, 'row ' || g AS text, md5(g::text) AS hash FROM generate_series(1, 150000) g");
  await page.click("#run");
  await page.waitForSelector("#stats", { timeout: 30_000 });
  assert.match(await page.textContent("#stats"), /100,000 rows/);
  assert.match(await page.textContent('[aria-label="Answer"]'), /Download the result to get all rows/);
  await page.evaluate(() => {
    const box = document.querySelector('.table-box[aria-label="rows"]');
    box.scrollTop = box.scrollHeight;
  });
  await page.waitForFunction(() => document.querySelector('table[aria-label="rows"]').textContent.includes("row 100000"));
  assert.ok((await page.$$(`${rows} tbody tr`)).length < 100, "all rows are drawn");
});

test("a running query is cancelled", async () => {
  await ui.type("SELECT count(*) FROM generate_series(1, 3000000) a, generate_series(1, 30000) b WHERE a.a::bigint * b.b % 7 = 3");
  const runs = async () => JSON.stringify(await ui.api("GET", "/queries")).includes("30000) b");
  await page.click("#run");
  await until("the query runs", runs);
  await page.click("#cancel");
  await page.waitForSelector("#run");
  await until("the query ends", async () => !(await runs()));
});

test("a snapshot is read again, and the way back is shown", async () => {
  const count = async () => {
    await page.click("#run");
    await page.waitForSelector("#stats");
    return page.textContent(`${rows} tbody td`);
  };
  await ui.type("SELECT count(*) FROM web_transactions");
  const before = await count();
  await page.click("text=Time travel…");
  await page.click("dialog button[type=submit]");
  await page.waitForSelector(".travel");
  await until("more rows come", async () => (await ui.sql("SELECT count(*) FROM web_transactions"))[0][0] > Number(before));
  assert.equal(await count(), before);
  await page.click("text=Return to present");
  assert.ok(Number(await count()) > Number(before));
});

test("an answer is refreshed by itself", async () => {
  const before = Number(await page.textContent(`${rows} tbody td`));
  await page.selectOption(".result-tools select", "1000");
  await until("the count rises", async () => Number(await page.textContent(`${rows} tbody td`)) > before);
  await page.selectOption(".result-tools select", "0");
});

test("a query is found in the history, saved, and opened by its link without being run", async () => {
  await page.click("[aria-label='Sidebar'] >> text=History");
  await page.click("[aria-label='Query history'] >> text=GROUP BY department");
  await page.click("text=Save…");
  await ui.dialog("input[name=name]").fill("By department");
  await ui.agree("Save");
  await ui.type("SELECT 1");
  await page.goto(`${base}/ui/query?saved=By%20department`);
  await page.waitForSelector(".cm-line:has-text('GROUP BY department')");
  await page.waitForSelector("text=No results yet");
  await ui.api("DELETE", "/v1/savedQueries/By%20department");
});

test("the plan tells operators, servers and segments", async () => {
  await ui.type(byDepartment);
  await page.click("#explain");
  await page.waitForSelector(".plan li");
  await page.waitForSelector('table[aria-label="segments"] tbody tr');
  assert.match(await page.textContent(".plan"), /web_transactions/);
  await ui.check("plan");
});

test("an answer is saved as a file", async () => {
  await page.click("#run");
  await page.waitForSelector("#stats");
  for (const [button, name] of [["CSV", "query.csv"], ["Parquet", "query.parquet"]]) {
    const [file] = await Promise.all([page.waitForEvent("download"), page.click(`[aria-label="Answer"] button:text-is("${button}")`)]);
    assert.equal(file.suggestedFilename(), name);
  }
});

test("a dashboard is made of queries, filtered, and shared with people who have no login", async () => {
  await page.request.delete(`${base}/v1/dashboards/e2e-sales`);
  await page.goto(`${base}/ui/dashboards`);
  await page.click("text=New dashboard");
  await page.fill("dialog input[name=title]", "E2E sales");
  await page.click("dialog button[type=submit]");
  await page.waitForURL("**/dashboards/e2e-sales/edit");
  await page.click("text=Add filter");
  await page.fill("input[name=name]", "department");
  await page.fill("input[name=options]", "Home, Toys");
  const where = "FROM web_transactions WHERE {department} IS NULL OR department = {department}";
  for (const [i, [title, sql]] of [["Orders", `SELECT count(*) AS orders ${where}`], ["Revenue", `SELECT department, sum(price) AS revenue ${where} GROUP BY department`]].entries()) {
    await page.click("text=Add panel");
    await page.fill(`.card:has(h2:text-is("Panel ${i + 1}")) input[name=title]`, title);
    await ui.type(sql, i);
  }
  await page.click('.card:has(h2:text-is("Panel 2")) button:text-is("Preview")');
  await page.waitForSelector('.card:has(h2:text-is("Panel 2")) canvas');
  await ui.check("dashboard-edit");
  await page.click("text=Save");
  await page.waitForSelector("[data-panel=Orders] .big-number");
  await page.waitForSelector("[data-panel=Revenue] canvas");
  await ui.check("dashboard");
  await page.selectOption(".board-tools select", "Toys");
  await page.waitForFunction(() => location.search.includes("Toys"));
  await page.waitForSelector("[data-panel=Revenue] table"); // a single row is not charted

  const made = await page.request.post(`${base}/v1/dashboards/e2e-sales/links`, { data: { hours: 1 }, headers: { Origin: base } });
  const link = await made.json();
  const guest = await page.context().browser().newContext();
  const shown = await guest.newPage();
  await shown.goto(base + link.path);
  await shown.waitForSelector("[data-panel=Orders] .big-number");
  assert.equal(await shown.$("nav"), null);
  await guest.close();
});

test("the demo dashboard fills the first screen, and follows its time range", async () => {
  await page.goto(`${base}/ui/dashboards/web-transactions`);
  await page.waitForSelector("[data-panel]:first-child .stacked canvas");
  await page.waitForSelector("[data-panel=Revenue] .big-number:has-text('$')");
  await page.waitForSelector(".pie path");
  assert.equal(await page.locator(".board :is(.fault, .note)").count(), 0);
  await ui.check("dashboard-demo");
  await page.selectOption("select[name=range]", "custom");
  await page.getByLabel("From (UTC)").fill("2001-01-01T00:00");
  await page.getByLabel("To (UTC)").fill("2001-01-02T00:00");
  await ui.check("dashboard-range");
  await page.click("button:text-is('Apply')");
  await page.waitForSelector("[data-panel=Orders] .big-number b:text-is('0')");
});

test("panel options are edited, and reach a shared link", async () => {
  const sql = "SELECT 'r' || g % 3 AS region, g % 2 AS kind, g AS a, 99.96 AS b FROM generate_series(1, 6) g";
  await ui.api("PUT", "/v1/dashboards/e2e-options", { data: { title: "Options", panels: [{ title: "Bars", sql, view: "bar", wide: true }, { title: "Uptime", sql: "SELECT 99.96::float8" }] } });
  await page.goto(`${base}/ui/dashboards/e2e-options/edit`);
  const field = (panel, name) => page.locator(`.card:has(h2:text-is("Panel ${panel}")) [name=${name}]`);
  assert.equal(await field(1, "width").inputValue(), "12");
  await field(1, "width").selectOption("8");
  await field(1, "series").fill("kind");
  await field(1, "y").fill("a");
  await field(1, "stacked").check();
  await field(2, "width").selectOption("4");
  await field(2, "unit").fill("%");
  await page.click("text=Save");
  await page.waitForURL("**/e2e-options");
  await page.goto(base + (await ui.api("POST", "/v1/dashboards/e2e-options/links", { data: { hours: 1 } })).path);
  await page.waitForSelector("[data-panel=Bars] .stacked canvas");
  await page.waitForSelector("[data-panel=Uptime] b:text-is('99.96%')");
  await ui.check("dashboard-shared");
  await ui.api("DELETE", "/v1/dashboards/e2e-options");
});

test("a panel keeps the chosen chart type, and times follow the chosen zone", async () => {
  await page.goto(`${base}/ui/query`);
  await ui.type("SELECT timestamptz '2026-01-01 00:00:00.123456Z' + d * interval '1 hour' AS at, 1000.0 / 3 + d AS n FROM generate_series(0, 5) d");
  await page.click("#run");
  await page.selectOption("select[name=zone]", "Asia/Tokyo");
  await page.waitForSelector(`${rows} >> text=2026-01-01 09:00:00.123456 +09:00`);
  await page.click("[aria-label=Chart] >> text=No chart");
  await page.click("text=Add to dashboard…");
  await ui.dialog("[name=title]").fill("Thirds");
  await ui.dialog("[name=dashboard]").selectOption({ label: "New dashboard" });
  await ui.dialog("[name=name]").fill("E2E zone");
  await ui.agree("Add");
  await page.goto(`${base}/ui/dashboards/e2e-zone`);
  await page.waitForSelector("[data-panel=Thirds] tr:has-text('+09:00') :text-is('333.33')");
  await page.selectOption("select[name=zone]", "UTC");
  await page.waitForSelector(`${rows} >> text=2026-01-01 00:00:00.123456 UTC`);
  await ui.api("DELETE", "/v1/dashboards/e2e-zone");
});

test("a query is published as an endpoint, called and dropped", async () => {
  const sql = (limit) => `SELECT g AS "Order", '$$'::varchar(5) AS price, ARRAY[g] AS list FROM generate_series(1, 5) g ORDER BY 1 LIMIT ${limit}; -- comment`;
  await page.goto(`${base}/ui/query`);
  await ui.type(sql(3));
  await page.click("#run");
  await page.click("text=Publish as endpoint…");
  await ui.dialog("[name=name]").fill("e2e_top");
  await ui.dialog("[name=parameters]").fill("max_rows int DEFAULT 3");
  await ui.dialog("[name=query]").fill(sql("max_rows"));
  await ui.dialog("[name=cache]").selectOption("30s");
  await ui.agree("Publish");
  const row = page.locator("tr:has-text('/v1/endpoints/e2e_top'):has-text('30s')");
  await row.waitFor();
  await ui.check("endpoints");
  const broker = (await ui.api("GET", "/v1/instances")).instances.find((i) => i.role === "BROKER");
  const headers = process.env.UI_PASSWORD ? { Authorization: `Basic ${btoa(`admin:${process.env.UI_PASSWORD}`)}` } : {};
  const response = await fetch(`http://${broker.httpAddr}/v1/endpoints/e2e_top?max_rows=1`, { headers });
  assert.deepEqual((await response.json()).rows, [{ Order: 1, price: "$$", list: [1] }]);
  await row.getByText("Drop…").click();
  await ui.agree("Drop");
  await row.waitFor({ state: "detached" });
});

test("a materialized view is listed by its name", async () => {
  await ui.sql("CREATE MATERIALIZED VIEW e2e_totals AS SELECT 1 AS e2e_total");
  await page.goto(`${base}/ui/query`);
  await page.click("[aria-label='Columns of e2e_totals']");
  await page.waitForSelector(".tree >> text=e2e_total integer");
  await page.goto(`${base}/ui/tables`);
  await page.click("tr:has-text('Materialized view') a:text-is('e2e_totals')");
  await page.waitForSelector("pre:has-text('e2e_total')");
  await ui.sql("DROP MATERIALIZED VIEW e2e_totals");
});

test("a temporal table shows its commits, what changed, and both times of a key", async () => {
  const run = ui.sql;
  await run("DROP TABLE IF EXISTS e2e_rates");
  await run("CREATE TABLE e2e_rates (bond text, rate numeric(6,2), vf date, vt date, KEY (bond), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING");
  await run("INSERT INTO e2e_rates VALUES ('<b>XS1</b>', 4.00, '2024-01-01', '2024-07-01')");
  await run("PUT INTO e2e_rates VALUES ('<b>XS1</b>', 4.25, '2024-03-01', '2024-05-01')");
  await run("CREATE TAG 'e2e-close' ON e2e_rates");
  await run("CREATE HOLD e2e_case ON e2e_rates WHERE bond = 'XS2' REASON 'a lawsuit of the test'");
  await page.goto(`${base}/ui/history`);
  await page.click("text=e2e_rates");
  await page.waitForSelector(".two-times .piece text:text-is(\"4.25\")");
  assert.equal((await page.$$(".two-times .piece")).length, 4);
  assert.equal(await page.inputValue(".card form input"), "<b>XS1</b>");
  await page.waitForSelector('table[aria-label="rows"] >> text=CHANGED');
  assert.equal((await page.$$('table[aria-label="commits"] tbody tr')).length, 2);
  await page.waitForSelector('table[aria-label="commits"] >> text=e2e-close');
  await page.waitForSelector("text=a lawsuit of the test");
  await ui.check("history");
  await run("DROP HOLD e2e_case");
  await run("DROP TAG 'e2e-close'");
  await run("DROP TABLE e2e_rates");
});

test("the commands of docs/querying/dashboards.md work", { skip: process.env.UI_PASSWORD && "they have no password" }, () => {
  const page = readFileSync(new URL("../../../../docs/querying/dashboards.md", import.meta.url), "utf8");
  const commands = [...page.matchAll(/```sh\n([\s\S]*?)```/g)].map((m) => m[1].replaceAll("http://127.0.0.1:9000", base));
  assert.ok(commands.length >= 3);
  for (const c of commands) execFileSync("bash", ["-ec", `curl() { command curl --fail-with-body "$@"; }\n${c}`]);
});
