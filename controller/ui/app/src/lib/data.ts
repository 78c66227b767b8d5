// Data fetching for pages, through useCall and useData. Components share cached responses. Data
// survives a failed refresh and carries its age, so stale data can be marked.
import { useEffect, useRef, useState } from "preact/hooks";
import { type ApiResponse, call, type Operation, type Params } from "../api/client";
import type { Operations } from "../api/schema";

export interface Fetched<T> {
  data?: T;
  /** The error of the latest fetch. If set, data comes from an earlier fetch. */
  error?: Error;
  /** When data arrived, in epoch ms; 0 before the first response. */
  at: number;
  /** The poll interval in ms; 0 fetches once. */
  every: number;
  refresh: () => Promise<void>;
}

/** Maximum retry backoff in ms. */
const maxBackoff = 30_000;
/** Request timeout in ms, because a frozen controller never responds. */
const requestTimeout = 20_000;
/** Entries without subscribers are evicted after this many ms. */
const evictAfterMillis = 120_000;

/** A cache entry. It polls while it has subscribers and the browser tab is visible. */
export class Source<T> {
  state: Fetched<T>;
  private subscribers = new Set<() => void>();
  private timer: ReturnType<typeof setTimeout> | undefined;
  private running: Promise<void> | undefined;
  private failures = 0;

  constructor(
    public load: () => Promise<T>,
    private evict: () => void = () => {},
  ) {
    this.state = { at: 0, every: 0, refresh: () => this.refresh() };
  }

  /** Subscribes to changes and returns a function that unsubscribes. */
  join(changed: () => void, every: number): () => void {
    clearTimeout(this.timer);
    this.subscribers.add(changed);
    this.state = { ...this.state, every };
    if (Date.now() - this.state.at >= Math.min(every || evictAfterMillis, 1000)) void this.refresh();
    else this.plan();
    return () => {
      this.subscribers.delete(changed);
      if (this.subscribers.size > 0) return;
      clearTimeout(this.timer);
      this.timer = setTimeout(this.evict, evictAfterMillis);
    };
  }

  /** Fetches immediately. Concurrent calls share one request. */
  refresh(): Promise<void> {
    this.running ??= this.fetch().finally(() => {
      this.running = undefined;
      this.plan();
    });
    return this.running;
  }

  /** Fetches after a mutation. A fetch in flight may have read the old data, so it is not shared. */
  async invalidate(): Promise<void> {
    await this.running;
    return this.refresh();
  }

  private async fetch() {
    try {
      const data = await this.load();
      this.failures = 0;
      const { error: _, ...rest } = this.state;
      this.state = { ...rest, data, at: Date.now() };
    } catch (e) {
      this.failures++;
      this.state = { ...this.state, error: e as Error };
    }
    for (const f of this.subscribers) f();
  }

  /** Schedules the next fetch, with exponential backoff after failures. */
  private plan() {
    clearTimeout(this.timer);
    if (this.subscribers.size === 0) return;
    const delay = nextDelay(this.state.every, this.failures);
    if (delay > 0) this.timer = setTimeout(() => (document.hidden ? this.plan() : void this.refresh()), delay);
  }
}

/** Returns the delay before the next fetch, or 0 for none. One-off fetches repeat only after a failure. */
export function nextDelay(every: number, failures: number): number {
  if (failures === 0) return every;
  return Math.max(every, Math.min(maxBackoff, (every || 1000) * 2 ** Math.min(failures, 10)));
}

const sources = new Map<string, Source<unknown>>();

/** Calls load immediately and then at intervals of `every` ms. The result is cached under `key`. */
export function useData<T>(key: string, load: () => Promise<T>, every = 0): Fetched<T> {
  const [, redraw] = useState(0);
  let source = sources.get(key) as Source<T> | undefined;
  if (!source) {
    source = new Source<T>(load, () => sources.delete(key));
    sources.set(key, source as Source<unknown>);
  }
  // Update only the current key's cache entry. Entries for earlier keys keep their own load
  // function.
  source.load = load;
  useEffect(() => source.join(() => redraw((n) => n + 1), every), [source, every]);
  return source.state;
}

/** Fetches or polls a read operation: useCall("GET /v1/overview", {}, 5000). */
export function useCall<K extends Operation>(op: K, params: Params<K>, every = 0): Fetched<ApiResponse<K>> {
  return useData(`${op} ${JSON.stringify(params)}`, () => call(op, params, { signal: AbortSignal.timeout(requestTimeout) }), every);
}

/** Operations with server-side pagination, sorting and filtering. */
type Paged = { [K in Operation]: "limit" | "search" | "sort" extends Operations[K]["query"] ? K : never }[Operation];

/**
 * Fetches a paginated operation for <Table remote={p.remote} more={p.more}
 * total={p.resource.data?.total}>. The previous data stays visible until the next page arrives.
 */
export function usePaged<K extends Paged>(op: K, params: Params<K>, every: number, sort = "") {
  const [q, setPaging] = useState({ search: "", sort, limit: 100 });
  const resource = useCall(op, { ...params, ...q } as Params<K>, every);
  const last = useRef(resource);
  if (resource.data !== undefined || resource.error) last.current = resource;
  return {
    resource: last.current,
    remote: { search: q.search, sort: q.sort, onChange: (n: { search?: string; sort?: string }) => setPaging({ ...q, ...n, limit: 100 }) },
    more: () => setPaging({ ...q, limit: q.limit * 2 }),
  };
}

/** Refetches all data. Call it after a mutation. */
export function refreshAll() {
  for (const s of sources.values()) void s.invalidate();
}

/** Returns the current time and re-renders the component every second. */
export function useNow(): number {
  const [now, set] = useState(Date.now());
  useEffect(() => {
    const id = setInterval(() => set(Date.now()), 1000);
    return () => clearInterval(id);
  }, []);
  return now;
}

/** Reports whether polled or failed data is older than both three poll intervals and 5 s. */
export function isStale(resource: Fetched<unknown>, now: number): boolean {
  return resource.at > 0 && (resource.error !== undefined || resource.every > 0) && now - resource.at > Math.max(3 * resource.every, 5000);
}
