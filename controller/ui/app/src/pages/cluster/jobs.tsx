import { call } from "../../api/client";
import type { JobInfo, Preview, TaskPlan } from "../../api/schema";
import { refreshAll, useCall } from "../../lib/data";
import { ago, bytes, count, millis, plural } from "../../lib/format";
import { act, Dialog, openDialog } from "../../ui/dialog";
import { Card, Empty, Facts, Loading, Progress, State } from "../../ui/page";
import { Table } from "../../ui/table";
import { toast } from "../../ui/toast";
import { drain } from "./instance";

const open = (j: JobInfo) => j.status === "RUNNING" || j.status === "PAUSED";

export function Jobs() {
  const resource = useCall("GET /v1/jobs", {}, 2000);
  const types = useCall("GET /tasks/tasktypes", {});
  const tables = useCall("GET /tables", {});
  const names = tables.data?.tables ?? [];
  const actions = (
    <>
      <button type="button" disabled={names.length === 0} onClick={() => rebalance(names)}>Rebalance table…</button>
      <button type="button" disabled={!types.data} onClick={() => task(types.data!, names)}>Run task…</button>
    </>
  );
  return (
    <Card title="Jobs" hint="Rebalances, drains and background tasks, newest first" resource={resource} actions={actions}>
      {!resource.data && !resource.error && <Loading />}
      {resource.data && (
        <Table
          label="jobs"
          rows={resource.data.jobs}
          rowKey={(j) => j.id}
          empty={<Empty icon="jobs" title="No jobs yet">The cluster starts rebalances and tasks automatically when they are needed.</Empty>}
          columns={[
            { id: "kind", head: "Job", value: (j) => j.kind, facet: true, cell: (j) => <button type="button" class="link" onClick={() => show(j)}>{j.kind}</button> },
            { id: "subject", head: "Target", value: (j) => j.subject },
            { id: "status", head: "State", value: (j) => j.status, cell: (j) => <State value={j.status} title={j.error} />, facet: true },
            { id: "progress", head: "Progress", value: (j) => j.done / (j.total || 1), cell: (j) => (open(j) ? <Progress done={j.done} total={j.total} label={`progress of ${j.id}`} /> : `${count(j.done)} of ${count(j.total)}`) },
            { id: "changed", head: "Updated", value: (j) => -j.changedMillis, cell: (j) => ago(j.changedMillis) },
            { id: "owner", head: "Owner", value: (j) => j.owner || "system" },
            { id: "error", head: "Error", wrap: true, value: (j) => j.error ?? "" },
            { id: "do", head: "", value: () => "", cell: (j) => (open(j) ? <JobControls job={j} /> : <Retry job={j} types={types.data ?? []} />) },
          ]}
        />
      )}
    </Card>
  );
}

function JobControls(p: { job: JobInfo }) {
  const { id, status } = p.job;
  const control = async (op: "POST /v1/jobs/{job}/pause" | "POST /v1/jobs/{job}/resume") => {
    try {
      await call(op, { job: id });
    } catch (e) {
      toast((e as Error).message, true);
    }
    refreshAll();
  };
  const stop = () =>
    act({
      title: `Cancel job ${id}`,
      text: "Completed steps are not rolled back. The remaining steps are skipped.",
      verb: "Cancel job",
      danger: true,
      run: async () => {
        await call("POST /v1/jobs/{job}/cancel", { job: id });
        return "Job canceled.";
      },
    });
  return (
    <>
      {status === "PAUSED" ? <button type="button" class="small" onClick={() => void control("POST /v1/jobs/{job}/resume")}>Resume</button> : <button type="button" class="small" onClick={() => void control("POST /v1/jobs/{job}/pause")}>Pause</button>}{" "}
      <button type="button" class="small" onClick={stop}>Cancel…</button>
    </>
  );
}

/** Retries an unfinished job by re-planning from the current state. Completed work is preserved. */
function Retry(p: { job: JobInfo; types: string[] }) {
  const { kind, subject, status } = p.job;
  if (status === "DONE") return null;
  const retry = kind === "rebalance" ? () => rebalance([subject]) : kind === "drain" ? () => drain(subject) : p.types.includes(kind) ? () => task([kind], subject ? [subject] : [], subject) : undefined;
  return retry ? <button type="button" class="small" onClick={retry}>Retry…</button> : null;
}

function show(j: JobInfo) {
  openDialog((close) => (
    <Dialog title={[j.kind, j.subject].filter(Boolean).join(": ")} close={close} wide>
      <Facts items={[["State", <State value={j.status} />], ["ID", j.id], ["Started", millis(j.createdMillis)], ["Finished", j.finishedMillis ? millis(j.finishedMillis) : "–"], ["Steps", `${count(j.done)} of ${count(j.total)}`], ["Error", j.error || "none"]]} />
      {j.progress !== undefined && <pre>{JSON.stringify(j.progress, null, 2)}</pre>}
      {j.parameters !== undefined && <pre>{JSON.stringify(j.parameters, null, 2)}</pre>}
    </Dialog>
  ));
}

function rebalance(tables: string[]) {
  act({
    title: "Rebalance table",
    text: "Segments are redistributed evenly across servers. A replica is removed only after its replacement is serving, so queries are not interrupted.",
    fields: [{ name: "table", label: "Table", kind: "select", options: tables }],
    preview: async (v) => <Moves plan={await call("GET /v1/tables/{table}/rebalance", { table: v["table"]! })} />,
    verb: "Rebalance",
    run: async (v) => {
      const done = await call("POST /tables/{table}/rebalance", { table: v["table"]! });
      return done.description || "Rebalance started.";
    },
  });
}

function Moves(p: { plan: Preview }) {
  const { plan } = p;
  return (
    <>
      <p>{plan.moves.length === 0 ? "The table is already balanced." : `${plural(plan.moves.length, "segment")} (${bytes(plan.bytes)}) will move.`}</p>
      {plan.checks.filter((c) => !c.ok).map((c) => <p key={c.name} class="warn">{c.message}</p>)}
      <Table
        label="servers"
        plain
        rows={plan.servers}
        rowKey={(s) => s.id}
        empty={null}
        height={260}
        columns={[
          { id: "id", head: "Server", value: (s) => s.id },
          { id: "before", head: "Segments before", right: true, value: (s) => s.segmentsBefore, cell: (s) => count(s.segmentsBefore) },
          { id: "after", head: "Segments after", right: true, value: (s) => s.segmentsAfter, cell: (s) => count(s.segmentsAfter) },
          { id: "bytes", head: "Data to receive", right: true, value: (s) => s.bytesToReceive, cell: (s) => bytes(s.bytesToReceive) },
        ]}
      />
    </>
  );
}

function task(types: string[], tables: string[], table = tables[0] ?? "") {
  const body = (v: Record<string, string>, dryRun: boolean) => ({ type: v["type"]!, ...(v["table"] ? { table: v["table"] } : {}), dryRun });
  act({
    title: "Run task",
    fields: [
      { name: "type", label: "Task", kind: "select", options: types },
      { name: "table", label: "Table", kind: "select", initial: table, options: [["", "None (cluster-wide task)"], ...tables.map((t) => [t, t] as [string, string])] },
    ],
    preview: async (v) => <Subtasks plan={await call("POST /v1/tasks", {}, { body: body(v, true) })} />,
    verb: "Run",
    run: async (v) => {
      const done = await call("POST /v1/tasks", {}, { body: body(v, false) });
      return done.job ? `Started job ${done.job.id}.` : "The task found no work to do.";
    },
  });
}

function Subtasks(p: { plan: TaskPlan }) {
  const sum = (f: (x: TaskPlan["subtasks"][number]) => number) => p.plan.subtasks.reduce((a, x) => a + f(x), 0);
  if (p.plan.subtasks.length === 0) return <p>The task has no work to do.</p>;
  return <p>{plural(p.plan.subtasks.length, "subtask")} will process about {count(sum((x) => x.rows))} rows ({bytes(sum((x) => x.bytes))}).</p>;
}
