import { useState } from "preact/hooks";
import { call } from "../../api/client";
import { useCall, useData } from "../../lib/data";
import { bytes, count, duration } from "../../lib/format";
import { queryLink, type Row, rowsOf } from "../../lib/sql";
import { SegmentedControl } from "../../query/result";
import { act } from "../../ui/dialog";
import { Card, Empty, Loading, Progress } from "../../ui/page";
import { type Column, Table } from "../../ui/table";

const times: [string, string][] = [["1", "Day"], ["7", "Week"], ["30", "Month"]];
const accounts: [string, string][] = [["table_name", "Tables"], ["tenant", "Tenants"], ["user_name", "Users"], ["role", "Roles"]];
const heads: Record<string, string> = { table_name: "Table", tenant: "Tenant", user_name: "User", role: "Role" };

function usageSql(by: string, days: string): string {
  const within = `ends_at > now() - interval '${days} days'`;
  // A user's usage counts toward each of their roles, so shares are relative to the overall total,
  // not to the sum of these rows.
  return `SELECT coalesce(${by}, '(no user)') AS name, sum(query_cpu_seconds) AS query_cpu, sum(ingest_cpu_seconds) AS ingest_cpu,
  sum(query_cpu_seconds + ingest_cpu_seconds) / (SELECT nullif(sum(query_cpu_seconds + ingest_cpu_seconds), 0) FROM system.usage WHERE ${within}) AS cpu_share,
  sum(queries) AS queries, sum(result_bytes) AS results, sum(memory_byte_seconds) AS memory,
  sum(ingested_bytes) AS ingested, sum(stored_byte_hours) AS byte_hours, sum(store_reads + store_writes) AS requests
FROM system.usage${by === "role" ? ", unnest(roles) AS role" : ""} WHERE ${within}
GROUP BY 1 ORDER BY cpu_share DESC NULLS LAST, byte_hours DESC LIMIT 1000`;
}

function figure(id: string, head: string, write: (n: number) => string, hint: string): Column<Row> {
  return { id, head, hint, right: true, value: (r) => Number(r[id]), cell: (r) => write(Number(r[id])) };
}

/** Shows resource usage and quotas. */
export function Usage() {
  return (
    <>
      <UsageTable />
      <Quotas />
    </>
  );
}

function UsageTable() {
  const [by, setBy] = useState("table_name");
  const [days, setDays] = useState("1");
  const sql = usageSql(by, days);
  const resource = useData(sql, () => rowsOf(sql, "dialect=postgres"), 10_000);
  const seconds = (s: number) => duration(1000 * s);
  const actions = (
    <>
      <SegmentedControl label="Group by" options={accounts} value={by} change={setBy} />
      <SegmentedControl label="Time range" options={times} value={days} change={setDays} />
      <a href={queryLink(sql)}>View SQL</a>
    </>
  );
  return (
    <Card title="Usage" hint="From system.usage, delayed by up to one minute" resource={resource} actions={actions}>
      {!resource.data && !resource.error && <Loading />}
      {resource.data && (
        <Table label={accounts.find(([column]) => column === by)![1].toLowerCase()} rows={resource.data} rowKey={(r) => String(r["name"])}
          empty={<Empty icon="activity" title="No usage recorded yet">Servers and brokers report usage once a minute.</Empty>}
          columns={[
            { id: "name", head: heads[by] ?? by, value: (r) => String(r["name"]) },
            { id: "share", head: "CPU share", value: (r) => Number(r["cpu_share"]), cell: (r) => <Progress done={Number(r["cpu_share"])} total={1} label={`share of ${String(r["name"])}`} /> },
            figure("queries", "Queries", count, "A query counts once for each table that it reads"),
            figure("query_cpu", "Query CPU", seconds, "CPU time spent on servers"),
            figure("memory", "Query memory", (n) => `${bytes(n)}·s`, "Memory used on servers multiplied by query duration"),
            figure("results", "Result size", bytes, "Bytes returned by servers"),
            figure("ingest_cpu", "Ingestion CPU", seconds, "CPU time spent decoding records and building segments, across all replicas"),
            figure("ingested", "Ingested", bytes, "Bytes ingested across all replicas"),
            figure("byte_hours", "Storage", (n) => `${bytes(n)}·h`, "Size of sealed segments multiplied by hours stored"),
            figure("requests", "Deep store requests", count, "Reads and writes"),
          ]} />
      )}
    </Card>
  );
}

const quotaPrefix = "alluvium.quota.";
const quotaStatusSql = "SELECT quota, holder, measure, allowed, remaining, rejected FROM system.quotas";

function Quotas() {
  const resource = useCall("GET /cluster/configs", {}, 15_000);
  const quotaStatus = useData(quotaStatusSql, () => rowsOf(quotaStatusSql, "dialect=postgres"), 5000);
  const quotas = Object.entries(resource.data ?? {}).filter(([key]) => key.startsWith(quotaPrefix)).map(([key, rule]) => ({ name: key.slice(quotaPrefix.length), rule }));
  const used = (r: Row) => 1 - Number(r["remaining"]) / Number(r["allowed"]);
  const fullest = (name: string) => (quotaStatus.data ?? []).filter((r) => r["quota"] === name).sort((a, b) => used(b) - used(a))[0] ?? { allowed: 1, remaining: 1 };
  return (
    <Card title="Quotas" hint="Usage as reported by one broker in system.quotas" resource={resource} actions={<button type="button" onClick={() => setQuota("", "")}>New quota…</button>}>
      {resource.data && (
        <Table label="quotas" rows={quotas} rowKey={(q) => q.name}
          empty={<Empty icon="scale" title="No quotas">A quota limits the queries, CPU time, bytes, memory or storage of a user, role, table or tenant.</Empty>}
          columns={[
            { id: "name", head: "Quota", value: (q) => q.name },
            { id: "rule", head: "Rule", value: (q) => q.rule, cell: (q) => <code>{q.rule}</code> },
            { id: "used", head: "Highest usage", value: (q) => used(fullest(q.name)), cell: (q) => <Progress done={Math.min(used(fullest(q.name)), 1)} total={1} label={`use of ${q.name}`} /> },
            { id: "whose", head: "Used by", value: (q) => [fullest(q.name)["holder"], fullest(q.name)["measure"]].filter(Boolean).join(": ") },
            {
              id: "do", head: "", value: () => "",
              cell: (q) => (
                <>
                  <button type="button" class="small" onClick={() => setQuota(q.name, q.rule)}>Edit…</button> <button type="button" class="small" onClick={() => dropQuota(q.name)}>Remove…</button>
                </>
              ),
            },
          ]} />
      )}
    </Card>
  );
}

function setQuota(name: string, rule: string) {
  act({
    title: name ? `Edit quota ${name}` : "New quota",
    fields: [
      ...(name ? [] : [{ name: "name", label: "Name", required: true }]),
      { name: "rule", label: "Rule", initial: rule, required: true, hint: "For example: role=analyst; each=user; cpu=60s/1m; memory=1GB, or tenant=shop; storage=2TB" },
    ],
    verb: "Save",
    run: async (v) => (await call("POST /cluster/configs", {}, { body: { [quotaPrefix + (name || v["name"]!)]: v["rule"] } })).status,
  });
}

function dropQuota(name: string) {
  act({ title: `Remove quota ${name}`, verb: "Remove", run: async () => (await call("DELETE /cluster/configs/{name}", { name: quotaPrefix + name })).status });
}
