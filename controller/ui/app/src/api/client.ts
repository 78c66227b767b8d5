// Typed client for the controller API that /openapi.json describes.
import type { Operations } from "./schema";

export type Operation = keyof Operations;
export type ApiResponse<K extends Operation> = Operations[K]["out"];

type ParamValue = string | number | boolean | undefined;
/** Path parameters (required) and query parameters (optional). */
export type Params<K extends Operation> = Record<Operations[K]["path"], string | number> & Partial<Record<Operations[K]["query"], ParamValue>>;

export interface Options {
  /** A value to encode as JSON, or an already encoded JSON string. */
  body?: unknown;
  /** A binary or form body, sent unchanged. */
  file?: Blob | FormData;
  signal?: AbortSignal | undefined;
}

/** A rejected or failed request, with the server's error message. */
export class ApiError extends Error {
  constructor(
    /** The HTTP status, or 0 if there was no response. */
    readonly status: number,
    message: string,
    /** The 1-based character position of the error in the statement, or 0. */
    readonly position = 0,
  ) {
    super(message);
  }
}

/** Handles session expiry. Resolves when the user has logged in again. */
let login: () => Promise<void> = () => Promise.reject(new ApiError(401, "You are not logged in."));

export function onExpired(f: () => Promise<void>) {
  login = f;
}

/** Builds a URL. Parameters fill placeholders such as {table}; the rest form the query string. */
export function buildUrl(pattern: string, params: Record<string, ParamValue>): string {
  const query = new URLSearchParams();
  const rest = new Map(Object.entries(params));
  const path = pattern.replace(/\{(\w+)\}/g, (_, name: string) => {
    const v = rest.get(name);
    rest.delete(name);
    return encodeURIComponent(String(v));
  });
  for (const [k, v] of rest) if (v !== undefined && v !== "") query.set(k, String(v));
  return path + (query.size > 0 ? `?${query}` : "");
}

/**
 * Calls a controller operation: call("GET /v1/tables/{table}/segments", {table}). If the session
 * has expired, waits for the user to log in and retries, so no input is lost.
 */
export async function call<K extends Operation>(op: K, params: Params<K>, options: Options = {}): Promise<ApiResponse<K>> {
  const [method, pattern] = op.split(" ") as [string, string];
  const res = await send(method, buildUrl(pattern, params as Record<string, ParamValue>), options);
  const text = await res.text();
  const json = res.headers.get("Content-Type")?.startsWith("application/json");
  return (json ? JSON.parse(text) : text) as ApiResponse<K>;
}

/** Runs SQL on a broker through the controller. */
export async function sql(text: string, options: { signal?: AbortSignal; queryOptions?: string } = {}): Promise<QueryResponse> {
  const body = { sql: text, ...(options.queryOptions ? { queryOptions: options.queryOptions } : {}) };
  const res = await send("POST", "/sql", { body, signal: options.signal });
  return (await res.json()) as QueryResponse;
}

/** A broker's query response, which the controller forwards unchanged. */
export interface QueryResponse {
  resultTable?: { dataSchema: { columnNames: string[]; columnDataTypes: string[] }; rows: unknown[][] };
  exceptions: { errorCode: number; message: string }[];
  timeUsedMs: number;
  numDocsScanned: number;
  totalDocs: number;
  numSegmentsQueried: number;
  numSegmentsMatched: number;
  partialResult: boolean;
  warnings?: string[];
}

/** Sends a request and returns the successful response, or throws an ApiError. */
export async function send(method: string, path: string, o: Options & { headers?: Record<string, string> } = {}): Promise<Response> {
  for (let attempt = 0; ; attempt++) {
    const res = await sendOnce(method, path, o);
    if (res.ok) return res;
    const body = await res.text();
    const error = new ApiError(res.status, errorText(res.status, body), Number(/"position":\s*(\d+)/.exec(body)?.[1] ?? 0));
    if (res.status !== 401 || attempt > 0 || o.headers?.["Authorization"]) throw error;
    await login();
  }
}

async function sendOnce(method: string, path: string, o: Options & { headers?: Record<string, string> }): Promise<Response> {
  const init: RequestInit = {
    method,
    // X-Requested-With suppresses the browser's native login prompt.
    headers: { Accept: "application/json", "X-Requested-With": "alluvium", ...o.headers },
    ...(o.signal ? { signal: o.signal } : {}),
  };
  if (o.body !== undefined) {
    init.headers = { ...init.headers, "Content-Type": "application/json" };
    init.body = typeof o.body === "string" ? o.body : JSON.stringify(o.body);
  }
  if (o.file) init.body = o.file;
  try {
    return await fetch(path, init);
  } catch (e) {
    if (o.signal?.reason?.name === "TimeoutError") throw new ApiError(0, "The request to the controller timed out.");
    if (o.signal?.aborted) throw e;
    throw new ApiError(0, method === "GET" ? "The controller cannot be reached." : "The controller cannot be reached. The change may or may not have been applied.");
  }
}

/** Extracts the message from an error body {"code", "error"} or a failed query, or else returns the body itself. */
export function errorText(status: number, body: string): string {
  try {
    const parsed = JSON.parse(body) as { error?: string } & Partial<QueryResponse>;
    if (parsed.error) return parsed.error;
    if (parsed.exceptions?.length) return parsed.exceptions.map((e) => e.message).join("\n");
  } catch {
    // The body is not JSON, so it is returned as plain text below.
  }
  return body.trim() || `HTTP status ${status}`;
}

/** Suggests how the user can resolve an error. */
export function advice(error: unknown): string {
  const status = error instanceof ApiError ? error.status : -1;
  if (status === 0) return "Check that the controller is running and reachable. Your input is preserved, and data refreshes automatically once the connection is restored.";
  if (status === 401) return "Log in again. Your input is preserved.";
  if (status === 403) return "You do not have permission to do this. Contact an administrator.";
  if (status === 404) return "The object may have been deleted or renamed.";
  if (status === 409) return "The request conflicts with the current state. Resolve the conflict or reload, then retry.";
  if (status === 400 || status === 422) return "Correct the error above and retry.";
  if (status === 502 || status === 503 || status === 504) return "Part of the cluster is unavailable. This is usually temporary; see the Cluster page for details.";
  if (status >= 500) return "The controller had an internal error. Check its log, or retry on another controller.";
  return "";
}
