import { useState } from "preact/hooks";
import { definitionOf } from "../../lib/definition";
import { type Finding, findRecord } from "../../lib/find";
import { cell } from "../../lib/format";
import { Form } from "../../ui/form";
import { Icon } from "../../ui/icon";
import { Card } from "../../ui/page";
import { Table } from "../../ui/table";

/** Shows the ingestion outcome of a pasted record. */
export function FindRow(p: { name: string }) {
  const [found, setFound] = useState<Finding[]>([]);
  const run = async (v: Record<string, string>) => {
    const all: Finding[] = [];
    setFound(all);
    await findRecord(p.name, v["record"] ?? "", await definitionOf(p.name), (f) => {
      all.push(f);
      setFound([...all]);
    });
  };
  return (
    <Card title="Where is my row?" hint="Find out whether a record was ingested, and if not, why">
      <Form
        submit="Search"
        run={run}
        fields={[{ name: "record", label: "Record", kind: "area", required: true, placeholder: '{"userID": "17", "price": 30}\nor: userID = 17, price = 30', hint: "Paste the complete JSON record, or search by column = value pairs." }]}
      />
      <ul class="list" aria-live="polite">
        {found.map((f, i) => (
          <li key={i}>
            <span class={f.tone === "plain" ? "muted" : f.tone}>
              <Icon name={f.tone === "good" ? "good" : f.tone === "bad" ? "warning" : "next"} />
            </span>
            <div class="what">
              {f.tone === "plain" ? <span class="muted">{f.text}</span> : <b>{f.text}</b>}
              {f.rows && <Rows rows={f.rows} />}
            </div>
          </li>
        ))}
      </ul>
    </Card>
  );
}

function Rows(p: { rows: Record<string, unknown>[] }) {
  return (
    <Table label="matching rows" plain height={260} rows={p.rows} rowKey={(_, i) => i} empty={null}
      columns={Object.keys(p.rows[0] ?? {}).map((name) => ({ id: name, head: name, value: (r) => cell((r as Record<string, unknown>)[name]) }))} />
  );
}
