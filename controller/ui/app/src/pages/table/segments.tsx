import { useState } from "preact/hooks";
import { call } from "../../api/client";
import type { SegmentInfo } from "../../api/schema";
import { usePaged } from "../../lib/data";
import { bytes, count, millis, timeOf } from "../../lib/format";
import { act, Dialog, openDialog } from "../../ui/dialog";
import { Card, Empty, Facts, Loading, State } from "../../ui/page";
import { Table } from "../../ui/table";

export function Segments(p: { name: string }) {
  const [faulty, setFaulty] = useState(false);
  const { resource, remote, more } = usePaged("GET /v1/tables/{table}/segments", { table: p.name, faulty: faulty || undefined }, 3000, "-created");
  const tools = (
    <>
      <label class="with-icon">
        <input type="checkbox" checked={faulty} onChange={(e) => setFaulty(e.currentTarget.checked)} /> Errors only
      </label>
      <button type="button" onClick={() => reset(p.name)}>Recheck…</button>
    </>
  );
  return (
    <Card title="Segments" hint="Status in the cluster metadata, and the state of each replica" resource={resource} actions={tools}>
      {!resource.data && !resource.error && <Loading />}
      {resource.data && (
        <Table
          label="segments"
          rows={resource.data.segments}
          rowKey={(r) => r.name}
          remote={remote}
          total={resource.data.total}
          more={more}
          empty={faulty ? <Empty icon="good" title="No segments have errors" /> : <Empty title="No segments yet">Segments are created when the table receives rows.</Empty>}
          columns={[
            { id: "name", head: "Segment", value: (r) => r.name, cell: (r) => <button type="button" class="link" onClick={() => show(r)}>{r.name}</button> },
            { id: "status", head: "Status", unsorted: true, value: (r) => r.status, cell: (r) => <State value={r.status} /> },
            { id: "observed", head: "Replicas", unsorted: true, value: (r) => r.replicas.length, cell: (r) => r.replicas.map((x) => <State key={x.instance} value={x.state} title={`${x.instance} ${x.error ?? ""}`} />) },
            { id: "rows", head: "Stored rows", hint: "Includes deleted and superseded rows", right: true, value: (r) => r.rows, cell: (r) => (r.counted ? count(r.rows) : "unknown") },
            { id: "bytes", head: "Size", right: true, value: (r) => r.bytes, cell: (r) => (r.bytes ? bytes(r.bytes) : "") },
            { id: "time", head: "Min time (UTC)", value: (r) => r.minTime, cell: (r) => timeOf(r.minTime) },
            { id: "max", head: "Max time (UTC)", unsorted: true, value: (r) => r.maxTime, cell: (r) => timeOf(r.maxTime) },
            { id: "created", head: "Created", value: (r) => r.createdMillis, cell: (r) => millis(r.createdMillis) },
          ]}
        />
      )}
    </Card>
  );
}

function show(s: SegmentInfo) {
  openDialog((close) => (
    <Dialog title={s.name} close={close} wide>
      <Facts
        items={[
          ["Status", <State value={s.status} />],
          ["Partition", s.partition],
          ["Stored rows", s.counted ? count(s.rows) : "unknown"],
          ["Rejected records", count(s.rejected)],
          ["Offsets", `${s.startOffset} … ${s.endOffset || "open"}`],
          ["Sealed", s.endedMillis ? `${millis(s.endedMillis)} (${s.endReason ?? ""})` : "no"],
          ["Deep store location", s.uri || "not uploaded"],
        ]}
      />
      <h3>Replicas</h3>
      <Table
        label="replicas"
        plain
        rows={s.replicas}
        rowKey={(r) => r.instance}
        empty={<Empty title="Not assigned to any server" />}
        columns={[
          { id: "instance", head: "Server", value: (r) => r.instance },
          { id: "state", head: "State", value: (r) => r.state, cell: (r) => <State value={r.state} /> },
          { id: "serving", head: "Serving queries", value: (r) => r.serving, cell: (r) => (r.serving ? "yes" : "no") },
          { id: "error", head: "Error", value: (r) => r.error ?? "" },
        ]}
      />
    </Dialog>
  ));
}

function reset(table: string) {
  act({
    title: `Recheck the segments of ${table}`,
    text: "Servers verify the segment files, download corrupt ones again, reconnect to the stream and retry failed operations immediately. Queries are not interrupted.",
    verb: "Recheck",
    run: async () => (await call("POST /segments/{table}/reset", { table })).status,
  });
}
