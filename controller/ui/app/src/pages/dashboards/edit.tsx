import { useEffect, useState } from "preact/hooks";
import { call } from "../../api/client";
import { query, type Rows, userQueryOptions } from "../../api/rows";
import type { Dashboard, Filter, DashboardResponse, Panel } from "../../api/schema";
import { substituteFilters } from "../../lib/catalog";
import { refreshAll } from "../../lib/data";
import { count } from "../../lib/format";
import { viewsOf } from "../../lib/graph";
import { navigate, url } from "../../lib/router";
import { presets, rangeLabel, timeParameters } from "../../lib/timerange";
import { Visualization, Notices } from "../../query/result";
import { widthOf } from "../../query/dashboard";
import { SqlError } from "../../query/sqlerror";
import { SqlEditor } from "../../query/sqleditor";
import { ErrorAlert } from "../../ui/error";
import { type Field, Fields, type Values } from "../../ui/form";
import { Icon } from "../../ui/icon";
import { Card, Loading, Note, Page } from "../../ui/page";

type Options = [string, string][];

const views: Options = [["", "Auto"], ["table", "Table"], ["number", "Number"], ["line", "Line"], ["area", "Area"], ["bar", "Bar"], ["scatter", "Scatter"], ["pie", "Pie"]];
const widths: Options = [["3", "Quarter"], ["4", "Third"], ["6", "Half"], ["8", "Two thirds"], ["12", "Full"]];
const heights: Options = [["0", "Default"], ["150", "Small"], ["320", "Large"], ["480", "Extra large"]];
const refreshes: Options = [["0", "Manual"], ["5", "Every 5 s"], ["30", "Every 30 s"], ["300", "Every 5 min"]];

/** Adds the current value to the options, because the API accepts values that the form does not offer. */
function withOption(options: Options, value: string, label: string): Options {
  return options.some(([v]) => v === value) ? options : [...options, [value, label]];
}

function pageFields(d: Dashboard): Field[] {
  const ranges: Options = [["", "None"], ...presets.map((r): [string, string] => [r, rangeLabel(r)])];
  return [
    { name: "title", label: "Title" },
    { name: "refresh", label: "Refresh", kind: "select", options: withOption(refreshes, String(d.refreshSeconds ?? 0), `Every ${d.refreshSeconds} s`) },
    { name: "timeRange", label: "Default time range", kind: "select", options: withOption(ranges, d.timeRange ?? "", rangeLabel(d.timeRange ?? "")), hint: "Adds a time range picker. Use {from}, {to} and {interval} in queries." },
    { name: "embedRoles", label: "Roles that can embed", hint: "Comma-separated. Tokens signed with their keys can open the dashboard." },
  ];
}

const filterFields: Field[] = [
  { name: "name", label: "Name", hint: "Use it in queries as {name}." },
  { name: "label", label: "Label" },
  { name: "value", label: "Default value", hint: "An empty value is NULL in queries." },
  { name: "options", label: "Options", hint: "Comma-separated. Leave empty for a text box." },
];

function panelFields(panel: Panel): Field[] {
  const hasAxes = (v: Values) => !["table", "number"].includes(v["view"]!);
  const hasSeries = (v: Values) => hasAxes(v) && v["view"] !== "pie";
  return [
    { name: "title", label: "Title" },
    { name: "view", label: "Visualization", kind: "select", options: views },
    { name: "width", label: "Width", kind: "select", options: withOption(widths, String(widthOf(panel)), `${panel.width} of 12 columns`) },
    { name: "height", label: "Height", kind: "select", options: withOption(heights, String(panel.height ?? 0), `${panel.height} px`), when: (v) => v["view"] !== "number" },
    { name: "unit", label: "Unit", placeholder: "%, $, bytes, ms, …", when: (v) => v["view"] !== "table" },
    { name: "x", label: "X axis column", placeholder: "Auto", when: hasAxes },
    { name: "y", label: "Value columns", placeholder: "Auto, or comma-separated", when: (v) => v["view"] !== "table" },
    { name: "series", label: "Series column", placeholder: "Auto", when: hasSeries },
    { name: "stacked", label: "Stack series", kind: "switch", when: (v) => hasSeries(v) && v["view"] !== "scatter" },
  ];
}

function listOf(text: string): string[] {
  return text.split(",").map((item) => item.trim()).filter(Boolean);
}

/** Returns the list with item i replaced, or removed if `to` is null. */
function replaceItem<T>(list: T[], i: number, to: T | null): T[] {
  return list.flatMap((x, k) => (k !== i ? [x] : to === null ? [] : [to]));
}

function moveItem<T>(list: T[], i: number, by: number): T[] {
  const out = [...list];
  out.splice(i + by, 0, ...out.splice(i, 1));
  return out;
}

/** The dashboard editor. Edits are preserved until the server accepts them. */
export function EditDashboard(p: { dashboard: DashboardResponse }) {
  const [d, change] = useState<Dashboard>(() => {
    const { title, refreshSeconds = 0, timeRange = "", filters, panels } = p.dashboard;
    return { title, refreshSeconds, timeRange, filters, panels };
  });
  const [roles, setRoles] = useState(p.dashboard.embedRoles?.join(", ") ?? "");
  const [error, setError] = useState<Error>();
  const [busy, setBusy] = useState(false);
  const back = url("dashboards", p.dashboard.name);
  const save = async () => {
    setBusy(true);
    setError(undefined);
    try {
      const embedRoles = roles.split(",").map((role) => role.trim()).filter(Boolean);
      await call("PUT /v1/dashboards/{dashboard}", { dashboard: p.dashboard.name, version: p.dashboard.version }, { body: { ...d, embedRoles } });
      refreshAll();
      navigate(back);
    } catch (e) {
      setError(e as Error);
    } finally {
      setBusy(false);
    }
  };
  return (
    <Page title={`Edit ${p.dashboard.title || p.dashboard.name}`} docs="querying/dashboards" breadcrumb={{ text: p.dashboard.title || p.dashboard.name, href: back }}
      actions={
        <>
          <a class="button" href={back}>Cancel</a>
          <button type="button" class="primary" disabled={busy} onClick={() => void save()}>{busy ? "Saving…" : "Save"}</button>
        </>
      }>
      <ErrorAlert error={error} what="Could not save the dashboard." />
      <Card>
        <div class="inline-fields">
          <Fields fields={pageFields(d)} values={{ title: d.title, timeRange: d.timeRange ?? "", refresh: String(d.refreshSeconds ?? 0), embedRoles: roles }}
            change={(v) => {
              setRoles(v["embedRoles"]!);
              change({ ...d, title: v["title"]!, timeRange: v["timeRange"]!, refreshSeconds: Number(v["refresh"]) });
            }} />
        </div>
      </Card>
      <Card title="Filters" actions={<button type="button" onClick={() => change({ ...d, filters: [...d.filters, { name: `filter${d.filters.length + 1}` }] })}>Add filter</button>}>
        {d.filters.length === 0 && <p class="muted">Filters appear above the panels. To use one in a query, write: <code>WHERE {"{region}"} IS NULL OR region = {"{region}"}</code></p>}
        {d.filters.map((f, i) => (
          <FilterRow key={i} filter={f} change={(to) => change({ ...d, filters: replaceItem(d.filters, i, to) })} />
        ))}
      </Card>
      {d.panels.map((panel, i) => (
        <PanelRow key={i} dashboard={d} panel={panel} at={i} last={i === d.panels.length - 1} change={(to) => change({ ...d, panels: replaceItem(d.panels, i, to) })} move={(by) => change({ ...d, panels: moveItem(d.panels, i, by) })} />
      ))}
      <button type="button" onClick={() => change({ ...d, panels: [...d.panels, { title: "", sql: "" }] })}>
        <Icon name="plus" /> Add panel
      </button>
    </Page>
  );
}

function FilterRow(p: { filter: Filter; change: (to: Filter | null) => void }) {
  const { name, label = "", value = "", options = [] } = p.filter;
  const [typed, setTyped] = useState(options.join(", ")); // preserves a trailing comma while typing
  return (
    <div class="inline-fields">
      <Fields fields={filterFields} values={{ name, label, value, options: typed }}
        change={(v) => {
          setTyped(v["options"]!);
          p.change({ name: v["name"]!.trim(), label: v["label"]!, value: v["value"]!, options: listOf(v["options"]!) });
        }} />
      <button type="button" class="plain" aria-label={`Remove filter ${name}`} onClick={() => p.change(null)}>
        <Icon name="close" />
      </button>
    </div>
  );
}

const previewRows = 5000;

/** Previews a panel with the default filter values. */
function PanelPreview(p: { panel: Panel; dashboard: Dashboard; runCount: number }) {
  const [state, set] = useState<{ rows?: Rows; error?: Error }>({});
  useEffect(() => {
    if (p.runCount === 0) return;
    const abort = new AbortController();
    set({});
    const sql = substituteFilters(p.panel.sql, { ...timeParameters(p.dashboard.timeRange), ...Object.fromEntries(p.dashboard.filters.map((f) => [f.name, f.value ?? ""])) });
    query("/sql", { body: { sql, queryOptions: userQueryOptions }, maxRows: previewRows, readOnly: true, signal: abort.signal }).then(
      (rows) => abort.signal.aborted || set({ rows }),
      (error: Error) => abort.signal.aborted || set({ error }),
    );
    return () => abort.abort();
  }, [p.runCount]);
  if (p.runCount === 0) return null;
  if (state.error) return <SqlError error={state.error} />;
  if (!state.rows) return <Loading />;
  return (
    <div class="panel-preview">
      <Visualization result={state.rows} view={p.panel.view || viewsOf(state.rows)[0]!} label={p.panel.title} options={p.panel} />
      <Notices result={state.rows} />
      {state.rows.end?.moreRows && <Note text={`The preview shows only the first ${count(previewRows)} rows.`} />}
    </div>
  );
}

function PanelRow(p: { dashboard: Dashboard; panel: Panel; at: number; last: boolean; change: (to: Panel | null) => void; move: (by: number) => void }) {
  const { panel } = p;
  const [runCount, setRunCount] = useState(0);
  const [typedY, setTypedY] = useState(""); // preserves a trailing comma while typing
  const rerun = () => setRunCount(runCount + 1);
  return (
    <Card title={`Panel ${p.at + 1}`}
      actions={
        <>
          <button type="button" title="Ctrl+Enter" disabled={!panel.sql.trim()} onClick={rerun}>Preview</button>
          <button type="button" class="plain" aria-label="Move up" disabled={p.at === 0} onClick={() => p.move(-1)}><Icon name="up" /></button>
          <button type="button" class="plain" aria-label="Move down" disabled={p.last} onClick={() => p.move(1)}><Icon name="down" /></button>
          <button type="button" class="plain" aria-label={`Remove panel ${p.at + 1}`} onClick={() => p.change(null)}><Icon name="close" /></button>
        </>
      }>
      <div class="inline-fields">
        <Fields fields={panelFields(panel)}
          values={{
            title: panel.title, view: panel.view ?? "", width: String(widthOf(panel)), height: String(panel.height ?? 0), unit: panel.unit ?? "",
            x: panel.x ?? "", y: panel.y?.join(",") === listOf(typedY).join(",") ? typedY : (panel.y ?? []).join(", "), series: panel.series ?? "", stacked: panel.stacked ? "true" : "",
          }}
          change={(v) => {
            setTypedY(v["y"]!);
            p.change({
              sql: panel.sql, title: v["title"]!, view: v["view"] as NonNullable<Panel["view"]>, width: Number(v["width"]), height: Number(v["height"]), unit: v["unit"]!,
              x: v["x"]!, y: listOf(v["y"]!), series: v["series"]!, stacked: v["stacked"] === "true" && v["view"] !== "scatter",
            });
          }} />
      </div>
      <SqlEditor small label={`SQL of panel ${p.at + 1}`} value={panel.sql} change={(sql) => p.change({ ...panel, sql })} run={rerun} />
      <PanelPreview panel={panel} dashboard={p.dashboard} runCount={runCount} />
    </Card>
  );
}
