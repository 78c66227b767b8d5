// Cached catalog metadata: tables, columns and functions.
import { query } from "../api/rows";

export interface TableName {
  schema: string;
  name: string;
  view: boolean;
}

export interface ColumnName {
  name: string;
  type: string;
}

async function list(sql: string, ...parameters: string[]): Promise<string[][]> {
  const body = parameters.length > 0 ? { sql, parameters } : { sql };
  return (await query("/sql", { body, maxRows: 50_000 })).rows as string[][];
}

const cacheMillis = 60_000;
let tables: Promise<TableName[]> | undefined;

/** Returns all tables, user tables first. The list is cached for a minute. */
export function loadTables(): Promise<TableName[]> {
  if (!tables) {
    tables = fetchTables();
    tables.catch(invalidateTables);
    setTimeout(invalidateTables, cacheMillis);
  }
  return tables;
}

/** Invalidates the cache. Call it after a statement that may create or drop tables. */
export function invalidateTables() {
  tables = undefined;
}

async function fetchTables(): Promise<TableName[]> {
  // As in PostgreSQL, information_schema omits materialized views.
  const rows = await list(`SELECT * FROM (
      SELECT table_schema::text, table_name::text, table_type::text FROM information_schema.tables
      UNION SELECT schemaname::text, matviewname::text, 'VIEW' FROM pg_matviews
    ) t WHERE table_schema NOT IN ('pg_catalog', 'information_schema') ORDER BY table_schema = 'system', table_schema <> 'public', 1, 2`);
  return rows.map(([schema, name, type]) => ({ schema: schema!, name: name!, view: type === "VIEW" }));
}

/** Returns the query of a view, given its quoted name. */
export async function loadViewDefinition(name: string): Promise<string> {
  return (await list("SELECT pg_get_viewdef($1::text::regclass)", name))[0]![0]!;
}

/** Returns how a materialized view is refreshed, as text. Fields that do not apply are empty. */
export async function loadRefreshStatus(name: string) {
  const [row = []] = await list(`SELECT coalesce('every ' || refresh_interval::text, refresh), retention::text,
    to_char(refreshed_at AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS "UTC"'), coalesce(error, CASE WHEN failed_at IS NOT NULL THEN 'The error is hidden from you.' END)
    FROM system.materialized_views WHERE view_name = $1`, name);
  const [refresh, retention, refreshedAt, error] = row;
  return { refresh, retention, refreshedAt, error };
}

const columnsQuery = `SELECT attname, format_type(atttypid, NULL)
  FROM pg_attribute JOIN pg_class c ON c.oid = attrelid JOIN pg_namespace n ON n.oid = relnamespace
  WHERE nspname = $1 AND relname = $2 AND attnum > 0 AND NOT attisdropped ORDER BY attnum`;
const columns = new Map<string, Promise<ColumnName[]>>();

export function loadColumns(t: TableName): Promise<ColumnName[]> {
  const key = JSON.stringify([t.schema, t.name]);
  let cached = columns.get(key);
  if (!cached) {
    cached = list(columnsQuery, t.schema, t.name).then((rows) =>
      rows.map(([name, type]) => ({ name: name!, type: shortType(type!) })),
    );
    columns.set(key, cached);
    const evict = () => columns.delete(key);
    cached.catch(evict);
    setTimeout(evict, cacheMillis);
  }
  return cached;
}

let functions: Promise<string[]> | undefined;

export function loadFunctions(): Promise<string[]> {
  functions ??= list("SELECT DISTINCT proname FROM pg_proc WHERE proname !~ '(_in|_out|_recv|_send|in|out|recv|send|typmodin|typmodout|_handler)$' OR proname IN ('min', 'asin') ORDER BY 1").then(
    (rows) => rows.map((r) => r[0]!),
    () => {
      functions = undefined;
      return [];
    },
  );
  return functions;
}

/** Returns the short alias of a type name. */
export function shortType(type: string): string {
  return type
    .replace("timestamp without time zone", "timestamp")
    .replace("timestamp with time zone", "timestamptz")
    .replace("character varying", "varchar")
    .replace("double precision", "double");
}

const reserved = new Set(
  ("all analyse analyze and any array as asc asymmetric both case cast check collate column constraint create current_date current_user default deferrable desc distinct do else end " +
    "except false fetch for foreign from grant group having in initially intersect into lateral leading limit localtime not null offset on only or order placing primary references " +
    "returning select session_user some symmetric table then to trailing true union unique user using variadic when where window with").split(" "),
);

/** Quotes an SQL identifier if necessary. */
export function quoted(name: string): string {
  return /^[A-Za-z_][A-Za-z0-9_]*$/.test(name) && !reserved.has(name.toLowerCase()) ? name : `"${name.replaceAll('"', '""')}"`;
}

export function qualifiedName(t: TableName): string {
  return t.schema === "public" ? quoted(t.name) : `${quoted(t.schema)}.${quoted(t.name)}`;
}

const token = /--[^\n]*|\/\*[\s\S]*?\*\/|'(?:[^']|'')*'|"((?:[^"]|"")*)"|([A-Za-z_\u0080-\uffff][\w\u0080-\uffff$]*)|[.,;()]/g;

/** Substitutes filter values into a panel's query, except in quoted text and comments. */
export function substituteFilters(sql: string, values: Record<string, string>): string {
  return sql.replace(/--[^\n]*|\/\*[\s\S]*?\*\/|'(?:[^']|'')*'|"(?:[^"]|"")*"|\{(\w+)\}/g, (all, name?: string) =>
    name === undefined ? all : values[name] ? `'${values[name].replaceAll("'", "''")}'` : "NULL",
  );
}

/** Returns the tables that a statement references, with their aliases. */
export function tablesIn(sql: string, all: TableName[]): { table: TableName; alias: string }[] {
  const byName = new Map<string, TableName>();
  for (const t of [...all].reverse()) byName.set(t.name.toLowerCase(), t);
  const words = [...sql.matchAll(token)].filter((m) => !/^(--|\/\*|')/.test(m[0])).map((m) => m[1]?.replaceAll('""', '"') ?? m[0]);
  const found = new Map<string, { table: TableName; alias: string }>();
  words.forEach((w, i) => {
    const space = words[i - 1] === "." ? words[i - 2]?.toLowerCase() : undefined;
    const table = space ? all.find((t) => t.schema === space && t.name.toLowerCase() === w.toLowerCase()) : byName.get(w.toLowerCase());
    if (!table || words[i + 1] === ".") return;
    let next = words[i + 1]?.toLowerCase() === "as" ? words[i + 2] : words[i + 1];
    if (!next || /^[.,;()]$/.test(next) || reserved.has(next.toLowerCase()) || /^(join|left|right|inner|full|cross|natural|set|values|asof|tablesample)$/i.test(next)) next = table.name;
    found.set(next.toLowerCase(), { table, alias: next });
  });
  return [...found.values()];
}
