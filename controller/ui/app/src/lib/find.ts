// "Where is my row?": searches for a record in every place where it can be stored or lost. A
// finding is stated as a fact only if the evidence proves it, and as a possibility otherwise.
import { ApiError, call } from "../api/client";
import type { Combined, ConsumingList, SchemaDoc } from "../api/schema";
import { columnsOf, configsOf, retentionMillis, retentionOf, retentionText, timeColumnOf } from "./definition";
import { plural } from "./format";
import { secondsOf } from "./graph";
import { recordText } from "./records";
import { identifier, literal, type Row, rowsOf, tableIdentifier } from "./sql";

export interface Finding {
  /** good: the row was found; bad: explains why the row is missing; plain: informational. */
  tone: "good" | "bad" | "plain";
  text: string;
  rows?: Row[];
}

type Report = (f: Finding) => void;
type Pair = [column: string, value: unknown];

const maxRows = 20;
const maxRejected = 1000;

const isJson = (text: string) => text.trim().startsWith("{");

/** Parses JSON. Integers that a double would round are returned as strings. */
function parseJson(text: string): unknown {
  return JSON.parse(text.replace(/"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g, (m) => (/^-?\d+$/.test(m) && !Number.isSafeInteger(Number(m)) ? `"${m}"` : m)));
}

/** Parses a JSON record, or column = value pairs separated by commas or newlines. */
export function parseRecord(text: string): Record<string, unknown> {
  if (isJson(text)) return parseJson(text) as Record<string, unknown>;
  const out: Record<string, unknown> = {};
  for (const part of (text.match(/(?:'[^']*'|"[^"]*"|[^\n,;])+/g) ?? []).filter((p) => p.trim())) {
    const at = part.search(/[=:]/);
    if (at < 1) throw new Error(`“${part.trim()}” must have the form column = value.`);
    out[part.slice(0, at).trim()] = part.slice(at + 1).trim().replace(/^(['"])(.*)\1$/, "$2");
  }
  return out;
}

/** Matches fields to columns by name. Fields that are nested or have no column are ignored. */
export function matchColumns(record: Record<string, unknown>, schema: SchemaDoc): { pairs: Pair[]; ignored: string[] } {
  const columns = columnsOf(schema).filter((c) => c.field.singleValueField !== false).map((c) => c.field.name);
  const out = { pairs: [] as Pair[], ignored: [] as string[] };
  for (const [field, value] of Object.entries(record)) {
    const column = columns.find((c) => c === field) ?? columns.find((c) => c.toLowerCase() === field.toLowerCase());
    if (column && (typeof value !== "object" || value === null)) out.pairs.push([column, value]);
    else out.ignored.push(field);
  }
  return out;
}

/** Builds a predicate. Values are untyped literals, so each one is read as its column's type. */
export function condition(pairs: Pair[]): string {
  return pairs.map(([k, v]) => (v === null ? `${identifier(k)} IS NULL` : `${identifier(k)} = ${literal(String(v))}`)).join(" AND ");
}

function contains(stored: unknown, wanted: unknown): boolean {
  if (typeof wanted !== "object" || wanted === null) return String(stored) === String(wanted);
  if (typeof stored !== "object" || stored === null) return false;
  const fields = Object.entries(stored);
  return Object.entries(wanted).every(([name, value]) => fields.some(([n, v]) => n.toLowerCase() === name.toLowerCase() && contains(v, value)));
}

/**
 * Compares a logged record with the input. "partial" means that the logged record has additional
 * fields.
 */
export function compareRecord(logged: string, record: Record<string, unknown>): "exact" | "partial" | undefined {
  let stored: unknown;
  try {
    stored = parseJson(logged);
  } catch {
    // The record is truncated or in another format, so only its text can be searched.
    return Object.values(record).every((v) => logged.includes(String(v))) ? "partial" : undefined;
  }
  if (!contains(stored, record)) return undefined;
  return contains(record, stored) ? "exact" : "partial";
}

/** Searches for the record in `input`, and reports each finding as soon as it is known. */
export async function findRecord(table: string, input: string, doc: Combined, report: Report) {
  const record = parseRecord(input);
  if (Object.keys(record).length === 0) throw new Error("Enter at least one field.");
  const preview = isJson(input) && doc.realtime ? await previewRecord(table, input, report) : undefined;
  const rejected = await searchRejected(table, record, report);
  if (preview?.rejection) {
    if (!rejected) report({ tone: "bad", text: `Ingestion rejects this record: ${preview.rejection}` });
    if (!rejected) report({ tone: "plain", text: "If you entered only some of the record's fields, use column = value pairs instead of JSON." });
    return;
  }
  if (preview?.rows.length === 0) return report({ tone: "bad", text: "This record produces no row. It is dropped by the table's ingestion filter or transforms." });

  const schema = doc.schema as SchemaDoc;
  const byName = matchColumns(record, schema);
  const candidates = preview ? preview.rows.map((row): Pair[] => Object.entries(row)) : [byName.pairs];
  if (candidates.length > 1) report({ tone: "plain", text: `This record produces ${plural(candidates.length, "row")}. Only the first one was searched for.` });
  if (!preview && byName.ignored.length > 0) report({ tone: "plain", text: `These fields were ignored because they are nested or match no column: ${byName.ignored.join(", ")}.` });
  const pairs = candidates[0]!;
  if (pairs.length === 0) return report({ tone: "plain", text: "The table was not searched, because no field matches a column that can be compared." });
  if ((await searchTable(table, pairs, schema, report)) || rejected) return;

  if (doc.realtime) await checkStream(table, report);
  checkRetention(pairs, doc, report);
}

/**
 * Previews how the cluster would ingest the record. Returns undefined if no preview is available.
 */
async function previewRecord(table: string, record: string, report: Report) {
  try {
    return await call("POST /v1/tables/{table}/preview", { table }, { body: { record } });
  } catch (e) {
    if (!(e instanceof ApiError) || ![403, 404, 422].includes(e.status)) throw e;
    report({ tone: "plain", text: `Fields were compared with columns by name, without applying transforms or filters (${e.message}).` });
    return undefined;
  }
}

/** Searches the rejected records, and returns whether exactly this record is among them. */
async function searchRejected(table: string, record: Record<string, unknown>, report: Report): Promise<boolean> {
  const logged = await rowsOf(`SELECT occurred_at, reason, record FROM system.ingestion_errors WHERE table_name = ${literal(table)} ORDER BY occurred_at DESC LIMIT ${maxRejected}`);
  const rows = logged.map((r) => ({ "time (UTC)": r["occurred_at"], reason: String(r["reason"]), record: recordText(r["record"]) }));
  const [exact = [], partial = []] = ["exact", "partial"].map((kind) => rows.filter((r) => compareRecord(r.record, record) === kind));
  if (exact.length > 0) report({ tone: "bad", text: `This record was rejected: ${exact[0]!.reason}`, rows: exact.slice(0, 5) });
  else if (partial.length > 0) report({ tone: "bad", text: `A record with these values was rejected: ${partial[0]!.reason}`, rows: partial.slice(0, 5) });
  else report({ tone: "plain", text: "The record is not among the most recently rejected records." });
  return exact.length > 0;
}

/** Searches the table, and returns whether a row matches every pair. */
async function searchTable(table: string, pairs: Pair[], schema: SchemaDoc, report: Report): Promise<boolean> {
  const select = (where: Pair[], limit: number) => rowsOf(`SELECT * FROM ${tableIdentifier(table)} WHERE ${condition(where)} LIMIT ${limit}`, "dialect=postgres");
  // Query each column separately first, to exclude invalid values and types without an equality
  // operator. Either would make the combined query fail.
  const comparable: Pair[] = [];
  const absent: Pair[] = [];
  let invalid = false;
  for (const pair of pairs) {
    try {
      if ((await select([pair], 1)).length === 0) absent.push(pair);
      comparable.push(pair);
    } catch (e) {
      const { message } = e as Error;
      const state = /SQLSTATE: (22...|42883)/.exec(message)?.[1];
      if (!state) throw e;
      invalid ||= state !== "42883";
      report({ tone: "plain", text: `Column ${pair[0]} was not compared: ${message.split("\n")[0]}` });
    }
  }
  if (comparable.length === 0) return false;
  const rows = absent.length > 0 ? [] : await select(comparable, maxRows);
  if (rows.length > 0) {
    const matches = `${rows.length === maxRows ? "at least " : ""}${plural(rows.length, "row")} matching on ${comparable.map(([column]) => column).join(", ")}`;
    report(invalid ? { tone: "plain", text: `Inconclusive: ${matches}, but other values could not be compared.`, rows } : { tone: "good", text: `Found ${matches}.`, rows });
    return !invalid;
  }
  report({ tone: "bad", text: "Not found: no row that you can see has all of these values." });
  if (comparable.length > 1) for (const [column, value] of absent) report({ tone: "plain", text: `No row has ${column} = ${String(value)}.` });

  const keyColumns = schema.primaryKeyColumns ?? [];
  const key = comparable.filter(([column]) => keyColumns.includes(column));
  const others = key.length > 0 && key.length === keyColumns.length ? await select(key, 5) : [];
  if (others.length > 0) report({ tone: "bad", text: "Another row has the same primary key. If the record was ingested, it may have been superseded, merged or discarded as a duplicate.", rows: others });
  return false;
}

async function checkStream(table: string, report: Report) {
  try {
    const [consuming, { gaps }] = await Promise.all([call("GET /v1/tables/{table}/consuming", { table }), call("GET /v1/gaps", {})]);
    checkLag(consuming, report);
    const own = gaps.filter((g) => g.table === table);
    if (own.length > 0) report({ tone: "bad", text: `The record may have been skipped: the table has ${plural(own.length, "gap")}. See the Ingestion tab.` });
  } catch (e) {
    report({ tone: "plain", text: `Consumer lag and gaps could not be checked: ${(e as Error).message}` });
  }
}

function checkLag(c: ConsumingList, report: Report) {
  const unread = (why: string) => report({ tone: "bad", text: `The record may not have been ingested yet: ${why}` });
  const lag = Math.max(0, ...c.partitions.map((p) => p.lagRecords));
  if (c.problem) unread(c.problem);
  if (lag > 0) unread(`consumer lag is up to ${plural(lag, "record")}.`);
  else if (c.partitions.length === 0 || c.partitions.some((p) => p.lagRecords < 0)) unread("consumer lag is unknown.");
  else if (!c.problem) report({ tone: "plain", text: "Ingestion is caught up with the stream." });
}

function checkRetention(pairs: Pair[], doc: Combined, report: Report) {
  for (const [, config] of configsOf(doc)) {
    const retention = retentionOf(config);
    if (!retention) continue;
    // The unit of a numeric time column varies, so only timestamps in text form are evaluated.
    const time = secondsOf(String(pairs.find(([column]) => column === timeColumnOf(config))?.[1])) * 1000;
    if (Date.now() - time > retentionMillis(retention)) report({ tone: "bad", text: `The record may have expired: it is older than the retention period of ${retentionText(retention)}.` });
    else report({ tone: "plain", text: `The retention period is ${retentionText(retention)}.` });
  }
}
