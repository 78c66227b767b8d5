// Streamed query results: a header line with the columns, one line per row, and a trailer with statistics.
import { ApiError, type QueryResponse, send } from "./client";

/** The trailer that a broker sends after the last row. */
export interface QueryEnd extends Omit<QueryResponse, "resultTable"> {
  numRowsResultSet: number;
  brokerId: string;
  numServersQueried: number;
  numServersResponded: number;
  numSegmentsPrunedByBroker: number;
  numSegmentsPrunedByServer: number;
  snapshot?: string;
  /** The PostgreSQL command tag, such as INSERT 0 3. */
  command?: string;
  /** Whether the result was truncated at the row limit. */
  moreRows?: boolean;
  /** The request may have changed something, so it must not be repeated automatically. */
  writes?: boolean;
}

/** Options for user-written queries. In the Pinot dialect, now() would return a number. */
export const userQueryOptions = { dialect: "postgres" };

export interface Rows {
  names: string[];
  /** Pinot type names. */
  types: string[];
  /** PostgreSQL type names. */
  sqlTypes?: string[] | undefined;
  rows: unknown[][];
  /** Undefined while rows are still streaming. */
  end?: QueryEnd;
}

type Head = { sqlTypes?: string[]; dataSchema?: { columnNames: string[]; columnDataTypes: string[] } };

/** Quotes integers that JavaScript would round, so that large IDs stay exact. */
function exact(text: string): string {
  return text.replace(/"(?:[^"\\]|\\.)*"|(?<=[[,])-?\d{16,}(?=[,\]])/g, (m) => (m[0] === '"' || Number.isSafeInteger(Number(m)) ? m : `"${m}"`));
}

/** Parses complete lines of a response. */
export function parseLines(text: string): unknown[] {
  const list = `[${text.trimEnd().replaceAll("\n", ",")}]`; // JSON strings never contain a raw newline
  return JSON.parse(/\d{16}/.test(text) ? exact(list) : list) as unknown[];
}

/** Assembles a result from response chunks. */
export class Collector {
  readonly out: Rows = { names: [], types: [], rows: [] };
  private rest = "";
  private begun = false;

  add(chunk: string) {
    const at = chunk.lastIndexOf("\n");
    if (at < 0) {
      this.rest += chunk;
      return;
    }
    const completeLines = this.rest + chunk.slice(0, at);
    this.rest = chunk.slice(at + 1);
    for (const line of parseLines(completeLines)) this.take(line);
  }

  private take(line: unknown) {
    if (Array.isArray(line)) this.out.rows.push(line);
    else if (this.begun) this.out.end = line as QueryEnd;
    else {
      const schema = (line as Head).dataSchema;
      this.out.names = schema?.columnNames ?? [];
      this.out.types = schema?.columnDataTypes ?? [];
      this.out.sqlTypes = (line as Head).sqlTypes;
      this.begun = true;
    }
  }
}

/** Interval between display updates while streaming, in ms. */
const progressIntervalMillis = 200;

/** This header makes the broker reject writes. Refreshes and downloads of a result send it. */
const readOnlyHeader = { "Alluvium-Reads-Only": "1" };

export interface QueryRequest {
  readOnly?: boolean;
  body: unknown;
  /** The row limit. */
  maxRows: number;
  signal?: AbortSignal;
  /** Receives partial results: the first immediately, then periodically. */
  onProgress?: (r: Rows) => void;
}

/** Sends a query to an endpoint with the same response format as POST /sql. */
export async function query(path: string, request: QueryRequest): Promise<Rows> {
  const headers = { Accept: `application/vnd.alluvium.rows; rows=${request.maxRows}`, ...(request.readOnly ? readOnlyHeader : {}) };
  const res = await send("POST", path, { body: request.body, headers, signal: request.signal });
  const all = new Collector();
  const text = new TextDecoder();
  const reader = res.body!.getReader();
  let shown = 0;
  for (;;) {
    const { done, value } = await reader.read();
    if (done) break;
    all.add(text.decode(value, { stream: true }));
    if (all.out.end || !request.onProgress || Date.now() - shown < progressIntervalMillis) continue;
    shown = Date.now();
    request.onProgress({ ...all.out, rows: all.out.rows.slice() });
  }
  const { out } = all;
  if (!out.end) throw new ApiError(502, "The result is incomplete because the connection to the broker was lost.");
  return throwIfFailed(out);
}

function throwIfFailed(r: Rows): Rows {
  const errors = r.end!.exceptions;
  if (errors.length === 0 || r.end!.partialResult) return r;
  throw new ApiError(400, errors.map((e) => e.message).join("\n"));
}

/** Runs a query again, without allowing it to write, and fetches all rows as a file. */
export async function download(body: unknown, mediaType: string, signal?: AbortSignal): Promise<Blob> {
  const res = await send("POST", "/sql", { body, headers: { Accept: mediaType, ...readOnlyHeader }, signal });
  return res.blob();
}
