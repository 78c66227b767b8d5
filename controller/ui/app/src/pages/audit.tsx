import { useState } from "preact/hooks";
import { call } from "../api/client";
import { useCall, useData } from "../lib/data";
import { bytes, count } from "../lib/format";
import { literal, queryLink, type Row, rowsOf } from "../lib/sql";
import { SegmentedControl } from "../query/result";
import { act, Dialog, openDialog } from "../ui/dialog";
import { Age, ErrorAlert, FetchError } from "../ui/error";
import { Card, Empty, Facts, Figure, Grid, Loading, State, type Tone } from "../ui/page";
import { Table } from "../ui/table";

const maxEntries = 500;

const views: [string, string][] = [["all", "All"], ["changes", "Changes"], ["denied", "Denied"], ["login", "Logins"], ["query", "Queries"]];
const conditions: Record<string, string> = {
  all: "kind <> 'audit_log'",
  changes: "kind IN ('privileges', 'ddl', 'admin', 'erasure')",
  denied: "outcome = 'denied'",
  login: "kind = 'login'",
  query: "kind IN ('query', 'write')",
};
const times: [string, string][] = [["1 hour", "Hour"], ["1 day", "Day"], ["30 days", "Month"]];
const tones: Record<string, Tone> = { ok: "good", begun: "plain", abandoned: "warn", failed: "warn" };

/** system.audit already returns the newest rows first. An ORDER BY would force a full scan. */
function entriesSql(view: string, within: string): string {
  return `SELECT seq, to_char(at, 'YYYY-MM-DD HH24:MI:SS') AS time, user_name, kind, action, outcome, statement, detail, rows, line FROM system.audit
WHERE at > now() - interval ${literal(within)} AND ${conditions[view]} LIMIT ${maxEntries}`;
}

/** The audit log view. */
export function AuditLog() {
  const resource = useCall("GET /v1/audit", {}, 5000);
  const s = resource.data;
  return (
    <>
      <div class="table-tools result-tools">
        <div class="actions">
          <Age resource={resource} />
          {s && <button type="button" onClick={() => configure(s.events.join(", "), s.mode)}>Configure…</button>}
        </div>
      </div>
      <FetchError resource={resource} />
      {!s && !resource.error && <Loading />}
      {s && (
        <>
          <ErrorAlert error={s.error} what="The audit log could not be archived to the deep store." />
          <Grid small>
            <Figure id="recorded" name="Mode" value={s.events.length > 0 ? s.mode : "off"} note={s.events.join(", ")} />
            <Figure name="Entries" value={count(s.first > 0 ? s.last - s.first + 1 : 0)} note={s.last > 0 && `latest hash: ${s.hash.slice(0, 12)}…`} />
            <Figure name="Size" value={bytes(s.inlineBytes + s.storedBytes)} note={`retention: ${Math.round(s.retentionDays)} days, up to ${bytes(s.maxBytes)}`} />
          </Grid>
          {s.last > 0 ? <Entries /> : <Empty icon="search" title="No audit entries">The audit log can record logins, denied requests, changes and queries. Choose Configure to select the events.</Empty>}
          {s.receivers.length > 0 && (
            <Card title="Receivers">
              <Table label="receivers" rows={s.receivers} rowKey={(r) => r.name} empty={<Empty title="No receivers" />}
                columns={[
                  { id: "name", head: "Name", value: (r) => r.name },
                  { id: "address", head: "Address", value: (r) => r.address },
                  { id: "behind", head: "Lag (entries)", right: true, value: (r) => s.last - r.sent },
                  { id: "state", head: "State", value: (r) => r.error ?? "", cell: (r) => r.error ?? <State value="ok" /> },
                ]} />
            </Card>
          )}
        </>
      )}
    </>
  );
}

/** Reads of the audit log are themselves audited, so entries are fetched on demand instead of polled. */
function Entries() {
  const [view, setView] = useState("all");
  const [within, setWithin] = useState("1 day");
  const [refreshCount, setRefreshCount] = useState(0);
  const sql = entriesSql(view, within);
  const resource = useData(`${refreshCount} ${sql}`, () => rowsOf(sql, "dialect=postgres"));
  const text = (name: string) => (r: Row) => String(r[name] ?? "");
  const what = (r: Row) => String(r["statement"] ?? r["detail"] ?? "");
  const actions = (
    <>
      <SegmentedControl label="Event type" options={views} value={view} change={setView} />
      <SegmentedControl label="Time range" options={times} value={within} change={setWithin} />
      <button type="button" onClick={() => setRefreshCount(refreshCount + 1)}>Refresh</button>
      <a href={queryLink(sql)}>View SQL</a>
    </>
  );
  return (
    <Card title="Entries" hint={`Latest ${maxEntries} entries in system.audit`} resource={resource} actions={actions}>
      {!resource.data && !resource.error && <Loading />}
      {resource.data && (
        <Table label="entries" rows={resource.data} rowKey={text("seq")} sort="-seq" empty={<Empty title="No matching entries in this time range" />}
          columns={[
            { id: "seq", head: "Entry", right: true, value: (r) => Number(r["seq"]), cell: (r) => <button type="button" class="small" onClick={() => show(r)}>{text("seq")(r)}</button> },
            { id: "time", head: "Time (UTC)", value: text("time") },
            { id: "user", head: "User", value: text("user_name"), facet: true },
            { id: "action", head: "Action", value: text("action"), facet: true },
            { id: "outcome", head: "Outcome", value: text("outcome"), facet: true, cell: (r) => <State value={text("outcome")(r)} tone={tones[text("outcome")(r)] ?? "bad"} /> },
            { id: "rows", head: "Rows", right: true, value: (r) => Number(r["rows"] ?? -1), cell: text("rows") },
            { id: "what", head: "Statement", value: what, cell: (r) => <span class="mono" title={what(r)}>{what(r).slice(0, 120)}</span> },
          ]} />
      )}
    </Card>
  );
}

function show(r: Row) {
  const entry = JSON.parse(String(r["line"])) as Row;
  const repeat = `REPEAT AUDIT ${Number(r["seq"])}`;
  openDialog((close) => (
    <Dialog title={`Entry ${String(r["seq"])}`} close={close} wide>
      <Facts items={Object.entries(entry).map(([name, v]) => [name, <code key={name}>{typeof v === "object" ? JSON.stringify(v) : String(v)}</code>])} />
      {entry["context"] !== undefined && entry["snapshot"] !== undefined && <p><a href={queryLink(repeat)} onClick={close}>Reproduce this result</a></p>}
    </Dialog>
  ));
}

function configure(events: string, mode: string) {
  act({
    title: "Configure audit log",
    text: "Denied requests are always recorded while the audit log is enabled.",
    fields: [
      { name: "events", label: "Events", initial: events || "changes", required: true, hint: "none, all, changes, or a comma-separated list of login, rights, ddl, admin, erasure, write and query" },
      { name: "mode", label: "Mode", kind: "select", initial: mode, options: [["strict", "Strict: respond only after the entry is durable"], ["buffered", "Buffered: logins, writes and queries do not wait for the entry"]] },
    ],
    verb: "Save",
    run: async (v) => (await call("POST /cluster/configs", {}, { body: { "alluvium.audit.events": v["events"], "alluvium.audit.mode": v["mode"] } })).status,
  });
}
