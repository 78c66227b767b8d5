import { call } from "../../api/client";
import type { KeyInfo, KeyTableInfo } from "../../api/schema";
import { useCall } from "../../lib/data";
import { ago, bytes, count } from "../../lib/format";
import { url } from "../../lib/router";
import { act } from "../../ui/dialog";
import { Card, Empty, Loading, Progress, State, type Tone } from "../../ui/page";
import { Table } from "../../ui/table";

/** A table paired with one of the encryption keys that it uses. */
interface TableKeyUsage extends KeyTableInfo {
  key: string;
  /** Segment counts: all segments (total), and segments that use a current key (done). */
  total: number;
  done: number;
}

const ofS3 = (key: string) => key.startsWith("sse-kms:");

/**
 * Lists key usage by table. S3 SSE-KMS keys are counted separately, because a segment may have one
 * key of each kind.
 */
export function usesOf(keys: Pick<KeyInfo, "key" | "tables">[]): TableKeyUsage[] {
  const all = keys.flatMap((k) => k.tables.map((t) => ({ ...t, key: k.key })));
  const sums = new Map<string, { total: number; done: number }>();
  const kind = (u: { table: string; key: string }) => `${ofS3(u.key)} ${u.table}`;
  for (const u of all) {
    const s = sums.get(kind(u)) ?? { total: 0, done: 0 };
    sums.set(kind(u), { total: s.total + u.segments, done: s.done + (u.current ? u.segments : 0) });
  }
  return all.map((u) => ({ ...u, ...sums.get(kind(u))! }));
}

const tones: Record<string, Tone> = { USABLE: "good", UNREACHABLE: "warn", UNKNOWN: "plain" };
const keyLabel = (key: string) => key || "(unencrypted)";

export function Keys() {
  const resource = useCall("GET /v1/keys", {}, 5000);
  const list = resource.data;
  const uses = usesOf(list?.keys ?? []);
  return (
    <>
      <Card
        title="Encryption keys"
        hint="If a key becomes unavailable, its tables are locked until access is restored"
        resource={resource}
        actions={list && list.keys.length > 0 && <button type="button" onClick={check}>Check now…</button>}
      >
        {!list && !resource.error && <Loading />}
        {list && (
          <Table
            label="keys"
            rows={list.keys}
            rowKey={(k) => k.key}
            sort="key"
            empty={<Empty title="No customer-managed keys">Start all processes with --cluster-key, or set a table's kms_key option for S3 server-side encryption.</Empty>}
            columns={[
              { id: "key", head: "Key", value: (k) => keyLabel(k.key), cell: (k) => <>{keyLabel(k.key)} {k.key !== "" && k.key === list.clusterKey && <span class="muted">(cluster key)</span>}</> },
              { id: "state", head: "State", value: (k) => k.state, cell: (k) => k.key !== "" && <State value={k.state} tone={tones[k.state] ?? "bad"} /> },
              { id: "checked", head: "Last checked", value: (k) => k.checkedMillis ?? 0, cell: (k) => (k.checkedMillis ? ago(k.checkedMillis) : "") },
              { id: "tables", head: "Tables", value: (k) => k.tables.length },
              { id: "error", head: "Error", value: (k) => k.error ?? "" },
            ]}
          />
        )}
      </Card>
      {uses.length > 0 && (
        <Card title="Tables" hint="Delete an old key only when no segment, retired segment or backup uses it" resource={resource}>
          <Table
            label="table keys"
            rows={uses}
            rowKey={(u) => `${u.table} ${u.key}`}
            sort="table"
            empty={<Empty title="No encrypted tables" />}
            columns={[
              { id: "table", head: "Table", value: (u) => u.table, cell: (u) => <><a href={url("tables", u.table)}>{u.table}</a> {u.locked && <State value="LOCKED" />}</> },
              { id: "key", head: "Key", value: (u) => keyLabel(u.key) },
              { id: "use", head: "Current key", value: (u) => (u.current ? "yes" : "no") },
              { id: "segments", head: "Segments", value: (u) => u.segments, cell: (u) => count(u.segments) },
              { id: "bytes", head: "Size", value: (u) => u.bytes, cell: (u) => bytes(u.bytes) },
              { id: "retired", head: "Retired segments", value: (u) => u.retiredSegments, cell: (u) => count(u.retiredSegments) },
              {
                id: "progress", head: "Re-encryption", value: (u) => (u.current ? u.total - u.done : 0),
                cell: (u) => u.current && u.done < u.total && <><Progress done={u.done} total={u.total} label={`segments of ${u.table} with this key`} /> {u.task && <a href={url("cluster", "jobs", u.task)}>{u.task}</a>}</>,
              },
              { id: "do", head: "", value: () => "", cell: (u) => u.current && <button type="button" class="small" onClick={() => change(u)}>Rotate…</button> },
            ]}
          />
        </Card>
      )}
    </>
  );
}

function check() {
  act({
    title: "Check all keys now",
    text: "Each key provider is contacted immediately. Tables are unlocked if their key is available, and locked if it is not.",
    verb: "Check",
    run: async () => {
      const bad = (await call("POST /v1/keys/check", {})).keys.filter((k) => k.error).length;
      return bad ? `Unavailable keys: ${bad}.` : "All keys are available.";
    },
  });
}

function change(u: TableKeyUsage) {
  const s3 = ofS3(u.key);
  act({
    title: `Rotate the key of ${u.table}`,
    text: "New segments use the new key immediately, and a background task re-encrypts existing segments. Keep the old key until the task completes.",
    fields: [s3
      ? { name: "key", label: "Key", required: true, hint: "The ID, ARN or alias of the KMS key for S3 server-side encryption." }
      : { name: "key", label: "Key", hint: "aws-kms:alias/name, vault:transit/name or file:name. Leave empty to use the cluster key." }],
    verb: "Rotate key",
    run: async (v) => {
      const key = v["key"] ?? "";
      return (await call("PUT /v1/tables/{table}/key", { table: u.table }, { body: s3 ? { kmsKeyId: key } : { key } })).status;
    },
  });
}
