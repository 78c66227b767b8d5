import { useData } from "../../lib/data";
import { literal, rowsOf } from "../../lib/sql";
import { recordText } from "../../lib/records";
import { Dialog, openDialog } from "../../ui/dialog";
import { Card, Empty, Facts, Loading } from "../../ui/page";
import { Table } from "../../ui/table";

/** Lists rejected records with their reasons. */
export function Rejected(p: { name: string }) {
  const text = `SELECT partition, offset_text, occurred_at, reason, record FROM system.ingestion_errors WHERE table_name = ${literal(p.name)} ORDER BY occurred_at DESC LIMIT 1000`;
  const resource = useData(text, () => rowsOf(text), 10000);
  const rows = (resource.data ?? []).map((r) => ({ ...r, text: recordText(r["record"]) }) as Record<string, unknown> & { text: string });
  return (
    <Card title="Rejected records" hint="Shows the latest 1,000. Rejected records do not block ingestion" resource={resource}>
      {!resource.data && !resource.error && <Loading />}
      {resource.data && (
        <Table
          label="records"
          rows={rows}
          rowKey={(r, i) => `${r["partition"]} ${r["offset_text"]} ${i}`}
          empty={<Empty icon="good" title="No rejected records">Records that cannot be converted to rows appear here with the reason.</Empty>}
          columns={[
            { id: "time", head: "Time (UTC)", value: (r) => String(r["occurred_at"]).slice(0, 19) },
            { id: "partition", head: "Partition", value: (r) => Number(r["partition"]), facet: true },
            { id: "offset", head: "Offset", right: true, width: 18, value: (r) => String(r["offset_text"] ?? "") },
            { id: "reason", head: "Reason", value: (r) => String(r["reason"]) },
            {
              id: "record", head: "Record", value: (r) => r.text,
              cell: (r) => (
                <button type="button" class="link mono" onClick={() => show(r)}>
                  {r.text.slice(0, 80)}
                </button>
              ),
            },
          ]}
        />
      )}
    </Card>
  );
}

function show(r: Record<string, unknown> & { text: string }) {
  openDialog((close) => (
    <Dialog title="Rejected record" close={close} wide>
      <Facts items={[["Reason", String(r["reason"])], ["Partition", String(r["partition"])], ["Offset", String(r["offset_text"] ?? "")], ["Time (UTC)", String(r["occurred_at"])]]} />
      <pre>{r.text}</pre>
    </Dialog>
  ));
}
