// Human-readable formatting of numbers and times.

export function count(n: number): string {
  return Math.round(n).toLocaleString("en-US");
}

/** Abbreviates a number with the suffix k, M or B. */
export function number(n: number): string {
  const size = Math.abs(n);
  for (const [unit, name] of [[1e9, "B"], [1e6, "M"], [1e4, "k"]] as const) {
    if (size >= unit) return `${trimmed(n / (name === "k" ? 1e3 : unit))} ${name}`;
  }
  return trimmed(n);
}

/** Formats a number or a decimal string with thousands separators, without rounding it. */
export function formatExact(n: number | string): string {
  // Rounding to 15 significant digits removes only floating-point noise, as in 0.30000000000000004.
  const text = String(typeof n === "number" && !Number.isInteger(n) ? Number(n.toPrecision(15)) : n);
  return text.replace(/^-?\d+/, (digits) => digits.replace(/\B(?=(\d{3})+$)/g, ","));
}

/**
 * Rounds a number or a decimal string to two decimal places, or to three significant digits if that
 * keeps more. A fraction is padded to minDecimals places.
 */
export function formatRounded(n: number | string, minDecimals = 0): string {
  const size = Math.abs(Number(n));
  if (!Number.isFinite(size)) return String(n);
  if (size > 0 && size < 1e-6) return Number(n).toExponential(2);
  const maximumFractionDigits = size > 0 && size < 1 ? 2 - Math.floor(Math.log10(size)) : 2;
  // Intl formats a string without converting it to a float, so large integers stay exact.
  return new Intl.NumberFormat("en-US", { minimumFractionDigits: Number.isInteger(size) ? 0 : minDecimals, maximumFractionDigits }).format(n as number);
}

type Scale = [factor: number, suffix: string];

const numberScales: Scale[] = [[1, ""], [1e3, "K"], [1e6, "M"], [1e9, "B"], [1e12, "T"]];
const unitScales = new Map<string | undefined, Scale[]>([
  ["bytes", [[1, " B"], [1e3, " kB"], [1e6, " MB"], [1e9, " GB"], [1e12, " TB"]]],
  ["ms", [[1, " ms"], [1e3, " s"]]],
  ["s", [[1e-3, " ms"], [1, " s"]]],
]);

/** Formats the ticks of an axis, all with the same scale and number of decimal places. */
export function formatTicks(ticks: number[], unit?: string): string[] {
  const scales = unitScales.get(unit) ?? numberScales;
  const largest = Math.max(...ticks.map(Math.abs));
  const [factor, suffix] = scales.filter(([f]) => f <= largest).at(-1) ?? scales[0]!;
  const decimalsOf = (n: number) => (n / factor).toLocaleString("en-US", { maximumSignificantDigits: 12 }).split(".")[1]?.length ?? 0;
  const decimals = Math.min(20, Math.max(0, ...ticks.map(decimalsOf)));
  const format = (n: number) => (n === 0 ? "0" : (n / factor).toLocaleString("en-US", { minimumFractionDigits: decimals, maximumFractionDigits: decimals }) + suffix);
  return ticks.map((n) => (unitScales.has(unit) ? format(n) : withUnit(n, unit, format)));
}

const currency = /^[$€£¥]$/;

/** Formats a value with a panel's unit. Sizes and durations are scaled; other units use `format`. */
export function withUnit<T extends number | string>(value: T, unit: string | undefined, format = (v: T) => formatRounded(v, currency.test(unit ?? "") ? 2 : 0)): string {
  const n = Number(value);
  if (!unit || !Number.isFinite(n)) return format(value);
  const sign = n < 0 ? "-" : "";
  if (unit === "bytes") return sign + bytes(Math.abs(n));
  if (unit === "ms" || unit === "s") {
    const ms = Math.abs(n) * (unit === "s" ? 1000 : 1);
    return sign + (ms < 1000 ? `${formatRounded(ms)} ms` : duration(ms));
  }
  if (currency.test(unit)) return sign + unit + format(value).replace("-", "");
  return unit === "%" ? `${format(value)}%` : `${format(value)} ${unit}`;
}

/** Formats a fraction as a percentage. Only exactly 0 and 1 are shown as 0% and 100%. */
export function percentage(fraction: number): string {
  if (fraction > 0 && fraction < 0.001) return "<0.1%";
  return fraction > 0.999 && fraction < 1 ? ">99.9%" : `${(100 * fraction).toFixed(1)}%`;
}

/** Labels a table or view in SQL terms. Pinot's type OFFLINE would read as a health status. */
export function tableType(t: { kind?: string; type: string }): string {
  if (t.kind === "view") return "View";
  if (t.kind === "materialized view") return "Materialized view";
  return t.type === "REALTIME" ? "Stream table" : "Table";
}

export function plural(n: number, noun: string): string {
  return `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
}

function trimmed(n: number): string {
  return Math.abs(n) >= 100 ? count(n) : String(Number(n.toPrecision(3)));
}

export function bytes(n: number): string {
  const units = ["B", "kB", "MB", "GB", "TB"];
  let i = 0;
  while (n >= 1000 && i < units.length - 1) {
    n /= 1000;
    i++;
  }
  return `${i === 0 ? Math.round(n) : n.toFixed(n < 10 ? 2 : 1)} ${units[i]}`;
}

/** Formats a duration in the largest readable unit. A negative duration is shown as "unknown". */
export function duration(ms: number): string {
  if (ms < 0) return "unknown";
  if (ms < 10 && !Number.isInteger(ms)) return `${ms.toFixed(1)} ms`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${(ms / 1000).toFixed(1)} s`;
  if (ms < 3_600_000) return `${Math.floor(ms / 60_000)} min ${Math.floor((ms % 60_000) / 1000)} s`;
  if (ms < 86_400_000) return `${Math.floor(ms / 3_600_000)} h ${Math.floor((ms % 3_600_000) / 60_000)} min`;
  return `${(ms / 86_400_000).toFixed(1)} days`;
}

export function unknownOr(n: number, f: (n: number) => string): string {
  return n < 0 ? "unknown" : f(n);
}

/** Formats epoch microseconds as "YYYY-MM-DD HH:MM:SS" in UTC. */
export function micros(us: number): string {
  return new Date(us / 1000).toISOString().replace("T", " ").slice(0, 19);
}

export function millis(ms: number): string {
  return `${micros(ms * 1000)} UTC`;
}

export function cell(v: unknown): string {
  if (v === null || v === undefined) return "NULL";
  if (typeof v === "object") return JSON.stringify(v);
  return String(v);
}

/** Formats an age for a display that updates every second. */
export function age(ms: number): string {
  return ms < 2000 ? "just now" : `${ms < 60_000 ? `${Math.floor(ms / 1000)} s` : duration(ms)} ago`;
}

/** Formats a timestamp in epoch ms relative to now, such as "5 min ago". */
export function ago(ms: number, now = Date.now()): string {
  const s = Math.max(0, Math.round((now - ms) / 1000));
  if (s < 60) return `${s} s ago`;
  if (s < 3600) return `${Math.floor(s / 60)} min ago`;
  if (s < 86_400) return `${Math.floor(s / 3600)} h ago`;
  return `${plural(Math.floor(s / 86_400), "day")} ago`;
}

/** Formats a time column value as a timestamp if it looks like epoch µs, and otherwise as a number. */
export function timeOf(v: number | null | undefined): string {
  if (v === null || v === undefined) return "";
  return v > 1e14 && v < 1e16 ? micros(v) : String(v);
}
