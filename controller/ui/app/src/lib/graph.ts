// Chooses views for a query result and prepares the chart data.
import type { Panel } from "../api/schema";
import type { ChartData, Line } from "../ui/chart";
import { count, plural } from "./format";

export type View = "table" | "number" | "line" | "area" | "bar" | "scatter" | "pie";

/** The data of a pie slice or a bar. */
export interface Slice {
  name: string;
  value: number;
}

/** A result prepared for display. The notes describe any data that the view omits. */
export type Drawing = { notes: string[] } & (
  | { view: "table" }
  | { view: "pie"; slices: Slice[] }
  | { view: "number"; column: number }
  | { view: "line" | "area" | "bar" | "scatter"; chart: ChartData }
);

/** The display options of a dashboard panel. Columns that are not named are chosen by type. */
export type ChartOptions = Pick<Panel, "x" | "y" | "series" | "stacked" | "unit" | "height">;

interface ChartInput {
  names: string[];
  types: string[];
  sqlTypes?: string[] | undefined;
  rows: unknown[][];
}

export function hasTimeZone(g: ChartInput, column: number): boolean {
  return g.sqlTypes?.[column] === "timestamp with time zone";
}

type Kind = "time" | "number" | "text";

const numeric = new Set(["INT", "LONG", "FLOAT", "DOUBLE", "BIG_DECIMAL"]);
const maxBars = 80;
const maxPoints = 20_000;
/** The number of chart colors in the style sheet. */
const maxLines = 12;
const maxSlices = 9;

export function numberOf(v: unknown): number | null {
  if (v === null || v === undefined || v === "") return null;
  const n = typeof v === "number" ? v : Number(v);
  return Number.isFinite(n) ? n : null;
}

/**
 * Converts a time to epoch seconds, or NaN. Strings without an offset are UTC. Numbers are epoch
 * ms, as in Pinot.
 */
export function secondsOf(v: unknown): number {
  if (typeof v === "number") return v / 1000;
  const text = String(v);
  if (!/^\d{4}-\d\d-\d\d/.test(text)) return NaN;
  if (text.length === 10) return Date.parse(`${text}T00:00Z`) / 1000;
  const iso = text.replace(" ", "T").replace(/[+-]\d\d$/, "$&:00");
  return Date.parse(/([+-]\d\d:?\d\d|Z)$/.test(iso) ? iso : `${iso}Z`) / 1000;
}

/** Guesses from the values and the column name whether a column holds epoch ms. */
function areMillis(name: string, values: unknown[]): boolean {
  const named = /time|date|day|hour|minute|second|^ts$|^t$/i.test(name);
  return values.length > 0 && values.every((v) => typeof v === "number" && v > 9.4e11 && v < 4.1e12 && (named || v % 1000 === 0));
}

function kindsOf(g: ChartInput): Kind[] {
  return g.types.map((t, i) => {
    if (t === "TIMESTAMP") return "time";
    const some = g.rows.slice(0, 50).map((r) => r[i]).filter((v) => v !== null && v !== undefined);
    if (t === "LONG" && areMillis(g.names[i]!, some)) return "time";
    if (numeric.has(t)) return some.every((v) => typeof v !== "object") ? "number" : "text";
    return some.length > 0 && some.every((v) => /^\d{4}-\d\d-\d\d$/.test(String(v))) ? "time" : "text"; // a date
  });
}

/** Returns the views that suit a result, best first. Always includes the table view. */
export function viewsOf(g: ChartInput): View[] {
  const kinds = kindsOf(g);
  const count = (k: Kind) => kinds.filter((x) => x === k).length;
  if (g.rows.length === 1 && g.names.length === 1) return ["number", "table"];
  if (g.rows.length < 2 || count("number") === 0 || g.rows.length > maxPoints) return ["table"];
  if (count("time") === 1 && count("text") <= 1) return distinct(g, kinds.indexOf("time")) || count("text") === 1 ? ["line", "area", "bar", "scatter", "table"] : ["scatter", "table"];
  if (count("text") === 1 && count("time") === 0) {
    if (g.rows.length > maxBars) return ["table"];
    return slicesOf(g, kinds.indexOf("text"), kinds.indexOf("number")) ? ["bar", "pie", "table"] : ["bar", "table"];
  }
  if (count("number") >= 2 && count("text") + count("time") === 0) return distinct(g, 0) ? ["line", "scatter", "bar", "table"] : ["scatter", "table"];
  return ["table"];
}

function distinct(g: ChartInput, column: number): boolean {
  return new Set(g.rows.map((r) => String(r[column]))).size === g.rows.length;
}

/** Prepares a result for a view, and falls back to a table if the view cannot show it. */
export function draw(g: ChartInput, view: View, o: ChartOptions = {}): Drawing {
  const table = (...notes: string[]): Drawing => ({ view: "table", notes });
  if (view === "table" || g.rows.length === 0) return table();
  const missing = [o.x, o.series, ...(o.y ?? [])].filter((name) => name && !g.names.includes(name));
  if (missing.length > 0) return table(`The chart uses columns that are not in the result: ${missing.join(", ")}.`);

  const kinds = kindsOf(g);
  const named = (name: string | undefined) => (name ? g.names.indexOf(name) : undefined);
  const chosenYs = (o.y ?? []).map((name) => g.names.indexOf(name));
  const free = (kind: Kind, ...taken: (number | undefined)[]) => kinds.flatMap((k, i) => (k === kind && !taken.includes(i) && !chosenYs.includes(i) ? [i] : []));
  const notes: string[] = [];
  // Adds a note that lists the columns missing from the chart. If the panel selects its y columns
  // explicitly, only those columns are considered.
  const noteUnused = (...used: (number | undefined)[]) => {
    const unused = (chosenYs.length > 0 ? chosenYs : [...g.names.keys()]).filter((i) => !used.includes(i));
    if (unused.length > 0) notes.push(`Columns not shown: ${unused.map((i) => g.names[i]).join(", ")}.`);
  };

  if (view === "number") {
    const column = chosenYs[0] ?? free("number")[0] ?? 0;
    if (g.rows.length > 1) notes.push(`Showing the first of ${plural(g.rows.length, "row")}.`);
    noteUnused(column);
    return { view, column, notes };
  }
  const [time, text] = [free("time", named(o.series))[0], free("text", named(o.series))[0]];
  const x = named(o.x) ?? (view === "pie" ? (text ?? time) : (time ?? text)) ?? 0;
  const series = view === "pie" ? undefined : (named(o.series) ?? (kinds[x] === "number" ? undefined : free("text", x)[0]));
  const ys = chosenYs.length > 0 ? chosenYs : free("number", x, series);
  if (ys.length === 0 || ys.some((y) => kinds[y] !== "number")) return table("A chart needs numeric columns for its values.");
  if (view === "pie") {
    const slices = slicesOf(g, x, ys[0]!);
    noteUnused(x, ys[0]);
    return slices ? { view, slices, notes } : table("A pie chart needs at least one positive value and no negative values.");
  }
  noteUnused(x, series, ...(series === undefined ? ys : [ys[0]]));

  const isTime = kinds[x] === "time";
  const names = kinds[x] === "text" ? g.rows.map((r) => labelOf(r[x])) : undefined;
  const labels = names && series !== undefined ? [...new Set(names)] : names;
  const position = new Map(labels?.map((label, i) => [label, i]));
  const at = g.rows.map((r, i) => (names ? (series === undefined ? i : position.get(names[i]!)!) : isTime ? secondsOf(r[x]) : (numberOf(r[x]) ?? NaN)));
  const unplaced = at.filter((v) => !Number.isFinite(v)).length;
  if (unplaced > 0) notes.push(`Not shown: ${plural(unplaced, "row")} where ${g.names[x]} is NULL or not finite.`);
  const [axis, all] = series === undefined ? plain(g, at, ys) : pivoted(g, at, series, ys[0]!, notes);
  if (axis.length < 2) return table();
  if (all.length > maxLines) notes.push(`Showing the first ${maxLines} of ${count(all.length)} series.`);

  let lines = all.slice(0, maxLines);
  const stackable = view !== "scatter" && lines.every((l) => l.values.every((v) => (v ?? 0) >= 0));
  if (o.stacked && !stackable) notes.push("The series are not stacked. Stacking needs a line, area or bar chart without negative values.");
  const stacked = !!o.stacked && stackable;
  if (stacked || o.unit) lines = lines.map((l) => ({ ...l, unit: "" }));
  else if (view !== "bar" && !labels) lines = shareScales(lines);
  const utc = isTime && (hasTimeZone(g, x) || g.types[x] === "LONG");
  return { view, notes, chart: { kind: labels ? "bar" : view, time: isTime, utc, stacked, x: axis, lines, ...(labels ? { labels } : {}) } };
}

function labelOf(v: unknown): string {
  return v === null ? "NULL" : String(v);
}

/** Returns one line for each value of the series column, up to maxLines. */
function pivoted(g: ChartInput, at: number[], series: number, y: number, notes: string[]): [number[], Line[]] {
  const x = [...new Set(at.filter(Number.isFinite))].sort((a, b) => a - b);
  const place = new Map(x.map((v, i) => [v, i]));
  const groups = new Map<string, { sum: number; values: Map<number, number> }>();
  let duplicates = 0;
  g.rows.forEach((r, i) => {
    const to = place.get(at[i]!);
    const v = numberOf(r[y]);
    if (to === undefined || v === null) return;
    const name = labelOf(r[series]);
    let group = groups.get(name);
    if (!group) groups.set(name, (group = { sum: 0, values: new Map() }));
    if (group.values.has(to)) return void duplicates++;
    group.sum += Math.abs(v);
    group.values.set(to, v);
  });
  if (duplicates > 0) notes.push(`Not shown: ${plural(duplicates, "row")} with the same x value and series as an earlier row. Aggregate them with GROUP BY.`);
  const bySize = [...groups].sort((a, b) => b[1].sum - a[1].sum);
  // Ordering the drawn series by name keeps their colors stable when the data is refreshed.
  const drawn = bySize.slice(0, maxLines).sort((a, b) => a[0].localeCompare(b[0], "en", { numeric: true }));
  const lines = drawn.map(([name, group]) => ({ name, values: x.map((_, i) => group.values.get(i) ?? null), unit: g.names[y]! }));
  if (groups.size > maxLines) notes.push(`Showing the largest ${maxLines} of ${count(groups.size)} series.`);
  return [x, lines];
}

function plain(g: ChartInput, at: number[], ys: number[]): [number[], Line[]] {
  const order = at.map((_, i) => i).filter((i) => Number.isFinite(at[i]!));
  order.sort((a, b) => at[a]! - at[b]!);
  const lines = ys.map((y) => ({ name: g.names[y]!, values: order.map((i) => numberOf(g.rows[i]![y])) }));
  return [order.map((i) => at[i]!), lines];
}

/** Gives series of similar magnitude, such as percentiles, a shared scale. */
export function shareScales(lines: Line[]): Line[] {
  const groups: { largest: number; unit: string }[] = [];
  return lines.map((l) => {
    if (l.unit) return l;
    const largest = l.values.reduce<number>((m, v) => Math.max(m, Math.abs(v ?? 0)), 0);
    let group = groups.find((g) => Math.max(g.largest, largest) <= 8 * Math.min(g.largest, largest));
    if (!group) groups.push((group = { largest, unit: l.name }));
    return { ...l, unit: group.unit };
  });
}

function slicesOf(g: ChartInput, text: number, y: number): Slice[] | undefined {
  const slices = g.rows.map((r) => ({ name: labelOf(r[text]), value: numberOf(r[y]) ?? 0 }));
  if (slices.some((s) => s.value < 0) || !slices.some((s) => s.value > 0)) return undefined;
  slices.sort((a, b) => b.value - a.value);
  if (slices.length <= maxSlices) return slices;
  const rest = slices.slice(maxSlices - 1);
  return [...slices.slice(0, maxSlices - 1), { name: `${rest.length} others`, value: rest.reduce((n, s) => n + s.value, 0) }];
}
