// Persists the editor text and the query history in localStorage.

export interface HistoryEntry {
  sql: string;
  /** When the query ran, in epoch ms. */
  at: number;
  ms: number;
  /** -1 if the query failed. */
  rows: number;
}

const historyKey = "alluvium.history";
const textKey = "alluvium.query";
const maxEntries = 200;
/** Longer statements are not saved, because localStorage holds only a few MB. */
const maxSqlLength = 20_000;

function read<T>(key: string, fallback: T): T {
  try {
    return (JSON.parse(localStorage.getItem(key) ?? "null") as T | null) ?? fallback;
  } catch {
    return fallback;
  }
}

function write(key: string, value: unknown) {
  try {
    localStorage.setItem(key, JSON.stringify(value));
  } catch {
    // Storage is full or disabled, which must not fail the query.
  }
}

export const loadHistory = (): HistoryEntry[] => read<HistoryEntry[]>(historyKey, []);

/** Adds a query to the front of the history, replacing any earlier entry with the same SQL. */
export function withEntry(list: HistoryEntry[], run: HistoryEntry): HistoryEntry[] {
  if (run.sql.length > maxSqlLength) return list;
  return [run, ...list.filter((p) => p.sql !== run.sql)].slice(0, maxEntries);
}

export function addToHistory(run: HistoryEntry): HistoryEntry[] {
  const list = withEntry(loadHistory(), run);
  write(historyKey, list);
  return list;
}

export function clearHistory(): HistoryEntry[] {
  write(historyKey, []);
  return [];
}

export const loadEditorText = (): string | undefined => read<string | undefined>(textKey, undefined);
export const saveEditorText = (sql: string) => write(textKey, sql);
