import { call } from "../../api/client";
import { useCall } from "../../lib/data";
import { url } from "../../lib/router";
import { act } from "../../ui/dialog";
import { Card, Empty, Loading } from "../../ui/page";
import { Table } from "../../ui/table";

export function Queries() {
  const resource = useCall("GET /queries", {}, 2000);
  const rows = Object.entries(resource.data ?? {}).flatMap(([broker, queries]) => Object.entries(queries).map(([id, text]) => ({ broker, id, text })));
  return (
    <>
      <Card title="Running queries" resource={resource}>
        {!resource.data && !resource.error && <Loading />}
        {resource.data && (
          <Table
            label="queries"
            rows={rows}
            rowKey={(r) => `${r.broker} ${r.id}`}
            empty={<Empty icon="good" title="No running queries" />}
            columns={[
              { id: "text", head: "Statement", value: (r) => r.text, cell: (r) => <span class="mono" title={r.text}>{r.text}</span> },
              { id: "broker", head: "Broker", value: (r) => r.broker, facet: true },
              { id: "id", head: "ID", value: (r) => r.id },
              { id: "kill", head: "", value: () => "", cell: (r) => <button type="button" class="small" onClick={() => kill(r)}>Cancel…</button> },
            ]}
          />
        )}
      </Card>
      <p>Finished statements are in the <a href={url("query-log")}>query log</a>.</p>
    </>
  );
}

function kill(q: { broker: string; id: string; text: string }) {
  act({
    title: "Cancel query",
    text: <code>{q.text}</code>,
    verb: "Cancel query",
    danger: true,
    run: async () => (await call("DELETE /query/{broker}/{query}", { broker: q.broker, query: q.id })).status,
  });
}
