// Measures how long each page takes to show its data with a cold browser cache. This is not a test
// because timings depend on machine load.
//
//   UI_URL=http://127.0.0.1:9000 node e2e/speed.mjs [PAGE…]
import { base, open } from "./browser.mjs";

const rounds = Number(process.env.UI_ROUNDS ?? 9);
const ui = await open();
const { page } = ui;
const table = `/ui/tables/${(await ui.api("GET", "/v1/tables?sort=-segments&limit=1")).tables[0].name}`;
const rows = (label) => `table[aria-label=${label}] tbody tr`;
const pages = {
  "/": "[data-figure=tables]",
  "/ui/tables": rows("tables"),
  [`${table}/segments`]: rows("segments"),
  [`${table}/columns`]: rows("columns"),
  [`${table}/config`]: ".editor",
  [`${table}/events`]: ".list li",
  "/ui/query": ".tree li, .console-side [role=alert]",
  "/ui/dashboards": ".empty, main table",
  "/ui/new-table": ".drop",
  "/ui/cluster/instances": rows("instances"),
  "/ui/cluster/tenants": rows("tenants"),
  "/ui/cluster/jobs": ".empty, main table",
  "/ui/cluster/scaling": rows("groups"),
  "/ui/cluster/load": ".empty, .chart",
};

const devtools = await page.context().newCDPSession(page);
await devtools.send("Network.enable");
await devtools.send("Network.setCacheDisabled", { cacheDisabled: true });
// Record the time inside the page, on the frame that shows the element. External polling would add latency.
await page.addInitScript((all) => {
  const look = () => (document.querySelector(all[location.pathname]) ? requestAnimationFrame(() => (window.shownAt = performance.now())) : requestAnimationFrame(look));
  look();
}, pages);

console.log("| page | median ms | slowest ms | kB |\n|---|---|---|---|");
for (const path of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(pages)) {
  const times = [];
  let size = 0;
  for (let i = 0; i < rounds; i++) {
    await page.goto("about:blank");
    await page.goto(base + path);
    times.push(Math.round(await (await page.waitForFunction(() => window.shownAt)).jsonValue()));
    size = await page.evaluate(() => performance.getEntries().reduce((n, e) => n + (e.transferSize ?? 0), 0));
  }
  times.sort((a, b) => a - b);
  console.log(`| ${path} | ${times[rounds >> 1]} | ${times.at(-1)} | ${Math.round(size / 1000)} |`);
}
await ui.close();
