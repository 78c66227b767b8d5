// Helpers for generated SQL. Identifiers and values are always quoted.
import { sql } from "../api/client";
import { url } from "./router";

export type Row = Record<string, unknown>;

/** Formats a value as an SQL literal. */
export function literal(v: unknown): string {
  if (v === null || v === undefined) return "NULL";
  if (typeof v === "number" && Number.isFinite(v)) return String(v);
  if (typeof v === "boolean") return v ? "true" : "false";
  const text = typeof v === "object" ? JSON.stringify(v) : String(v);
  return `'${text.replaceAll("'", "''")}'`;
}

export function identifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** Quotes a table name, which may be qualified with a schema. */
export function tableIdentifier(name: string): string {
  return name.split(".").map(identifier).join(".");
}

/**
 * Runs a query and returns each row as an object keyed by column name. queryOptions uses Pinot's
 * syntax: name=value;…
 */
export async function rowsOf(text: string, queryOptions = "enableNullHandling=true"): Promise<Row[]> {
  const a = await sql(text, { queryOptions });
  if (a.exceptions.length > 0) throw new Error(a.exceptions.map((e) => e.message).join("\n"));
  const names = a.resultTable?.dataSchema.columnNames ?? [];
  return (a.resultTable?.rows ?? []).map((r) => Object.fromEntries(names.map((n, i) => [n, r[i]])));
}

/** Returns the URL that opens the query page with the given SQL. */
export function queryLink(text: string): string {
  return `${url("query")}?sql=${encodeURIComponent(text)}`;
}

let pending: string | undefined;

/** Marks console-generated SQL to run when the query page next opens. A link alone never runs SQL. */
export function runWhenOpened(text: string) {
  pending = text;
}

/** Reports whether runWhenOpened marked this SQL, and clears the mark. */
export function consumeAutoRun(text: string): boolean {
  const is = pending === text;
  pending = undefined;
  return is;
}
