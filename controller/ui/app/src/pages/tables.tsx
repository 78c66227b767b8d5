import { usePaged } from "../lib/data";
import { bytes, count, duration, tableType } from "../lib/format";
import { url } from "../lib/router";
import { Empty, Loading, Page } from "../ui/page";
import { Table } from "../ui/table";

export default function TablesPage() {
  const { resource, remote, more } = usePaged("GET /v1/tables", {}, 3000, "name");
  const create = <a class="button primary" href={url("new-table")}>New table</a>;
  return (
    <Page title="Tables" docs="concepts/tables-and-segments" resource={resource} actions={create}>
      {resource.data ? (
        <Table
          label="tables"
          rows={resource.data.tables}
          rowKey={(t) => `${t.name} ${t.type}`}
          remote={remote}
          total={resource.data.total}
          more={more}
          height={700}
          empty={<Empty icon="tables" title="No tables yet">Create a table from a file, a stream or an S3 bucket. {create}</Empty>}
          columns={[
            { id: "name", head: "Name", value: (t) => t.name, cell: (t) => <a href={url("tables", t.name)}>{t.name}</a> },
            { id: "type", head: "Type", value: (t) => tableType(t) },
            { id: "rows", head: "Rows", right: true, value: (t) => t.rows, cell: (t) => t.type && <span data-rows={t.name}>{t.uncounted ? "≥ " : ""}{count(t.rows)}</span> },
            { id: "bytes", head: "Size", right: true, value: (t) => t.bytes, cell: (t) => t.type && bytes(t.bytes) },
            { id: "segments", head: "Segments", right: true, value: (t) => t.segments, cell: (t) => t.type && count(t.segments) },
            { id: "rate", head: "Rows/s", right: true, unsorted: true, value: (t) => t.rowsPerSecond, cell: (t) => (t.consuming ? count(t.rowsPerSecond) : "") },
            { id: "lag", head: "Consumer lag", right: true, hint: "Maximum across partitions", value: (t) => t.lagMillis, cell: (t) => (t.consuming && t.type === "REALTIME" ? duration(t.lagMillis) : "") },
            { id: "problem", head: "Problem", unsorted: true, value: (t) => t.problem, cell: (t) => t.problem && <span class="bad" title={t.problem}>{t.problem}</span> },
          ]}
        />
      ) : !resource.error && <Loading />}
    </Page>
  );
}
