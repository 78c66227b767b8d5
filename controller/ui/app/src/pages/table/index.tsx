import type { ComponentType } from "preact";
import type { PageProps } from "../../app/routes";
import { useCall } from "../../lib/data";
import { bytes, count, duration, number, tableType } from "../../lib/format";
import { url } from "../../lib/router";
import { queryLink, tableIdentifier } from "../../lib/sql";
import { ErrorAlert } from "../../ui/error";
import { Figure, Grid, Loading, Page, Tabs } from "../../ui/page";
import { Events } from "../events";
import { chart } from "./chart";
import { Columns } from "./columns";
import { Config } from "./config";
import { Consumption } from "./consumption";
import { FindRow } from "./find";
import { Mismatches } from "./mismatches";
import { Rejected } from "./rejected";
import { Segments } from "./segments";
import { RefreshStatus, ViewDefinition } from "./viewdefinition";

interface Tab {
  text: string;
  docs: string;
  view: ComponentType<{ name: string }>;
  /** Whether the tab applies only to stream ingestion. */
  stream?: boolean;
}

const tabs: Record<string, Tab> = {
  consumption: { text: "Ingestion", docs: "ingestion/backfill-and-replay", view: Consumption, stream: true },
  segments: { text: "Segments", docs: "concepts/tables-and-segments", view: Segments },
  columns: { text: "Columns & indexes", docs: "operations/schema-changes", view: Columns },
  config: { text: "Settings", docs: "reference/table-options", view: Config },
  rejected: { text: "Rejected records", docs: "ingestion/rejected-records", view: Rejected, stream: true },
  find: { text: "Where is my row?", docs: "operations/troubleshooting", view: FindRow },
  events: { text: "Events", docs: "operations/monitoring", view: (p) => <Events table={p.name} limit={200} /> },
};

export default function TablePage(p: PageProps) {
  const name = p.at["table"]!;
  const resource = useCall("GET /v1/tables", { name }, 3000);
  const physicalTables = resource.data?.tables ?? [];
  const streams = physicalTables.some((t) => t.type === "REALTIME");
  const materialized = physicalTables.some((t) => t.kind === "materialized view");
  // The other tabs would edit or search the view's storage, which follows from its query.
  const shown = Object.entries(tabs).filter(([id, t]) => (materialized ? ["segments", "events"].includes(id) : streams || !t.stream));
  const tab = p.at["tab"] ?? shown[0]![0];
  const View = tabs[tab]?.view;
  if (resource.data && physicalTables.length === 0) {
    return (
      <Page title={name} breadcrumb={{ text: "Tables", href: url("tables") }}>
        <ErrorAlert error={`Table “${name}” does not exist.`} />
      </Page>
    );
  }
  const sum = (f: (t: (typeof physicalTables)[number]) => number) => physicalTables.reduce((a, t) => a + f(t), 0);
  // SQL writes also create consuming segments, but only a stream has a lag.
  const stream = physicalTables.find((t) => t.consuming > 0 && t.type === "REALTIME");
  const live = stream ?? physicalTables.find((t) => t.consuming > 0);
  // Plain views and live materialized views have no segments or settings of their own.
  const storesRows = physicalTables.some((t) => t.type);
  const problem = physicalTables.map((t) => t.problem).find(Boolean);
  return (
    <Page title={name} breadcrumb={{ text: "Tables", href: url("tables") }} docs={tabs[tab]?.docs} resource={resource} note={physicalTables.map((t) => <span key={t.type} class="state plain" title="Table type">{tableType(t)}</span>)}
      actions={
        <>
          <a class="button" href={queryLink(`SELECT * FROM ${tableIdentifier(name)} LIMIT 100`)}>Query</a>
          {storesRows && <button type="button" onClick={() => void chart(name)}>Chart…</button>}
        </>
      }>
      <ErrorAlert error={problem} mild={/\b(paused|disabled)\b/.test(problem ?? "")} />
      {!resource.data && !resource.error && <Loading />}
      {physicalTables.some((t) => t.kind?.endsWith("view")) && <ViewDefinition name={name} />}
      {materialized && <RefreshStatus name={name} />}
      {storesRows && (
        <>
          <Grid small>
            <Figure name={materialized ? "Stored rows" : "Rows"} id="rows" value={`${sum((t) => t.uncounted) ? "≥ " : ""}${count(sum((t) => t.rows))}`} note={live ? `${number(live.rowsPerSecond)} rows/s` : undefined} />
            <Figure name="Size" value={bytes(sum((t) => t.bytes))} />
            <Figure name="Segments" value={count(sum((t) => t.segments))} note={live ? `${live.consuming} consuming` : undefined} />
            {stream && <Figure name="Freshness lag" value={duration(stream.freshnessMillis)} note="max across partitions" />}
            {physicalTables.length > 1 && <Boundary name={name} />}
            {stream && <Figure name="Consumer lag" value={duration(stream.lagMillis)} note="max across partitions" />}
          </Grid>
          {streams && <Mismatches name={name} />}
          <Tabs label={name} at={tab} tabs={shown.map(([id, t]) => ({ id, text: t.text, href: url("tables", name, id) }))} />
          {View ? <View key={name} name={name} /> : <ErrorAlert error={`Page “${tab}” not found.`} />}
        </>
      )}
    </Page>
  );
}

/** Shows the time boundary of a hybrid table. */
function Boundary(p: { name: string }) {
  const b = useCall("GET /tables/{table}/timeBoundary", { table: p.name }, 10000).data;
  if (!b?.timeValue) return null;
  return <Figure name="Time boundary" value={b.timeValue} note={`OFFLINE serves rows up to this time${b.fixed ? " (set manually)" : ""}`} />;
}
