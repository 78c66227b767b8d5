// Shared test setup: a logged-in browser that checks pages for requests to other hosts,
// Content-Security-Policy violations and accessibility problems.
//
//   UI_URL=http://127.0.0.1:9000 node --test --test-concurrency=1 e2e/
//
// CHROMIUM is the browser (default /usr/bin/chromium), UI_SHOTS a directory for screenshots, and
// UI_PASSWORD the admin password, if one is required.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { chromium } from "playwright-core";

export const base = process.env.UI_URL ?? "http://127.0.0.1:9000";
const shots = process.env.UI_SHOTS;
const axe = readFileSync(new URL("../node_modules/axe-core/axe.min.js", import.meta.url), "utf8");
/** Timeout in ms, long enough for a heavily loaded machine. */
const patience = 60_000;
const desk = { width: 1360, height: 850 };
const phone = { width: 390, height: 800 };

/** Opens the console in a new browser instance. */
export async function open(options = {}) {
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
    args: ["--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
      "--disable-component-update", "--disable-sync"],
  });
  const context = await browser.newContext({ viewport: desk, reducedMotion: "reduce", ...options });
  const password = process.env.UI_PASSWORD;
  if (password) {
    const res = await context.request.post(`${base}/v1/session`, { headers: { Authorization: `Basic ${btoa(`admin:${password}`)}` } });
    assert.equal(res.status(), 200, await res.text());
  }
  const page = await context.newPage();
  page.setDefaultTimeout(patience);
  const origins = [new URL(base).origin];
  const foreign = [];
  const faults = [];
  page.on("request", (r) => {
    if (!origins.includes(new URL(r.url()).origin) && !/^(data|blob):/.test(r.url())) foreign.push(r.url());
  });
  page.on("console", (m) => m.type() === "error" && /Content Security Policy|Uncaught/.test(m.text()) && faults.push(m.text()));
  page.on("pageerror", (e) => faults.push(e.message));
  const dialog = (what) => page.locator(`dialog[open] ${what}`);
  const api = async (method, path, body = {}) => {
    const res = await page.request.fetch(base + path, { method, headers: { Origin: base }, ...body });
    assert.ok(res.ok(), `${method} ${path}: ${await res.text()}`);
    return res.json();
  };

  return {
    page,
    async close() {
      await browser.close();
      assert.deepEqual(foreign, [], "another host was asked");
      assert.deepEqual(faults, [], "faults of the pages");
    },
    /** Navigates to a URL on another controller, and allows requests to that origin. */
    visit(address) {
      origins.push(new URL(address).origin);
      return page.goto(address);
    },
    /** Locates an element in the open dialog. */
    dialog,
    /** Confirms the open dialog, running its preview first if it has one. */
    async agree(verb) {
      await dialog("button[type=submit]").waitFor();
      if ((await dialog("button[type=submit]").textContent()) === "Preview") await dialog("button[type=submit]").click();
      await dialog(`button[type=submit]:has-text("${verb}")`).click();
      await page.waitForSelector("dialog[open]", { state: "detached" });
    },
    /** Calls the API directly and returns the response. */
    api,
    /** Runs a statement through the API and returns its rows. */
    async sql(sql) {
      const answer = await api("POST", "/sql", { data: { sql } });
      assert.deepEqual(answer.exceptions, [], sql);
      return answer.resultTable?.rows;
    },
    /** Replaces the contents of the page's nth editor. */
    async type(sql, nth = 0) {
      const editor = page.locator(".cm-content").nth(nth);
      await editor.click();
      await page.keyboard.press("Control+a");
      await page.keyboard.press("Delete");
      await page.keyboard.insertText(sql); // fill() creates inline styles, which the CSP blocks
    },
    /**
     * Fails on serious accessibility violations (axe) at phone width in dark mode and at desktop
     * width in light mode. Passing a name enables screenshots.
     */
    async check(name) {
      for (const [size, colorScheme, suffix] of [[phone, "dark", "-phone"], [desk, "light", ""]]) {
        await page.emulateMedia({ colorScheme });
        await page.setViewportSize(size);
        await page.waitForTimeout(250); // wait for charts to redraw
        if (shots && name) await page.screenshot({ path: join(shots, `${name}${suffix}.png`) });
        // evaluate bypasses the Content-Security-Policy.
        await page.evaluate(axe);
        const { violations } = await page.evaluate(() => window.axe.run(document, { resultTypes: ["violations"] }));
        const serious = violations.filter((v) => v.impact === "serious" || v.impact === "critical");
        assert.deepEqual(serious.map((v) => `${v.id}: ${v.nodes.map((n) => n.target.join(" ")).join(", ")}`), [], `${name}${suffix}`);
        const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
        assert.ok(wide <= 0, `${name}${suffix} is ${wide} pixels wider than the window`);
      }
    },
  };
}

export const number = (text) => Number(text.replace(/[^\d.]/g, ""));

/** Polls until the condition is true. */
export async function until(what, ask) {
  for (const end = Date.now() + patience; !(await ask()); await new Promise((go) => setTimeout(go, 100))) assert.ok(Date.now() < end, `in vain: ${what}`);
}
