// The dashboard view: filters, and panels that refresh together.
import { useEffect, useRef, useState } from "preact/hooks";
import type { Filter, Panel, Selection } from "../api/schema";
import { query, type Rows } from "../api/rows";
import { substituteFilters } from "../lib/catalog";
import { useNow } from "../lib/data";
import { age, count, duration } from "../lib/format";
import { type View, viewsOf } from "../lib/graph";
import { setQuery, useLocation } from "../lib/router";
import { queryLink } from "../lib/sql";
import { timeParameters } from "../lib/timerange";
import { Icon } from "../ui/icon";
import { Loading, Note } from "../ui/page";
import { Visualization, Notices } from "./result";
import { SqlError } from "./sqlerror";
import { TimePicker, TimeZonePicker } from "./timepicker";

export interface DashboardSpec {
  title: string;
  refreshSeconds?: number;
  timeRange?: string;
  filters: Filter[];
  panels: (Omit<Panel, "view" | "sql"> & { view?: string; sql?: string })[];
}

/** The row limit of a panel. */
const maxRows = 20_000;

/** Prefix of the URL parameters that hold filter values, so that links reproduce the view. */
const prefix = "f.";

export function filterValues(at: URLSearchParams, filters: Filter[]): Record<string, string> {
  return Object.fromEntries(filters.flatMap((f) => (at.has(prefix + f.name) ? [[f.name, at.get(prefix + f.name)!]] : [])));
}

export function DashboardView(p: { dashboard: DashboardSpec; path: (panel: number) => string }) {
  const { query: at } = useLocation();
  const chosen = filterValues(at, p.dashboard.filters);
  const range = p.dashboard.timeRange && (at.get("range") ?? p.dashboard.timeRange);
  const [refresh, setRefresh] = useState({ n: 0, at: Date.now() });
  const next = () => setRefresh((t) => ({ n: t.n + 1, at: Date.now() }));
  const every = (p.dashboard.refreshSeconds ?? 0) * 1000;
  useEffect(() => {
    if (every === 0) return;
    const id = setInterval(() => document.hidden || next(), every);
    return () => clearInterval(id);
  }, [every]);
  return (
    <>
      <div class="table-tools board-tools">
        {range && <TimePicker range={range} change={(r) => setQuery("range", r)} />}
        {p.dashboard.filters.map((f) => (
          <FilterInput key={f.name} filter={f} value={chosen[f.name] ?? f.value ?? ""} change={(v) => setQuery(prefix + f.name, v)} />
        ))}
        <div class="actions">
          <TimeZonePicker />
          <RefreshButton at={refresh.at} every={every} next={next} />
        </div>
      </div>
      <div class="board">
        {p.dashboard.panels.map((panel, i) => (
          <PanelCard key={`${i} ${panel.title}`} panel={panel} path={p.path(i)} selection={{ filters: chosen, ...(range ? { timeRange: range } : {}) }}
            values={{ ...timeParameters(range), ...Object.fromEntries(p.dashboard.filters.map((f) => [f.name, f.value ?? ""])), ...chosen }} turn={refresh.n} />
        ))}
      </div>
    </>
  );
}

function RefreshButton(p: { at: number; every: number; next: () => void }) {
  const ageMillis = Math.max(0, useNow() - p.at);
  return (
    <button type="button" class="age" title={p.every ? `Refreshes every ${duration(p.every)}` : "Refresh"} onClick={p.next}>
      <Icon name="refresh" /> {age(ageMillis)}
    </button>
  );
}

function FilterInput(p: { filter: Filter; value: string; change: (v: string) => void }) {
  const { filter: f } = p;
  const [text, setText] = useState(p.value);
  const label = f.label || f.name;
  useEffect(() => setText(p.value), [p.value]);
  if (f.options?.length) {
    return (
      <label>
        {label}{" "}
        <select value={p.value} onChange={(e) => p.change(e.currentTarget.value)}>
          {!f.value && <option value="">All</option>}
          {[...new Set([...(f.value ? [f.value] : []), ...f.options])].map((o) => <option key={o} value={o}>{o}</option>)}
        </select>
      </label>
    );
  }
  return (
    <form
      onSubmit={(e) => {
        e.preventDefault();
        p.change(text);
      }}
    >
      <label>
        {label} <input type="text" value={text} onInput={(e) => setText(e.currentTarget.value)} onBlur={() => text !== p.value && p.change(text)} />
      </label>
    </form>
  );
}

/**
 * A panel. During a refresh it shows the previous result with a highlighted border. An error clears
 * the result.
 */
function PanelCard(p: { panel: DashboardSpec["panels"][number]; path: string; selection: Selection; values: Record<string, string>; turn: number }) {
  const [state, setState] = useState<{ rows?: Rows; error?: Error; busy: boolean }>({ busy: true });
  const running = useRef<AbortController>(undefined);
  const load = () => {
    // A refresh must not restart a running query. Otherwise a query that takes longer than the
    // refresh interval would never finish.
    if (running.current) return;
    const abort = (running.current = new AbortController());
    const finish = (outcome: { rows: Rows } | { error: Error }) => {
      if (abort.signal.aborted) return;
      running.current = undefined;
      setState({ ...outcome, busy: false });
    };
    setState((s) => ({ ...s, busy: true }));
    query(p.path, { body: p.selection, maxRows, signal: abort.signal }).then((rows) => finish({ rows }), (error: Error) => finish({ error }));
  };
  useEffect(() => {
    setState({ busy: true });
    load();
    return () => {
      running.current?.abort();
      running.current = undefined;
    };
  }, [p.path, JSON.stringify(p.selection)]);
  useEffect(load, [p.turn]);
  const { rows, error, busy } = state;
  const { panel } = p;
  return (
    <section class="card" style={{ gridColumn: `span ${widthOf(panel)}` }} aria-busy={busy} data-panel={panel.title}>
      <header>
        <h2>{panel.title}</h2>
        {panel.sql && (
          <div class="actions">
            <a class="open-query" href={queryLink(substituteFilters(panel.sql, p.values))} title="Open in the query editor">SQL</a>
          </div>
        )}
      </header>
      {error ? <SqlError error={error} /> : rows ? <Visualization result={rows} view={(panel.view as View) || viewsOf(rows)[0]!} label={panel.title} options={panel} /> : <Loading />}
      {rows && <Notices result={rows} />}
      {rows?.end?.moreRows && <Note text={`Showing only the first ${count(maxRows)} rows.`} />}
    </section>
  );
}

/** Returns how many of the grid's 12 columns a panel spans. */
export function widthOf(panel: Pick<Panel, "width" | "wide">): number {
  return panel.width || (panel.wide ? 12 : 6);
}
