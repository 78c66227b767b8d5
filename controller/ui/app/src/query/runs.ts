// Runs a page's statements one at a time, with streaming results and cancellation.
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError, call } from "../api/client";
import { query, type Rows, userQueryOptions } from "../api/rows";

/** The row limit for display. Downloads include all rows. */
export const maxRows = 100_000;

export interface QueryRun {
  sql: string;
  /** When the statement started, in epoch ms. */
  began: number;
  /** When the result was complete; 0 until then. */
  at: number;
  rows?: Rows;
  error?: Error;
}

export interface Runs {
  shown: QueryRun | undefined;
  /** When the running statement started, or 0 if none is running. */
  running: number;
  /**
   * Runs a statement. If `quiet` is set, it refreshes the displayed result and is not allowed to
   * write.
   */
  run: (sql: string, options: Record<string, string>, quiet?: boolean) => Promise<QueryRun | undefined>;
  cancel: () => void;
  /** Cancels the running statement and clears the result. */
  clear: () => void;
}

export function useRuns(): Runs {
  const [shown, show] = useState<QueryRun>();
  const [running, setRunning] = useState(0);
  const now = useRef<{ id: string; abort: AbortController }>(undefined);

  const end = () => {
    const one = now.current;
    if (!one) return;
    now.current = undefined;
    // The broker also cancels on disconnect, but a proxy may delay the disconnect.
    call("DELETE /clientQuery/{query}", { query: one.id }).catch(() => {});
    one.abort.abort();
    setRunning(0);
  };
  useEffect(() => end, []);
  const cancel = () => {
    end();
    show({ sql: "", began: running, at: Date.now(), error: new ApiError(400, "The query was canceled.") });
  };

  const run = async (sql: string, options: Record<string, string>, quiet = false) => {
    end();
    const one = (now.current = { id: `ui-${crypto.getRandomValues(new Uint32Array(2)).join("-")}`, abort: new AbortController() });
    const began = Date.now();
    if (!quiet) {
      setRunning(began);
      show(undefined); // the old result could be mistaken for the new one
    }
    const latest = (s: QueryRun) => {
      if (now.current !== one) return undefined;
      show(s);
      return s;
    };
    try {
      const body = { sql, queryOptions: { ...userQueryOptions, ...options, clientQueryId: one.id } };
      const rows = await query("/sql", {
        body, maxRows, signal: one.abort.signal, readOnly: quiet,
        ...(quiet ? {} : { onProgress: (part: Rows) => latest({ sql, began, at: 0, rows: part }) }),
      });
      return latest({ sql, began, at: Date.now(), rows });
    } catch (e) {
      if (one.abort.signal.aborted) return undefined;
      return latest({ sql, began, at: Date.now(), error: e as ApiError });
    } finally {
      if (now.current === one) {
        now.current = undefined;
        setRunning(0);
      }
    }
  };
  return { shown, running, run, cancel, clear: () => (end(), show(undefined)) };
}
