import { useData } from "../../lib/data";
import { ago, count, percentage } from "../../lib/format";
import { fetchPaths, type JsonPath, pathExpression } from "../../lib/jsonpaths";
import { queryLink, tableIdentifier } from "../../lib/sql";
import { Card, Empty, Loading } from "../../ui/page";
import { Table } from "../../ui/table";

/** Lists the paths in the JSON columns of a table. */
export function JsonPaths(p: { name: string }) {
  const paths = useData(`JSON paths ${p.name}`, () => fetchPaths(p.name), 60_000);
  const topValues = (path: JsonPath) => queryLink(`SELECT ${pathExpression(path)} AS value, count(*) FROM ${tableIdentifier(p.name)} GROUP BY 1 ORDER BY 2 DESC LIMIT 100`);
  return (
    <Card title="JSON paths" hint="Select a path to query its most common values" resource={paths}>
      {!paths.data && !paths.error && <Loading />}
      {paths.data && (
        <Table
          label="JSON paths"
          rows={paths.data}
          rowKey={(r) => JSON.stringify([r.column, r.path])}
          empty={<Empty title="No JSON paths were found, or you lack permission to read the whole table" />}
          columns={[
            { id: "column", head: "Column", value: (r) => r.column, facet: true },
            { id: "path", head: "Path", value: (r) => r.path, cell: (r) => <a href={topValues(r)}>{r.path}</a> },
            { id: "types", head: "Types", value: (r) => r.types.join(", ") },
            { id: "rows", head: "Rows", right: true, value: (r) => r.rows, cell: (r) => count(r.rows) },
            { id: "frequency", head: "Frequency", right: true, width: 12, value: (r) => r.frequency, cell: (r) => percentage(r.frequency) },
            { id: "firstSeen", head: "First seen", value: (r) => r.firstSeen, cell: (r) => ago(r.firstSeen) },
          ]}
        />
      )}
    </Card>
  );
}
