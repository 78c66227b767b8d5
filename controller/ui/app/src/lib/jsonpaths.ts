// The paths of JSON columns, from system.json_paths.
import { query } from "../api/rows";
import { identifier, literal } from "./sql";

export interface JsonPath {
  column: string;
  /** The path as the server prints it, such as $.user.id. */
  path: string;
  keys: string[];
  /** JSON types, most frequent first. */
  types: string[];
  rows: number;
  /** The fraction of the column's documents that have the path. */
  frequency: number;
  /** When the path was first seen, in epoch ms. */
  firstSeen: number;
}

/** Fetches the JSON paths of a table. Pass schema.table for a table outside the public schema. */
export async function fetchPaths(table: string): Promise<JsonPath[]> {
  const sql = "SELECT column_name, path, type, rows, extract(epoch FROM first_seen) * 1000 FROM system.json_paths WHERE table_name IN ($1, $2) ORDER BY rows DESC, path";
  return mergePaths((await query("/sql", { body: { sql, parameters: [`${table}_OFFLINE`, `${table}_REALTIME`] }, maxRows: 50_000 })).rows);
}

/**
 * Merges rows of system.json_paths into one entry per path, omitting the root path. The input has a
 * row per JSON type, and separate rows for the OFFLINE and REALTIME tables of a hybrid table.
 */
export function mergePaths(rows: unknown[][]): JsonPath[] {
  const merged = new Map<string, JsonPath>();
  const id = (column: string, path: string) => JSON.stringify([column, path]);
  for (const [column, path, type, count, firstSeen] of rows as [string, string, string, unknown, unknown][]) {
    const p = merged.get(id(column, path)) ?? { column, path, keys: parsePath(path), types: [], rows: 0, frequency: 0, firstSeen: Infinity };
    if (!p.types.includes(type)) p.types.push(type);
    p.rows += Number(count);
    p.firstSeen = Math.min(p.firstSeen, Number(firstSeen));
    merged.set(id(column, path), p);
  }
  return [...merged.values()].filter((p) => p.keys.length > 0).map((p) => ({ ...p, frequency: p.rows / (merged.get(id(p.column, "$")) ?? p).rows }));
}

function parsePath(path: string): string[] {
  return [...path.matchAll(/\.([^.[]+)|\['(.*?)'\](?=$|[.[])/gs)].map((m) => m[1] ?? m[2]!);
}

const cacheMillis = 60_000;
const cache = new Map<string, Promise<JsonPath[]>>();

/** Like fetchPaths, but cached. A failure is cached as no paths, so that typing does not repeat a slow query. */
export function loadPaths(table: string): Promise<JsonPath[]> {
  if (!cache.has(table)) {
    cache.set(table, fetchPaths(table).catch(() => []));
    setTimeout(() => cache.delete(table), cacheMillis);
  }
  return cache.get(table)!;
}

/** Returns the SQL expression that reads a path as text. */
export function pathExpression(p: JsonPath): string {
  return identifier(p.column) + p.keys.map((key, i) => (i < p.keys.length - 1 ? "->" : "->>") + literal(key)).join("");
}

/** An unfinished path expression, such as e.doc->'user'->>'i. */
export interface PartialPath {
  /** The table or alias, if the column is qualified. Like column, it is in lower case. */
  owner: string | undefined;
  column: string;
  /** The keys that have been typed in full. */
  keys: string[];
  /** The beginning of the next key, as typed. */
  typed: string;
  /**
   * The syntax around the unfinished key: none yet, a string literal, or the array literal of #>.
   */
  within: "nothing" | "string" | "array";
}

const name = String.raw`"[^"]+"|[\w\u0080-\uffff]+`;
const characters = "(?:[^']|'')*";
const partialPath = new RegExp(
  String.raw`(?:(${name})\.)?(${name})((?:\s*->\s*'${characters}'|\['${characters}'\])*)\s*(?:(?:->>?|\[)\s*(?:'(${characters}))?|#>>?\s*'\{([^'{}"]*))$`,
);

/** Parses the unfinished path expression at the end of `text`, if any. */
export function partialPathAt(text: string): PartialPath | undefined {
  const m = partialPath.exec(text);
  if (!m) return undefined;
  const [owner, column] = [m[1], m[2]].map((n) => n?.replaceAll('"', "").toLowerCase());
  const keys = [...m[3]!.matchAll(/'((?:[^']|'')*)'/g)].map((k) => k[1]!.replaceAll("''", "'"));
  if (m[5] === undefined) return { owner, column: column!, keys, typed: m[4] ?? "", within: m[4] === undefined ? "nothing" : "string" };
  const elements = m[5].split(",");
  const typed = elements.pop()!.trimStart();
  return { owner, column: column!, keys: [...keys, ...elements.map((e) => e.trim())], typed, within: "array" };
}

/** Returns the paths that extend a partial path by one key. */
export function nextPaths(at: PartialPath, paths: JsonPath[]): JsonPath[] {
  return paths.filter((p) => p.column.toLowerCase() === at.column && p.keys.length === at.keys.length + 1 && at.keys.every((key, i) => key === p.keys[i]));
}

/** Returns the text that replaces at.typed. Keys are untrusted data, so they are always escaped. */
export function keyText(at: PartialPath, key: string): string {
  if (at.within !== "array") return literal(key).slice(at.within === "string" ? 1 : 0);
  const element = /^(?!null$)[\w$-]+$/i.test(key) ? key : `"${key.replace(/["\\]/g, "\\$&")}"`;
  return literal(element).slice(1, -1);
}
