import { useState } from "preact/hooks";
import { buildUrl, call, send } from "../api/client";
import type { Combined, Suggestion } from "../api/schema";
import { refreshAll } from "../lib/data";
import { bytes } from "../lib/format";
import { documentOf, firstLines, nameOf, sampleOf, settingsOf, streamConfigs, type Stream } from "../lib/newtable";
import { navigate, url } from "../lib/router";
import { Editor } from "../ui/editor";
import { ErrorAlert } from "../ui/error";
import { Form } from "../ui/form";
import { Icon } from "../ui/icon";
import { Card, Page } from "../ui/page";
import { toast } from "../ui/toast";
import { SuggestedColumns } from "./suggestedcolumns";

interface Proposal {
  table: string;
  text: string;
  notes: string[];
  /** Sample records that the proposal is based on. */
  sample: string[];
  /** The data to load after the table is created. */
  file?: File;
  uri?: string;
}

const sources = {
  file: { title: "Upload a file", text: "JSON, CSV, Parquet or Avro, optionally compressed", view: FromFile },
  stream: { title: "Kafka or Kinesis", text: "Ingest continuously from a topic or stream", view: FromStream },
  bucket: { title: "Amazon S3", text: "Load a file or prefix from S3 or compatible storage", view: FromBucket },
};

/** Infers a table from sample rows, lets the user review it, and creates it. */
export default function NewTablePage() {
  const [proposal, setProposal] = useState<Proposal>();
  // The form stays mounted while hidden, so going back preserves the input.
  return (
    <>
      {proposal && <Review proposal={proposal} back={() => setProposal(undefined)} />}
      <div hidden={proposal !== undefined}>
        <Source done={setProposal} />
      </div>
    </>
  );
}

function Source(p: { done: (x: Proposal) => void }) {
  const [from, setFrom] = useState<keyof typeof sources>("file");
  const From = sources[from].view;
  return (
    <Page title="New table" docs={{ file: "ingestion/files", stream: "ingestion/kafka", bucket: "ingestion/s3" }[from]} breadcrumb={{ text: "Tables", href: url("tables") }}>
      <div class="choice" role="group" aria-label="Data source">
        {(Object.keys(sources) as (keyof typeof sources)[]).map((k) => (
          <button key={k} type="button" aria-pressed={from === k} onClick={() => setFrom(k)}>
            <b>{sources[k].title}</b>
            <span class="muted">{sources[k].text}</span>
          </button>
        ))}
      </div>
      <From done={p.done} />
    </Page>
  );
}

/** Requests a table definition inferred from the rows. */
async function suggest(table: string, source: { file: string; body: Blob } | { uri: string }): Promise<Suggestion> {
  const res = "uri" in source ? await send("POST", buildUrl("/v1/suggest", { table, uri: source.uri })) : await send("POST", buildUrl("/v1/suggest", { table, file: source.file }), { file: source.body });
  return (await res.json()) as Suggestion;
}

function FromFile(p: { done: (x: Proposal) => void }) {
  const [error, setError] = useState<Error>();
  const [busy, setBusy] = useState("");
  const take = async (file: File | undefined) => {
    if (!file) return;
    setBusy(file.name);
    setError(undefined);
    try {
      const table = nameOf(file.name);
      const s = await suggest(table, { file: file.name, body: await sampleOf(file) });
      p.done({ table, text: JSON.stringify(documentOf(table, s), null, 2), notes: s.notes, sample: await firstLines(file), file });
    } catch (e) {
      setError(e as Error);
    } finally {
      setBusy("");
    }
  };
  return (
    <Card>
      <label class="drop"
        onDragOver={(e) => e.preventDefault()}
        onDrop={(e) => {
          e.preventDefault();
          void take(e.dataTransfer?.files[0]);
        }}>
        <Icon name="plus" />
        <b>{busy ? `Analyzing ${busy}…` : "Drop a file here or choose one"}</b>
        <span class="muted">Columns, types, the time column and indexes are inferred from the file. You can review them before the table is created.</span>
        <input type="file" accept=".json,.jsonl,.ndjson,.csv,.tsv,.parquet,.avro,.gz,.zst,.bz2,.lz4"
          onChange={(e) => {
            void take(e.currentTarget.files?.[0]);
            e.currentTarget.value = ""; // reset the input so that the same file can be selected again
          }} />
      </label>
      <ErrorAlert error={error} what="Could not infer a schema from this file." />
    </Card>
  );
}

function FromStream(p: { done: (x: Proposal) => void }) {
  const run = async (v: Record<string, string>) => {
    const stream: Stream = { kind: v["kind"] as Stream["kind"], topic: v["topic"]!, where: v["where"]!, from: v["from"] as Stream["from"], more: settingsOf(v["secured"] ? v["more"]! : "") };
    const table = v["table"] || nameOf(`${stream.topic}.x`);
    const s = v["sample"]
      ? await suggest(table, { file: "records.json", body: new Blob([v["sample"]]) })
      : await call("POST /v1/suggest/stream", {}, { body: { table, streamConfigs: streamConfigs(stream) } });
    p.done({ table, text: JSON.stringify(documentOf(table, s, stream), null, 2), notes: s.notes, sample: s.sample ?? [] });
  };
  return (
    <Card>
      <Form
        submit="Infer schema"
        run={run}
        fields={[
          { name: "kind", label: "Source type", kind: "select", options: [["kafka", "Kafka"], ["kinesis", "Kinesis"]] },
          { name: "topic", label: "Topic or stream name", required: true, placeholder: "orders" },
          { name: "where", label: "Brokers or region", required: true, placeholder: "kafka-1:9092,kafka-2:9092 or eu-central-1", hint: "Kafka bootstrap servers, or the AWS region for Kinesis. The cluster's servers must be able to reach them." },
          { name: "from", label: "Start from", kind: "select", options: [["smallest", "Earliest offset"], ["largest", "Latest offset"]] },
          { name: "table", label: "Table name", placeholder: "Defaults to the topic name" },
          { name: "secured", label: "Configure authentication or other settings", kind: "switch" },
          { name: "more", label: "Additional settings", kind: "area", when: (v) => v["secured"] === "true", placeholder: "security.protocol = SASL_SSL\nsasl.mechanism = SCRAM-SHA-512\nsasl.jaas.config = …", hint: "One Kafka client or Pinot streamConfigs property per line. Passwords are stored separately from the table config and are not displayed again." },
          { name: "sample", label: "Sample records (optional)", kind: "area", placeholder: '{"id": 1, "price": 9.5, "at": "2026-01-31T08:00:00Z"}', hint: "One JSON record per line. Leave empty to sample the stream." },
        ]}
      />
    </Card>
  );
}

function FromBucket(p: { done: (x: Proposal) => void }) {
  const run = async (v: Record<string, string>) => {
    const uri = v["uri"]!.trim();
    const table = v["table"] || nameOf(uri.replace(/\/$/, "").split("/").at(-1)!);
    const s = await suggest(table, { uri });
    p.done({ table, text: JSON.stringify(documentOf(table, s), null, 2), notes: s.notes, sample: [], uri });
  };
  return (
    <Card>
      <Form
        submit="Infer schema"
        run={run}
        fields={[
          { name: "uri", label: "S3 URI", required: true, placeholder: "s3://bucket/prefix/ or s3://bucket/orders.parquet", hint: "Accessed with the controller's AWS credentials." },
          { name: "table", label: "Table name", placeholder: "Defaults to the file or prefix name" },
        ]}
      />
    </Card>
  );
}

function Review(p: { proposal: Proposal; back: () => void }) {
  const [text, setText] = useState(p.proposal.text);
  const [error, setError] = useState<Error>();
  const [busy, setBusy] = useState("");
  const { file, uri, notes, sample } = p.proposal;
  const what = file?.name ?? uri;

  const create = async () => {
    setError(undefined);
    setBusy("Creating the table…");
    let created = "";
    try {
      const doc = JSON.parse(text) as Combined;
      await call("POST /tableConfigs", {}, { body: doc });
      created = doc.tableName;
      if (file) {
        setBusy(`Loading ${file.name} (${bytes(file.size)})…`);
        await upload(created, file);
      } else if (uri) {
        setBusy(`Loading ${uri}…`);
        await call("POST /ingestFromURI", { tableNameWithType: `${created}_OFFLINE`, sourceURIStr: uri });
      }
      toast(what ? `Loaded ${what} into ${created}.` : `Created ${created}. Ingestion is starting.`);
    } catch (e) {
      if (!created) setError(e as Error);
      else toast(`Created ${created}, but the load failed: ${(e as Error).message}`, true);
    } finally {
      setBusy("");
    }
    if (!created) return;
    refreshAll();
    navigate(url("tables", created));
  };

  return (
    <Page title={`New table: ${p.proposal.table}`} breadcrumb={{ text: "Tables", href: url("tables") }}
      actions={
        <>
          <button type="button" onClick={p.back}>Back</button>
          <button type="button" class="primary" id="create" disabled={busy !== ""} onClick={() => void create()}>{busy || (what ? "Create and load" : "Create")}</button>
        </>
      }>
      <ErrorAlert error={error} what="Could not create the table." />
      {notes.length > 0 && (
        <Card title="Schema inference notes">
          <ul class="notes">{notes.map((n) => <li key={n}>{n}</li>)}</ul>
        </Card>
      )}
      <SuggestedColumns text={text} change={setText} />
      {sample.length > 0 && (
        <Card title="Sample records">
          <pre tabIndex={0} data-sample>{sample.join("\n")}</pre>
        </Card>
      )}
      <Card title="Schema and config" hint="Edit the JSON to change any setting">
        <Editor label="Schema and config" language="json" value={text} change={setText} />
      </Card>
    </Page>
  );
}

async function upload(table: string, file: File) {
  const form = new FormData();
  form.append("file", file, file.name);
  await send("POST", buildUrl("/ingestFromFile", { tableNameWithType: `${table}_OFFLINE` }), { file: form });
}
