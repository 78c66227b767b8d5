import { expect, test } from "vitest";
import { draw, secondsOf, shareScales, type View, viewsOf } from "./graph";

const days = [["2026-01-02 00:00:00.0", 2], ["2026-01-01 00:00:00.0", 1]];

test("a time column becomes a sorted line", () => {
  const g = { names: ["day", "n"], types: ["TIMESTAMP", "LONG"], rows: days };
  expect(viewsOf(g)[0]).toBe("line");
  const d = draw(g, "line");
  if (d?.view !== "line") throw new Error("no line");
  expect(d.chart.time).toBe(true);
  expect(d.chart.lines[0]!.values).toEqual([1, 2]);
  expect(d.chart.x[1]! - d.chart.x[0]!).toBe(86400);
});

test("dates come as texts", () => {
  const g = { names: ["day", "n"], types: ["STRING", "LONG"], rows: [["2026-01-01", 1], ["2026-01-02", 2]] };
  expect(viewsOf(g)[0]).toBe("line");
  expect(secondsOf("2026-01-01")).toBe(Date.UTC(2026, 0, 1) / 1000);
  expect(secondsOf("2026-01-01 00:00:01.5")).toBe(Date.UTC(2026, 0, 1) / 1000 + 1.5);
  expect(secondsOf("2026-01-01 09:00:00+09")).toBe(Date.UTC(2026, 0, 1) / 1000);
  expect(secondsOf("infinity")).toBeNaN();
});

test("Pinot's functions give times as numbers", () => {
  const at = Date.UTC(2026, 0, 1);
  expect(viewsOf({ names: ["x", "n"], types: ["LONG", "LONG"], rows: [[at, 1], [at + 60_000, 2]] })[0]).toBe("line");
  const d = draw({ names: ["x", "n"], types: ["LONG", "LONG"], rows: [[at, 1], [at + 60_000, 2]] }, "line");
  expect(d?.view === "line" && d.chart.x[0]).toBe(at / 1000);
});

test("a text beside the time makes a line of each value, which share a scale", () => {
  const g = { names: ["day", "region", "n"], types: ["TIMESTAMP", "STRING", "LONG"], rows: [[days[0]![0], "a", 5], [days[1]![0], "b", 900], [days[1]![0], "a", 3]] };
  const d = draw(g, viewsOf(g)[0]!);
  if (d?.view !== "line") throw new Error("no line");
  expect(d.chart.lines).toEqual([{ name: "a", unit: "n", values: [3, 5] }, { name: "b", unit: "n", values: [900, null] }]);
});

test("texts become bars with labels, and a pie where it adds up", () => {
  const g = { names: ["d", "sum"], types: ["STRING", "DOUBLE"], rows: [["<script>", 1.5], [null, null]] as unknown[][] };
  expect(viewsOf(g)).toEqual(["bar", "pie", "table"]);
  const d = draw(g, "bar");
  if (d?.view !== "bar") throw new Error("no bar");
  expect(d.chart.labels).toEqual(["<script>", "NULL"]);
  expect(d.chart.lines[0]!.values).toEqual([1.5, null]);
  expect(viewsOf({ ...g, rows: [["a", -1], ["b", 2]] })).toEqual(["bar", "table"]);
});

test("a pie has few slices", () => {
  const d = draw({ names: ["d", "n"], types: ["STRING", "INT"], rows: Array.from({ length: 30 }, (_, i) => [`d${i}`, i]) }, "pie");
  if (d?.view !== "pie") throw new Error("no pie");
  expect(d.slices.length).toBe(9);
  expect(d.slices.reduce((n, s) => n + s.value, 0)).toBe(435);
});

test("nothing to draw", () => {
  expect(viewsOf({ names: ["a"], types: ["STRING"], rows: [["x"], ["y"]] })).toEqual(["table"]);
  expect(viewsOf({ names: ["a", "n"], types: ["STRING", "INT"], rows: [["x", 1]] })).toEqual(["table"]);
  expect(viewsOf({ names: ["n"], types: ["LONG"], rows: [[7]] })).toEqual(["number", "table"]);
  expect(viewsOf({ names: ["a", "b", "n"], types: ["STRING", "STRING", "INT"], rows: [["x", "y", 1], ["x", "z", 1]] })).toEqual(["table"]);
});

test("lines of another size get a scale of their own", () => {
  const line = (name: string, ...values: number[]) => ({ name, values });
  expect(shareScales([line("p50", 10), line("revenue", 90000), line("p99", 60)]).map((l) => l.unit)).toEqual(["p50", "revenue", "p50"]);
});

test("every omission has a note", () => {
  const head = { names: ["day", "shop", "n"], types: ["TIMESTAMP", "STRING", "LONG"] };
  const shops = (n: number) => days.flatMap(([day]) => Array.from({ length: n }, (_, i) => [day, `shop${i}`, i]));
  const notes = (rows: unknown[][], view: View = "line") => draw({ ...head, rows }, view).notes.join(" ");
  expect(notes(shops(12))).toBe("");
  expect(notes(shops(20))).toContain("12 of 20 series");
  expect(notes([...shops(2), [null, "shop0", 1]])).toContain("1 row where day is NULL");
  expect(notes([...shops(2), ...shops(1)])).toContain("2 rows with the same x value");
  expect(notes(shops(2), "number")).toBe("Showing the first of 4 rows. Columns not shown: day, shop.");
  const two = { names: [...head.names, "m"], types: [...head.types, "LONG"], rows: shops(2).map((r) => [...r, 1]) };
  expect(draw(two, "line").notes).toEqual(["Columns not shown: m."]);
});

test("a panel chooses its axes and series, and stacks them", () => {
  const g = { names: ["n", "region", "status", "m"], types: ["LONG", "STRING", "INT", "LONG"], rows: [[1, "eu", 200, -5], [2, "eu", 500, 6], [3, "us", 200, 7]] };
  const options = { x: "region", series: "status", y: ["n"], stacked: true };
  expect(draw(g, "bar", options)).toMatchObject({ notes: [], chart: { labels: ["eu", "us"], stacked: true, lines: [{ name: "200", values: [1, 3] }, { name: "500", values: [2, null] }] } });
  expect(draw(g, "bar", { ...options, y: ["m"] })).toMatchObject({ notes: [expect.stringContaining("not stacked")], chart: { stacked: false } });
  expect(draw(g, "bar", { x: "gone" })).toMatchObject({ view: "table", notes: [expect.stringContaining("gone")] });
});
