// Generates the SQL for a chart of a table from form input.
import type { FieldDoc } from "../api/schema";
import { quoted } from "./catalog";

export interface ChartSpec {
  table: string;
  /** count, or a numeric aggregate such as sum. */
  measure: string;
  measureColumn?: string | undefined;
  by: FieldDoc;
  /** The time granularity: minute, hour, day or month. */
  per: string;
}

const perSecond: Record<string, number> = { SECONDS: 1, MILLISECONDS: 1e3, MICROSECONDS: 1e6, NANOSECONDS: 1e9 };

/** Returns a timestamp expression for a column, or undefined if it is not a time or needs a format pattern. */
export function timeExpression(f: FieldDoc): string | undefined {
  if (["TIMESTAMP", "TIMESTAMPTZ", "DATE"].includes(f.dataType)) return quoted(f.name);
  const unit = /^1:(\w+):EPOCH$|^EPOCH\|(\w+)(?:\|1)?$/.exec(f.format ?? "");
  const n = unit && /^(INT|LONG)$/.test(f.dataType) ? perSecond[unit[1] ?? unit[2]!] : undefined;
  return n ? `to_timestamp(${quoted(f.name)}${n > 1 ? ` / ${n}` : ""})` : undefined;
}

export function chartSql(w: ChartSpec): string {
  const measure = w.measure === "count" ? "count(*) AS rows" : `${w.measure}(${quoted(w.measureColumn!)}) AS ${quoted(`${w.measure}_${w.measureColumn}`)}`;
  const from = `FROM ${w.table.split(".").map(quoted).join(".")}`;
  const time = timeExpression(w.by);
  if (!time) return `SELECT ${quoted(w.by.name)}, ${measure}\n${from}\nGROUP BY 1 ORDER BY 2 DESC LIMIT 20`;
  return `SELECT date_trunc('${w.per}', ${time}) AS ${w.per}, ${measure}\n${from}\nGROUP BY 1 ORDER BY 1 DESC LIMIT 500`;
}
