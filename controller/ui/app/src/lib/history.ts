// The bitemporal history of a key: valid time against system time.
import type { Rows } from "../api/rows";
import { secondsOf } from "./graph";

/** The column configuration of a temporal table. */
export interface Temporal {
  keyColumns: string[];
  mode: string;
  /** Absent if the table has only system time. */
  validFrom?: string;
  validTo?: string;
}

/** A row version, valid from x0 to x1 and current from commit y0 until y1. */
export interface RowVersion {
  text: string;
  /** The valid-time bounds in epoch seconds; infinite if unbounded. */
  x0: number;
  x1: number;
  y0: number;
  /** Infinity if the version is still current. */
  y1: number;
  row: unknown[];
}

const about = new Set(["sys_from", "sys_to", "asserted_at", "author", "message", "valid_to"]);

export function rowVersionsOf(r: Rows, t: Temporal): RowVersion[] {
  const at = (name: string) => r.names.findIndex((n) => n.toLowerCase() === name.toLowerCase());
  const [from, to, known, gone] = [at(t.validFrom ?? ""), at(t.validTo ?? "valid_to"), at("sys_from"), at("sys_to")];
  const times = [t.validFrom ?? "", t.validTo ?? "valid_to", ...t.keyColumns].map((n) => n.toLowerCase());
  const values = r.names.flatMap((n, i) => (about.has(n) || times.includes(n.toLowerCase()) ? [] : [i]));
  const time = (v: unknown, open: number) => (!t.validFrom || v === null || /infinity/.test(String(v)) ? open : secondsOf(v));
  return r.rows.map((row) => ({
    text: values.map((i) => (row[i] === null ? "NULL" : String(row[i]))).join(", "),
    x0: time(row[from], -Infinity),
    x1: time(row[to], Infinity),
    y0: Number(row[known]),
    y1: row[gone] === null ? Infinity : Number(row[gone]),
    row,
  }));
}

export interface Axes {
  /** The valid times at which a version starts or ends. */
  xs: number[];
  /** The commits at which a version starts or ends. */
  ys: number[];
  x: (seconds: number) => number;
  y: (commit: number) => number;
}

/**
 * Lays out versions in a unit square. Valid time is to scale, with a margin for unbounded periods.
 * Commits are evenly spaced, because they may be years or milliseconds apart.
 */
export function axesOf(versions: RowVersion[]): Axes {
  const unique = (list: number[]) => [...new Set(list.filter(Number.isFinite))].sort((a, b) => a - b);
  const xs = unique(versions.flatMap((p) => [p.x0, p.x1]));
  const ys = unique(versions.flatMap((p) => [p.y0, p.y1]));
  const [first, last] = [xs[0] ?? 0, xs[xs.length - 1] ?? 1];
  const span = last - first || 86_400;
  const before = versions.some((p) => p.x0 === -Infinity) ? 0.08 : 0;
  const after = versions.some((p) => p.x1 === Infinity) ? 0.08 : 0;
  return {
    xs,
    ys,
    x: (s) => (s === -Infinity ? 0 : s === Infinity ? 1 : before + ((s - first) / span) * (1 - before - after)),
    y: (c) => (c === Infinity ? 1 : ys.indexOf(c) / Math.max(1, ys.length)),
  };
}
