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

/** Formats an axis tick. It keeps enough digits to distinguish neighboring ticks. */
export function tick(n: number): string {
  return n.toLocaleString("en-US", { notation: "compact", maximumSignificantDigits: 12 });
}

/** Formats a value with a panel's unit. Sizes and durations are scaled; other units use `format`. */
export function withUnit<T extends number | string>(value: T, unit: string | undefined, format: (v: T) => string = formatExact): string {
  const n = Number(value);
  if (!unit || !Number.isFinite(n)) return format(value);
  const sign = n < 0 ? "-" : "";
  if (unit === "bytes") return sign + bytes(Math.abs(n));
  if (unit === "ms" || unit === "s") {
    const ms = Math.abs(n) * (unit === "s" ? 1000 : 1);
    return sign + (ms < 1000 ? `${formatExact(ms)} ms` : duration(ms));
  }
  if (/^[$€£¥]$/.test(unit)) return sign + unit + format(value).replace("-", "");
  return unit === "%" ? `${format(value)}%` : `${format(value)} ${unit}`;
}

/** Formats a fraction as a percentage. Only exactly 0 and 1 are shown as 0% and 100%. */
export function percentage(fraction: number): string {
  if (fraction > 0 && fraction < 0.001) return "<0.1%";
  return fraction > 0.999 && fraction < 1 ? ">99.9%" : `${(100 * fraction).toFixed(1)}%`;
}

/** Labels a table type. On its own, "offline" would read as a health status. */
export function tableType(type: string): string {
  return type === "OFFLINE" ? "OFFLINE (no stream)" : type;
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
