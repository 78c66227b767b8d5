// Tests the list and the completion of JSON paths.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { base, open, until } from "./browser.mjs";

const table = `ui_paths_${Date.now().toString(36)}`;
let ui, page;
before(async () => {
  ui = await open();
  page = ui.page;
  await ui.sql(`CREATE TABLE ${table} (doc jsonb)`);
  await ui.sql(`INSERT INTO ${table} VALUES ('{"user": {"id": 1, "country": "de"}}'), ('{"user": {"id": "x"}}')`);
  const listed = () => ui.sql(`SELECT path FROM system.json_paths WHERE table_name = '${table}_OFFLINE'`).then((rows) => rows.length === 5, () => false);
  await until("the paths are listed", listed);
});
after(async () => {
  await ui?.sql(`DROP TABLE IF EXISTS ${table}`).finally(() => ui.close());
});

test("the table page lists paths", async () => {
  await page.goto(`${base}/ui/tables/${table}/columns`);
  assert.match(await page.textContent('table[aria-label="JSON paths"] tr:has-text("$.user.country")'), /string.*50/);
  await ui.check("json-paths");
  await page.click("text=$.user.country");
  await page.waitForSelector(`.cm-line:has-text("->>'country'")`);
});

test("the editor completes paths", async () => {
  const start = `SELECT 1 FROM ${table} e WHERE e.doc->'user'->>`;
  await ui.type(start);
  await page.keyboard.type("'cou");
  const option = page.locator(".cm-tooltip-autocomplete li:has-text('country')");
  // Completion is loaded after the editor, so the first request can come too early.
  await until("the key is completed", async () => {
    if ((await page.textContent(".cm-line")) === `${start}'country'`) return true;
    await page.keyboard.press("Control+Space");
    await option.click({ timeout: 5000 }).catch(() => {});
    return false;
  });
});
