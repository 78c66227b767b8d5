import { call } from "../../api/client";
import { useCall, useData } from "../../lib/data";
import { count, duration } from "../../lib/format";
import { rowsOf } from "../../lib/sql";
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
      <Statements />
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

const expensive = "SELECT query, calls, errors, rows, total_ms, p50_ms, p99_ms, broker FROM system.query_stats ORDER BY total_ms DESC LIMIT 200";

/** Shows the most expensive statements on the responding broker. */
function Statements() {
  const resource = useData("query stats", () => rowsOf(expensive), 10000);
  const n = (name: string) => (r: Record<string, unknown>) => Number(r[name]);
  return (
    <Card title="Top queries by total time" hint="From one broker since its last restart, with constants replaced by placeholders" resource={resource}>
      {resource.data && (
        <Table
          label="statements"
          rows={resource.data}
          rowKey={(r, i) => `${String(r["query"])} ${i}`}
          sort="-total"
          empty={<Empty title="No queries have run yet" />}
          columns={[
            { id: "query", head: "Statement", value: (r) => String(r["query"]), cell: (r) => <span class="mono" title={String(r["query"])}>{String(r["query"])}</span> },
            { id: "calls", head: "Calls", right: true, value: n("calls"), cell: (r) => count(n("calls")(r)) },
            { id: "errors", head: "Errors", right: true, value: n("errors"), cell: (r) => count(n("errors")(r)) },
            { id: "total", head: "Total time", right: true, value: n("total_ms"), cell: (r) => duration(n("total_ms")(r)) },
            { id: "p50", head: "p50", right: true, value: n("p50_ms"), cell: (r) => duration(n("p50_ms")(r)) },
            { id: "p99", head: "p99", right: true, value: n("p99_ms"), cell: (r) => duration(n("p99_ms")(r)) },
          ]}
        />
      )}
    </Card>
  );
}
