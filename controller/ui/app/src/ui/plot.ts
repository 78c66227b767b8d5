// Draws ChartData with uPlot. Each unit gets a separate plot, so that different units never share a
// scale. The plots' cursors are synchronized.
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { formatExact, formatTicks, micros } from "../lib/format";
import { formatOffset, localOffset } from "../lib/timezone";
import { byUnit, type ChartData, type Line, type Formatter } from "./chart";

const colours = Array.from({ length: 12 }, (_, i) => `--chart-${i + 1}`);

interface PlotOptions {
  height: number;
  /** Formats the values in the legend. */
  write?: Formatter | undefined;
  writeTicks?: ((ticks: number[]) => string[]) | undefined;
  /** Shows UTC times in the browser's time zone. */
  localTime?: boolean | undefined;
}

export function plot(box: HTMLElement, o: PlotOptions) {
  let plots: uPlot[] = [];
  let shape = "";
  let data: ChartData | undefined;
  const sync = uPlot.sync(`chart-${Math.random()}`);

  const clear = () => {
    for (const u of plots) u.destroy();
    plots = [];
  };
  const draw = (d: ChartData) => {
    data = d;
    const groups = byUnit(d.lines);
    const now = JSON.stringify([d.kind, d.time, d.utc, d.stacked, d.labels, d.lines.map((l) => [l.name, l.unit]), box.clientWidth, getComputedStyle(box).color]);
    if (now === shape) {
      plots.forEach((u, i) => u.setData(aligned(d, groups[i]!)));
      return;
    }
    shape = now;
    clear();
    let first = 0;
    plots = groups.map((lines, group) => {
      const u = new uPlot(options(d, lines, first, box, o, sync.key, (i) => byUnit(data!.lines)[group]![i]!), aligned(d, lines), box);
      if (groups.length > 1 && lines.length === 1) name(u, lines[0]!.name); // plots with several lines have a legend instead
      first += lines.length;
      return u;
    });
  };
  const observer = new ResizeObserver(() => data && draw(data));
  observer.observe(box);
  const theme = () => data && draw(data);
  addEventListener("alluvium:theme", theme);
  return {
    draw,
    end: () => {
      observer.disconnect();
      removeEventListener("alluvium:theme", theme);
      clear();
    },
  };
}

/** Adds a title above a plot. */
function name(u: uPlot, text: string) {
  const title = document.createElement("div");
  title.className = "plot-name";
  title.textContent = text;
  u.root.prepend(title);
}

function aligned(d: ChartData, lines: Line[]): uPlot.AlignedData {
  if (!d.stacked) return [d.x, ...lines.map((l) => l.values)] as uPlot.AlignedData;
  let total = d.x.map(() => 0);
  return [d.x, ...lines.map((l) => (total = total.map((sum, i) => sum + (l.values[i] ?? 0))))] as uPlot.AlignedData;
}

function options(d: ChartData, lines: Line[], first: number, box: HTMLElement, o: PlotOptions, sync: string, latest: (line: number) => Line): uPlot.Options {
  const style = getComputedStyle(box);
  const colour = (name: string) => {
    // CSS resolves light-dark() only when it is applied, so read the color from a temporary
    // element.
    const probe = document.createElement("i");
    probe.style.color = `var(${name})`;
    box.append(probe);
    const value = getComputedStyle(probe).color;
    probe.remove();
    return value;
  };
  const write = o.write ?? formatExact;
  const grid = { stroke: colour("--line"), width: 1 };
  const axis = { stroke: colour("--muted"), grid, ticks: grid, font: `11px ${style.fontFamily}` };
  const labels = d.labels;
  const categories = labels && categoryAxis(labels, Math.max(200, box.clientWidth) - 70);
  const local = d.utc && o.localTime;
  const wallClock = (t: number) => (local ? t + localOffset(t) : t);
  const zoneAt = (t: number) => (local ? ` ${formatOffset(localOffset(t))}` : d.utc ? " UTC" : "");
  // Show the time zone below the first tick label, and below each label where the UTC offset changes.
  const timeTicks = (_: uPlot, at: number[]) =>
    timeTexts(at.map(wallClock)).map((text, i) => (i > 0 && zoneAt(at[i]!) === zoneAt(at[i - 1]!) ? text : `${text}\n${zoneAt(at[i]!).trim()}`));
  return {
    width: Math.max(200, box.clientWidth),
    height: o.height + (categories ? categories.size - 28 : 0),
    padding: [10, labels ? 8 : 36, 0, 0], // room for half of a label at the end of each axis
    cursor: { sync: { key: sync }, y: false },
    class: lines.length === 1 ? "one" : d.stacked ? "stacked" : "many",
    tzDate: (seconds) => (local ? new Date(seconds * 1000) : uPlot.tzDate(new Date(seconds * 1000), "Etc/UTC")),
    bands: d.stacked ? lines.slice(1).map((_, i) => ({ series: [i + 2, i + 1] as [number, number] })) : [],
    scales: { x: { time: !!d.time, ...(d.kind === "bar" ? { range: barRange } : {}) }, y: { range: (_, min, max) => scale(min, max, d.kind) } },
    axes: [
      labels
        ? { ...axis, grid: { show: false }, splits: () => d.x, ...categories }
        : { ...axis, size: d.utc ? 44 : 28, space: 90, ...(d.time ? { values: timeTicks } : {}) },
      { ...axis, size: (_, texts) => 20 + 7 * Math.max(3, ...(texts ?? []).map((t) => t.length)), values: (_, at) => (o.writeTicks ?? formatTicks)(at) },
    ],
    series: [
      labels ? { label: "", value: (_, v) => (v === null ? "" : (labels[v] ?? "")) } : d.time ? { label: "", value: (_, v) => (v === null ? "" : micros(wallClock(v) * 1e6) + zoneAt(v)) } : { label: "" },
      ...lines.map((l, i): uPlot.Series => ({
        ...lineOf(l, d, colour(colours[(first + i) % colours.length]!), d.stacked ? [0, 1] : [i, lines.length]),
        // A stacked plot holds running totals, so the legend reads the original values.
        value: (_u, _v, _series, at) => {
          const v = at === null ? null : latest(i).values[at];
          return v === null || v === undefined ? "" : write(v);
        },
      })),
    ],
  };
}

/** Formats time ticks with a precision that suits their spacing. */
export function timeTexts(at: number[]): string[] {
  const step = at.length > 1 ? at[1]! - at[0]! : 60;
  return at.map((t) => {
    const d = new Date(t * 1000);
    const two = (n: number) => String(n).padStart(2, "0");
    const day = `${d.getUTCFullYear()}-${two(d.getUTCMonth() + 1)}-${two(d.getUTCDate())}`;
    if (step >= 86_400) return day;
    const time = `${two(d.getUTCHours())}:${two(d.getUTCMinutes())}`;
    if (step < 60) return `${time}:${two(d.getUTCSeconds())}`;
    return step >= 21_600 ? `${day.slice(5)} ${time}` : time;
  });
}

/**
 * Returns the padded y-axis range. The range includes 0 except in scatter plots, and is never
 * empty.
 */
function scale(min: number, max: number, kind: ChartData["kind"]): [number, number] {
  if (min === null || max === null) return [0, 1];
  if (kind !== "scatter") [min, max] = [Math.min(0, min), Math.max(0, max)];
  if (min === max) return min === 0 ? [0, 1] : [min - 1, max + 1];
  const padding = (max - min) * 0.08;
  return [min < 0 ? min - padding : min, max + padding];
}

/** Lays out the labels of bars on an axis of the given width. Labels that do not fit side by side are rotated. */
function categoryAxis(labels: string[], width: number) {
  const [charWidth, lineHeight, maxChars] = [7, 14, 24];
  const slot = width / labels.length;
  const longest = labels.reduce((n, label) => Math.max(n, label.length), 0);
  // A label can use the room that a shorter neighbor leaves.
  const fits = (label: string, i: number) => ((label.length + (labels[i + 1] ?? label).length) / 2) * charWidth <= slot;
  if (labels.every(fits)) return { size: 28, values: () => labels };
  const every = Math.ceil(lineHeight / slot);
  const texts = labels.map((t, i) => (i % every ? "" : t.length > maxChars ? `${t.slice(0, maxChars - 1)}…` : t));
  return { size: 20 + charWidth * Math.min(longest, maxChars), rotate: 90, values: () => texts };
}

/** Returns the indexes of isolated points, which a line would not show. */
function isolatedPoints(u: uPlot, series: number): number[] {
  const v = u.data[series]!;
  const none = (i: number) => v[i] === null || v[i] === undefined;
  return [...v.keys()].filter((i) => !none(i) && none(i - 1) && none(i + 1));
}

/** Returns the smallest distance between two x values. */
function barSpacing(u: uPlot): number {
  const x = u.data[0];
  let least = Infinity;
  for (let i = 1; i < x.length; i++) least = Math.min(least, x[i]! - x[i - 1]! || Infinity);
  return Number.isFinite(least) ? least : 1;
}

function barRange(u: uPlot, min: number, max: number): [number, number] {
  return [min - barSpacing(u) / 2, max + barSpacing(u) / 2];
}

/** Draws bars in one of several slots around each x value, so that series do not hide each other. */
function bars(slot: number, slots: number): uPlot.Series.PathBuilder {
  const width = (u: uPlot) => (0.7 * barSpacing(u)) / slots;
  const starts = (u: uPlot) => {
    const offset = (slot - slots / 2) * width(u);
    return Array.from(u.data[0], (x) => x + offset);
  };
  const inScaleUnits = 1;
  return uPlot.paths.bars!({ disp: { x0: { unit: inScaleUnits, values: starts }, size: { unit: inScaleUnits, values: (u) => [width(u)] } } });
}

function lineOf(l: Line, d: ChartData, colour: string, [slot, slots]: [number, number]): uPlot.Series {
  const base: uPlot.Series = { label: l.name, stroke: colour, width: 1.5 };
  const pale = colour.replace("rgb(", "rgba(").replace(")", d.stacked ? ", 0.45)" : ", 0.15)");
  if (d.kind === "bar") return { ...base, fill: colour, width: 0, paths: bars(slot, slots), points: { show: false } };
  if (d.kind === "scatter") return { ...base, paths: () => null, points: { show: true, size: 5, fill: colour } };
  return { ...base, points: { show: true, size: 4, fill: colour, filter: isolatedPoints }, ...(d.kind === "area" ? { fill: pale } : {}) };
}
