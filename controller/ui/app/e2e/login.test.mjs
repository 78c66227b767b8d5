// Tests session expiry during use. Requires a password-protected cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import { base, open } from "./browser.mjs";

const password = process.env.UI_PASSWORD;

test("what was typed outlives the session", { skip: !password && "no UI_PASSWORD" }, async (t) => {
  const ui = await open();
  t.after(() => ui.close());
  const { page } = ui;
  await page.goto(`${base}/ui/query`);
  await ui.type("SELECT 41 + 1 AS answer");
  await page.context().clearCookies();
  // Dispatch the event directly, because another request may already have opened the login dialog.
  await page.dispatchEvent("#run", "click");
  await page.waitForSelector("dialog[open] input[type=password]");
  await page.fill("dialog[open] input[type=password]", `not ${password}`);
  await page.click("dialog[open] button[type=submit]");
  await page.waitForSelector("dialog[open] [role=alert]");
  await ui.check("login");
  await page.fill("dialog[open] input[type=password]", password);
  await page.click("dialog[open] button[type=submit]");
  await page.waitForFunction(() => document.querySelector(".big-number, table[aria-label=rows]")?.textContent.includes("42"));
  assert.equal(await page.textContent(".cm-line"), "SELECT 41 + 1 AS answer");
  await page.click("[aria-label='Log out']");
  await page.waitForSelector("dialog[open] input[type=password]");
});
