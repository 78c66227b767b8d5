import { query } from "../../api/rows";
import { useData } from "../../lib/data";
import { url } from "../../lib/router";
import { Card, Empty, Loading, Page } from "../../ui/page";
import { Table } from "../../ui/table";

interface TemporalTable {
  table: string;
  commits: number;
  last: string;
}

async function temporalTables(): Promise<TemporalTable[]> {
  const sql = "SELECT t, count(*), max(committed_at) FROM (SELECT unnest(tables) AS t, committed_at FROM system.commits) c GROUP BY t ORDER BY t";
  return (await query("/sql", { body: { sql }, maxRows: 10_000 })).rows.map(([table, commits, last]) => ({ table: String(table), commits: Number(commits), last: String(last) }));
}

/** Lists the temporal tables. */
export default function HistoryPage() {
  const tables = useData("temporal tables", temporalTables, 30_000);
  return (
    <Page title="Time travel" docs="querying/bitemporal" resource={tables}>
      {!tables.data ? !tables.error && <Loading /> : (
        <Card>
          <Table label="tables" rows={tables.data} rowKey={(t) => t.table} sort="table"
            empty={
              <Empty icon="activity" title="No bitemporal tables">
                A bitemporal table keeps every version of its rows, with the time and author of each change. Create one with <code>CREATE TABLE … WITH SYSTEM VERSIONING</code>
              </Empty>
            }
            columns={[
              { id: "table", head: "Table", value: (t) => t.table, cell: (t) => <a href={url("history", t.table)}>{t.table}</a> },
              { id: "commits", head: "Commits", right: true, value: (t) => t.commits },
              { id: "last", head: "Last commit (UTC)", value: (t) => t.last, cell: (t) => t.last.slice(0, 19) },
            ]} />
        </Card>
      )}
    </Page>
  );
}
