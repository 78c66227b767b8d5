import { call } from "../../api/client";
import type { ConsumerInfoV1, MovePlan } from "../../api/schema";
import { useCall } from "../../lib/data";
import { bytes, count, duration, millis, plural, unknownOr } from "../../lib/format";
import { act } from "../../ui/dialog";
import { Card, Empty, Loading, State } from "../../ui/page";
import { Table } from "../../ui/table";

export function Consumption(p: { name: string }) {
  const resource = useCall("GET /v1/tables/{table}/consuming", { table: p.name }, 2000);
  const pause = useCall("GET /tables/{table}/pauseStatus", { table: p.name }, 5000);
  const paused = pause.data?.pauseFlag;
  const actions = (
    <>
      {pause.data && (paused ? <button type="button" class="primary" onClick={() => resume(p.name)}>Resume</button> : <button type="button" onClick={() => pauseTable(p.name)}>Pause</button>)}
      <button type="button" onClick={() => seal(p.name)}>Seal now</button>
      <button type="button" onClick={() => move(p.name)}>Reset offsets</button>
    </>
  );
  return (
    <>
      <Card title="Partitions" resource={resource} actions={actions}>
        {resource.data ? <Partitions rows={resource.data.partitions} /> : !resource.error && <Loading />}
      </Card>
      <Gaps name={p.name} />
    </>
  );
}

/** Returns "unknown" for an unresponsive consumer, whose last report is stale. */
function live<T>(r: ConsumerInfoV1, f: () => T): T | string {
  return r.state === "UNKNOWN" ? "unknown" : f();
}

/** The partition ID of bucket 0 (schema.WritePartition). Stream partitions have lower IDs. */
const firstBucketPartition = 1_000_000;

/** Hides a value for a bucket, whose offsets refer to its write log and not to the stream. */
function streamOnly(r: ConsumerInfoV1, value: string): string {
  return r.partition < firstBucketPartition ? value : "";
}

function Partitions(p: { rows: ConsumerInfoV1[] }) {
  return (
    <Table
      label="partitions"
      rows={p.rows}
      rowKey={(r) => `${r.partition} ${r.server}`}
      empty={<Empty title="No partitions yet">Partitions appear after a server connects to the stream.</Empty>}
      columns={[
        { id: "partition", head: "Partition", value: (r) => r.partition, cell: (r) => r.name || r.partition },
        { id: "state", head: "State", value: (r) => r.state, cell: (r) => <State value={r.state} title={r.error} />, facet: true },
        { id: "lag", head: "Consumer lag", right: true, value: (r) => r.lagRecords, cell: (r) => unknownOr(r.lagRecords, (n) => plural(n, "record")), hint: "Records in the stream that have not been read yet" },
        { id: "fresh", head: "Freshness lag", right: true, value: (r) => r.freshnessMillis, cell: (r) => duration(r.freshnessMillis), hint: "Age of the newest row visible to queries" },
        { id: "rate", head: "Rows/s", right: true, value: (r) => r.rowsPerSecond, cell: (r) => live(r, () => count(r.rowsPerSecond)) },
        { id: "offset", head: "Offset", right: true, value: (r) => streamOnly(r, r.offset) },
        { id: "end", head: "End offset", right: true, value: (r) => streamOnly(r, r.highWatermark) },
        { id: "loss", head: "Time to data loss", right: true, value: (r) => r.lossHorizonMillis, cell: (r) => streamOnly(r, duration(r.lossHorizonMillis)), hint: "Estimated time until the stream's retention deletes unread records" },
        { id: "memory", head: "Memory", right: true, value: (r) => r.memoryBytes, cell: (r) => live(r, () => bytes(r.memoryBytes)) },
        { id: "server", head: "Server", value: (r) => r.server, facet: true },
        ...(p.rows.some((r) => r.error) ? [{ id: "error", head: "Error", value: (r: ConsumerInfoV1) => r.error ?? "" }] : []),
      ]}
    />
  );
}

function Gaps(p: { name: string }) {
  const resource = useCall("GET /v1/gaps", {}, 10000);
  const lost = (resource.data?.gaps ?? []).filter((g) => g.table === p.name);
  if (lost.length === 0) return null;
  return (
    <Card title="Gaps" hint="Offset ranges that were never ingested" resource={resource}>
      <Table
        label="gaps"
        rows={lost}
        rowKey={(g) => `${g.partition} ${g.from}`}
        empty={null}
        sort="-time"
        columns={[
          { id: "time", head: "Detected", value: (g) => g.timeMillis, cell: (g) => millis(g.timeMillis) },
          { id: "partition", head: "Partition", value: (g) => g.partition },
          { id: "missing", head: "Records", right: true, value: (g) => g.missing, cell: (g) => unknownOr(g.missing, count) },
          { id: "from", head: "From offset", right: true, value: (g) => g.from },
          { id: "to", head: "To offset", right: true, value: (g) => g.to },
          { id: "reason", head: "Reason", value: (g) => g.reason },
        ]}
      />
    </Card>
  );
}

function pauseTable(table: string) {
  act({
    title: `Pause ingestion of ${table}`,
    text: "Consuming segments are sealed and ingestion stops until you resume it. Queries are not affected. Unread records are lost if the pause outlasts the stream's retention period.",
    fields: [{ name: "comment", label: "Reason", hint: "Shown on the table's page." }],
    verb: "Pause",
    run: async (v) => (await call("POST /tables/{table}/pauseConsumption", { table, comment: v["comment"] })).description,
  });
}

function resume(table: string) {
  act({
    title: `Resume ingestion of ${table}`,
    fields: [{
      name: "consumeFrom", label: "Resume from", kind: "select",
      options: [["lastConsumed", "Last consumed offset (no records are skipped)"], ["smallest", "Earliest offset (replay and replace existing rows)"], ["largest", "Latest offset (skip unread records)"]],
    }, {
      name: "force", label: "Force", kind: "switch", hint: "Required if the table was paused because of added partitions, duplicate keys or missing values.",
    }],
    verb: "Resume",
    run: async (v) => (await call("POST /tables/{table}/resumeConsumption", { table, consumeFrom: v["consumeFrom"], force: !!v["force"] })).description,
  });
}

function seal(table: string) {
  act({
    title: `Seal the consuming segments of ${table}`,
    text: "The consuming segments are written to disk and ingestion continues in new ones. Queries are not interrupted. Sealing often creates small segments, which slows down queries.",
    verb: "Seal",
    run: async () => {
      await call("POST /tables/{table}/forceCommit", { table });
      return "Sealing segments.";
    },
  });
}

const positions = { offset: (v: string) => `offset:${v}`, time: (v: string) => v } as const;

function move(table: string) {
  const request = (v: Record<string, string>) => ({
    to: v["to"] === "offset" || v["to"] === "time" ? positions[v["to"]](v["at"] ?? "") : v["to"]!,
    partitions: (v["partitions"] ?? "").split(/[\s,]+/).filter(Boolean).map(Number),
  });
  act({
    title: `Reset offsets of ${table}`,
    text: "Moving forward skips records. Moving backward replays records and replaces the rows that were ingested from them.",
    fields: [
      { name: "to", label: "Reset to", kind: "select", options: [["smallest", "Earliest offset"], ["largest", "Latest offset"], ["time", "Timestamp"], ["offset", "Specific offset"]] },
      { name: "at", label: "Timestamp or offset", placeholder: "2026-01-31T08:00:00Z or 12345", when: (v) => v["to"] === "time" || v["to"] === "offset" },
      { name: "partitions", label: "Partitions", hint: "Comma-separated, for example 0, 3. Leave empty for all partitions." },
    ],
    preview: async (v) => <Moves plan={await call("POST /v1/tables/{table}/offsets", { table, dryRun: true }, { body: request(v) })} />,
    verb: "Reset offsets",
    danger: true,
    run: async (v) => {
      const done = await call("POST /v1/tables/{table}/offsets", { table }, { body: request(v) });
      return `Reset the offsets of ${plural(done.moves.length, "partition")}.`;
    },
  });
}

function Moves(p: { plan: MovePlan }) {
  const words = { skip: "Skipped", reread: "Replayed", recommit: "Replayed as new commits", none: "No change" };
  return (
    <Table
      label="moves"
      plain
      rows={p.plan.moves}
      rowKey={(m) => m.partition}
      height={300}
      empty={<Empty title="No offsets would change" />}
      columns={[
        { id: "partition", head: "Partition", value: (m) => m.name },
        { id: "from", head: "From offset", right: true, value: (m) => m.from },
        { id: "to", head: "To offset", right: true, value: (m) => m.to },
        { id: "records", head: "Records", right: true, value: (m) => m.records, cell: (m) => unknownOr(m.records, count) },
        { id: "what", head: "Effect on records", wrap: true, value: (m) => m.problem ?? m.note ?? words[m.action], cell: (m) => (m.problem ? <span class="bad">{m.problem}</span> : (m.note ?? words[m.action])) },
      ]}
    />
  );
}
