// Persists the editor text and the query history in localStorage.

export interface Past {
  sql: string;
  /** When the query ran, in epoch ms. */
  at: number;
  ms: number;
  /** -1 if the query failed. */
  rows: number;
}

const pastKey = "alluvium.history";
const textKey = "alluvium.query";
const most = 200;
/** Longer statements are not saved, because localStorage holds only a few MB. */
const longest = 20_000;

function read<T>(key: string, otherwise: T): T {
  try {
    return (JSON.parse(localStorage.getItem(key) ?? "null") as T | null) ?? otherwise;
  } catch {
    return otherwise;
  }
}

function write(key: string, value: unknown) {
  try {
    localStorage.setItem(key, JSON.stringify(value));
  } catch {
    // Storage is full or disabled, which must not fail the query.
  }
}

export const past = (): Past[] => read<Past[]>(pastKey, []);

/** Adds a query to the front of the history, replacing any earlier entry with the same SQL. */
export function added(list: Past[], run: Past): Past[] {
  if (run.sql.length > longest) return list;
  return [run, ...list.filter((p) => p.sql !== run.sql)].slice(0, most);
}

export function remember(run: Past): Past[] {
  const list = added(past(), run);
  write(pastKey, list);
  return list;
}

export function forgetPast(): Past[] {
  write(pastKey, []);
  return [];
}

export const keptText = (): string | undefined => read<string | undefined>(textKey, undefined);
export const keepText = (sql: string) => write(textKey, sql);
