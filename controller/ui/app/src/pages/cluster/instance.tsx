import { call } from "../../api/client";
import type { DrainPreview, InstanceInfo } from "../../api/schema";
import type { Fetched } from "../../lib/data";
import { bytes, count, duration, plural } from "../../lib/format";
import { problemOf } from "../../lib/instances";
import { navigate, url } from "../../lib/router";
import { act } from "../../ui/dialog";
import { ErrorAlert } from "../../ui/error";
import { Card, Facts, State } from "../../ui/page";

export function Instance(p: { id: string; info: InstanceInfo | undefined; resource: Fetched<unknown> }) {
  const i = p.info;
  const all = <a href={url("cluster", "instances")}>All instances</a>;
  if (!i) return <Card title={p.id} actions={all}><ErrorAlert error="Instance not found. It may have been removed." /></Card>;
  return (
    <Card title={i.id} resource={p.resource} actions={all}>
      <ErrorAlert error={problemOf(i) || undefined} what="This instance is unhealthy." />
      <Facts
        items={[
          ["State", <InstanceState instance={i} />],
          ["Component", `${i.role.toLowerCase()}${i.leader ? " (leader)" : ""}`],
          ["Address", `${i.host}:${i.port}`],
          ["Version", i.build || "unknown"],
          ["Last heartbeat", i.lastHeartbeatMillis < 0 ? "never" : `${duration(i.lastHeartbeatMillis)} ago`],
          ["Memory", i.alive && i.residentBytes ? bytes(i.residentBytes) : "unknown"],
          ["Disk", i.diskTotalBytes ? `${bytes(i.diskUsedBytes)} of ${bytes(i.diskTotalBytes)}` : "unknown"],
          ["Tags", i.tags.join(", ") || "none"],
          ["Fault domain", i.pool || "none"],
        ]}
      />
      <div class="buttons">
        <button type="button" onClick={() => retag(i)}>Edit tags…</button>
        {i.role === "SERVER" && (i.drained ? <button type="button" onClick={() => undrain(i.id)}>Undrain…</button> : <button type="button" onClick={() => drain(i.id)}>Drain…</button>)}
        <button type="button" onClick={() => remove(i.id)}>Remove…</button>
      </div>
    </Card>
  );
}

export function InstanceState(p: { instance: InstanceInfo }) {
  return <><State value={p.instance.state} /> {p.instance.drained && <State value="drained" tone="warn" title="No segments are assigned to this server until it is undrained" />}</>;
}

function retag(i: InstanceInfo) {
  const tags = (v: Record<string, string>) => (v["tags"] ?? "").split(",").map((t) => t.trim()).filter(Boolean);
  act({
    title: `Edit tags of ${i.id}`,
    text: "Tags assign an instance to tenants. Segments are moved automatically to match the new tags.",
    fields: [{ name: "tags", label: "Tags", initial: i.tags.join(", "), hint: "Comma-separated, for example DefaultTenant_REALTIME" }],
    preview: async (v) => {
      const checks = await call("POST /instances/updateTags/validate", {}, { body: [{ instanceName: i.id, newTags: tags(v) }] });
      return <Issues none="All tables will still have enough servers." issues={checks.flatMap((c) => c.issues.map((x) => x.message))} />;
    },
    verb: "Save",
    run: async (v) => (await call("PUT /instances/{instance}/updateTags", { instance: i.id, tags: tags(v).join(",") })).status,
  });
}

function Issues(p: { none: string; issues: string[] }) {
  if (p.issues.length === 0) return <p class="good">{p.none}</p>;
  return <ul class="notes">{p.issues.map((x) => <li key={x} class="bad">{x}</li>)}</ul>;
}

/** Shows the segments of a server and the impact of losing it. */
function HostedSegments(p: { preview: DrainPreview }) {
  const { segments, soleReplicas, soleReplicaTables, fromStream, written, obstacles } = p.preview;
  const tables = soleReplicaTables.slice(0, 10).join(", ") + (soleReplicaTables.length > 10 ? ` and ${count(soleReplicaTables.length - 10)} more` : "");
  return (
    <>
      <Issues none={`This server can be drained safely. ${plural(segments, "segment")} (${bytes(p.preview.bytes)}) will move.`} issues={obstacles} />
      <h3>Impact if this server fails before it is drained</h3>
      <ul class="notes">
        {soleReplicas === 0 && <li>None. All of its segments have replicas on other servers.</li>}
        {soleReplicas > 0 && <li>Queries on {tables} would fail until other servers recover {plural(soleReplicas, "segment")} with no other replica.</li>}
        {fromStream > 0 && <li>{plural(fromStream, "segment")} would be ingested again, provided that the stream still retains the records.</li>}
        {written > 0 && <li>{plural(written, "segment")} would be rebuilt from the committed writes, which do not depend on this server.</li>}
      </ul>
    </>
  );
}

export function drain(id: string) {
  act({
    title: `Drain ${id}`,
    text: "Draining moves all segments to other servers without interrupting queries, and stops new assignments. It is rejected if a segment has no eligible server. You can stop the process when the job completes.",
    preview: async () => <HostedSegments preview={await call("GET /v1/instances/{instance}/drain", { instance: id })} />,
    verb: "Drain",
    run: async () => {
      const job = await call("POST /v1/instances/{instance}/drain", { instance: id });
      navigate(url("cluster", "jobs"));
      return `Started job ${job.id}.`;
    },
  });
}

function undrain(id: string) {
  act({ title: `Undrain ${id}`, text: "Segments can be assigned to this server again.", verb: "Undrain", run: async () => (await call("DELETE /v1/instances/{instance}/drain", { instance: id })).status });
}

function remove(id: string) {
  act({
    title: `Remove ${id}`,
    text: "The instance is removed from the cluster. It must be stopped, and must not hold the only replica of any segment.",
    preview: async () => {
      const checks = await call("GET /instances/dropInstance/validate", { instanceNames: id });
      return <Issues none="This instance can be removed safely." issues={checks.flatMap((c) => c.issues.map((x) => x.message))} />;
    },
    verb: "Remove",
    danger: true,
    run: async () => {
      const done = await call("DELETE /instances/{instance}", { instance: id });
      navigate(url("cluster", "instances"));
      return done.status;
    },
  });
}
