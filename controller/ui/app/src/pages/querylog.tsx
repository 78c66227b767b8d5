import { useState } from "preact/hooks";
import { call } from "../api/client";
import { refreshAll, useCall, useData } from "../lib/data";
import { count, duration } from "../lib/format";
import { literal, queryLink, type Row, rowsOf } from "../lib/sql";
import { SegmentedControl } from "../query/result";
import { act } from "../ui/dialog";
import { Card, Empty, Loading, Note, Page, State } from "../ui/page";
import { type Column, Table } from "../ui/table";

const setting = "alluvium.query.log";
const maxRows = 200;
const groups: [string, string][] = [["query", "Statement"], ["endpoint", "Endpoint"], ["tenant", "Tenant"], ["user_name", "User"]];
const filters: [string, string][] = [["true", "All"], ["sqlstate IS NOT NULL", "Failed"], ["duration_ms >= 1000", "Slow"]];
const times: [string, string][] = [["1 hour", "Hour"], ["1 day", "Day"], ["7 days", "Week"]];

export default function QueryLogPage() {
  // Not every user may read the settings, so the state of the log can be unknown.
  const settings = useCall("GET /cluster/configs", {}).data;
  const enabled = settings?.[setting] === "on";
  const [within, setWithin] = useState("1 hour");
  const from = `FROM system.query_log WHERE started_at > now() - interval ${literal(within)}`;
  const actions = (
    <>
      <SegmentedControl label="Time range" options={times} value={within} change={setWithin} />
      <button type="button" onClick={refreshAll}>Refresh</button>
      {settings && <button type="button" class={enabled ? "" : "primary"} onClick={() => setEnabled(!enabled)}>{enabled ? "Disable…" : "Enable…"}</button>}
    </>
  );
  return (
    <Page title="Query log" docs="operations/query-log" actions={actions}>
      {settings && !enabled && <Note text="The query log is disabled, so statements are not recorded." />}
      <Totals from={from} />
      <Entries from={from} />
    </Page>
  );
}

const text = (name: string) => (r: Row) => String(r[name] ?? "");
const code = (id: string, head: string): Column<Row> => ({ id, head, value: text(id), cell: (r) => <span class="mono" title={text(id)(r)}>{text(id)(r)}</span> });
const figure = (id: string, head: string, format: (n: number) => string): Column<Row> => ({ id, head, right: true, value: (r) => Number(r[id]), cell: (r) => format(Number(r[id])) });

function Totals(p: { from: string }) {
  const [group, setGroup] = useState("query");
  const sql = `SELECT ${group}, count(*) AS calls, count(sqlstate) AS errors, sum(duration_ms) AS total_ms, avg(duration_ms) AS mean_ms, max(duration_ms) AS max_ms, sum(cpu_ms) AS cpu_ms
${p.from} AND ${group} IS NOT NULL GROUP BY 1 ORDER BY total_ms DESC LIMIT ${maxRows}`;
  return (
    <LogCard title="Totals" sql={sql} sort="-total_ms" choice={{ label: "Group by", options: groups, value: group, change: setGroup }}
      columns={[
        code(group, new Map(groups).get(group)!),
        figure("calls", "Calls", count), figure("errors", "Errors", count), figure("total_ms", "Total time", duration),
        figure("mean_ms", "Mean", duration), figure("max_ms", "Longest", duration), figure("cpu_ms", "Server CPU", duration),
      ]} />
  );
}

function Entries(p: { from: string }) {
  const [filter, setFilter] = useState("true");
  const sql = `SELECT to_char(started_at AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.MS') AS time, user_name, sqlstate, cached, duration_ms, rows, query
${p.from} AND ${filter} ORDER BY started_at DESC LIMIT ${maxRows}`;
  const outcome = (r: Row) => String(r["sqlstate"] ?? (r["cached"] ? "cached" : "ok"));
  return (
    <LogCard title="Latest entries" sql={sql} sort="-time" choice={{ label: "Show", options: filters, value: filter, change: setFilter }}
      columns={[
        { id: "time", head: "Time (UTC)", value: text("time") },
        { id: "user", head: "User", value: text("user_name"), facet: true },
        { id: "outcome", head: "Outcome", value: outcome, cell: (r) => <State value={outcome(r)} tone={r["sqlstate"] ? "bad" : "good"} /> },
        figure("duration_ms", "Duration", duration), figure("rows", "Rows", count), code("query", "Statement"),
      ]} />
  );
}

/** Shows the result of a query on the log. That query is logged too, so it is not polled. */
function LogCard(p: { title: string; sql: string; sort: string; choice: Parameters<typeof SegmentedControl<string>>[0]; columns: Column<Row>[] }) {
  const resource = useData(p.sql, async () => {
    const [table] = await rowsOf("SELECT to_regclass('system.query_log') IS NOT NULL AS found", "dialect=postgres");
    return table?.["found"] ? rowsOf(p.sql, "dialect=postgres") : [];
  });
  return (
    <Card title={p.title} resource={resource} actions={<><SegmentedControl {...p.choice} /><a href={queryLink(p.sql)}>View SQL</a></>}>
      {!resource.data && !resource.error && <Loading />}
      {resource.data && (
        <Table label={p.title.toLowerCase()} rows={resource.data} rowKey={(_, i) => String(i)} sort={p.sort} columns={p.columns}
          empty={<Empty title="No matching entries">While the log is enabled, statements appear after a few seconds.</Empty>} />
      )}
    </Card>
  );
}

function setEnabled(on: boolean) {
  const verb = on ? "Enable" : "Disable";
  act({
    title: `${verb} the query log`,
    text: on ? "Brokers record each statement, without its constants, in the table system.query_log." : "Existing entries remain until they expire.",
    verb,
    run: async () => (await call("POST /cluster/configs", {}, { body: { [setting]: on ? "on" : "off" } })).status,
  });
}
