import { useEffect, useMemo, useState } from "preact/hooks";
import { send } from "../../api/client";
import { query, type Rows } from "../../api/rows";
import type { PageProps } from "../../app/routes";
import { quoted } from "../../lib/catalog";
import { useData } from "../../lib/data";
import { count } from "../../lib/format";
import { type RowVersion, rowVersionsOf, type Temporal } from "../../lib/history";
import { setQuery, url } from "../../lib/router";
import { RowsTable } from "../../query/result";
import { SqlError } from "../../query/sqlerror";
import { Card, Empty, Loading, Page } from "../../ui/page";
import { Table } from "../../ui/table";
import { BitemporalChart } from "./bitemporalchart";

interface Commit {
  number: number;
  at: string;
  author: string;
  message: string;
  rows: number;
  tags: string[];
}

/** The maximum number of commits listed. */
const maxRows = 5000;

async function commitsOf(table: string): Promise<Commit[]> {
  const runQuery = (sql: string) => query("/sql", { body: { sql, parameters: [table] }, maxRows });
  const [commits, tags] = await Promise.all([
    runQuery("SELECT commit, committed_at, author, coalesce(message, token, ''), rows, rollback_to FROM system.commits WHERE $1 = ANY(tables) ORDER BY commit DESC"),
    runQuery("SELECT tag, commit FROM system.tags WHERE table_name = $1 OR table_name IS NULL"),
  ]);
  return commits.rows.map(([number, at, author, message, rows, back], i) => ({
    number: Number(number),
    at: String(at).slice(0, 19),
    author: String(author ?? ""),
    message: String(message) || (back === null ? "" : `Rollback to version ${back}`),
    rows: Number(rows),
    // A tag can name a commit that did not change this table, such as the creation of a view.
    tags: tags.rows.filter((t) => Number(t[1]) >= Number(number) && Number(t[1]) < Number(commits.rows[i - 1]?.[0] ?? Infinity)).map((t) => String(t[0])),
  }));
}

async function temporalOf(table: string): Promise<Temporal> {
  const res = await send("GET", `/tables/${encodeURIComponent(table)}`);
  const configs = Object.values((await res.json()) as Record<string, { temporalConfig?: Temporal }>);
  const config = configs.find((h) => h.temporalConfig)?.temporalConfig;
  if (!config) throw new Error(`${table} is not a bitemporal table, so it has no history.`);
  return config;
}

/** Shows a table's commits, the bitemporal history of a key, and diffs between versions. */
export default function TableHistoryPage(p: PageProps) {
  const table = p.at["table"]!;
  const commits = useData(`commits ${table}`, () => commitsOf(table), 10_000);
  const temporal = useData(`temporal ${table}`, () => temporalOf(table));
  const list = commits.data;
  return (
    <Page title={table} docs="querying/bitemporal" breadcrumb={{ text: "Time travel", href: url("history") }} resource={temporal.error ? temporal : commits}>
      {!list || !temporal.data ? !commits.error && !temporal.error && <Loading /> : (
        <>
          <KeyHistory table={table} temporal={temporal.data} latest={list[0]?.number ?? 0} searchParams={p.query} />
          <Difference table={table} commits={list} searchParams={p.query} />
          <Commits commits={list} />
          <Holds table={table} />
        </>
      )}
    </Page>
  );
}

function Commits(p: { commits: Commit[] }) {
  return (
    <Card title="Commits">
      <Table label="commits" rows={p.commits} rowKey={(c) => c.number} sort="-number" empty={<Empty title="No commits yet" />}
        columns={[
          { id: "number", head: "Version", right: true, value: (c) => c.number },
          { id: "at", head: "Time (UTC)", value: (c) => c.at },
          { id: "author", head: "Author", value: (c) => c.author, facet: true },
          { id: "rows", head: "Rows", right: true, value: (c) => c.rows, cell: (c) => count(c.rows) },
          { id: "message", head: "Message", value: (c) => c.message },
          { id: "tags", head: "Tags", value: (c) => c.tags.join(" "), cell: (c) => c.tags.map((t) => <span key={t} class="state plain">{t}</span>) },
        ]} />
    </Card>
  );
}

/** Lists the table's legal holds. */
function Holds(p: { table: string }) {
  const sql = `SELECT hold, coalesce(condition, ''), coalesce(valid_time::text, ''), reason, created_by, created_at
    FROM system.holds WHERE table_name = $1 ORDER BY created_at DESC`;
  const holds = useData(`holds ${p.table}`, () => query("/sql", { body: { sql, parameters: [p.table] }, maxRows }), 30_000);
  return (
    <Card title="Legal holds" hint="Rows under a hold are exempt from RETAIN and ERASE" resource={holds}>
      {holds.data ? (
        <Table label="holds" rows={holds.data.rows.map((r) => r.map((v) => String(v ?? "")))} rowKey={(r) => r[0]!}
          empty={<Empty title="No legal holds">Use CREATE HOLD to protect the rows of selected keys from deletion.</Empty>}
          columns={["Hold", "Keys", "Valid time", "Reason", "Created by", "Created (UTC)"].map((head, i) => (
            { id: head, head, value: (r: string[]) => (i === 5 ? r[i]!.slice(0, 19) : r[i]!) }
          ))} />
      ) : !holds.error && <Loading />}
    </Card>
  );
}

/** Runs a query whenever it changes. An error clears the previous result. */
function useQueryResult(sql: string, parameters: string[]): { rows?: Rows; error?: Error } {
  const [state, set] = useState<{ rows?: Rows; error?: Error }>({});
  const key = JSON.stringify([sql, parameters]);
  useEffect(() => {
    if (!sql) return set({});
    const abort = new AbortController();
    query("/sql", { body: { sql, parameters }, maxRows: 2000, signal: abort.signal }).then(
      (rows) => abort.signal.aborted || set({ rows }),
      (error: Error) => abort.signal.aborted || set({ error }),
    );
    return () => abort.abort();
  }, [key]);
  return state;
}

function KeyHistory(p: { table: string; temporal: Temporal; latest: number; searchParams: URLSearchParams }) {
  const keys = p.temporal.keyColumns;
  const first = useQueryResult(`SELECT ${keys.map((k) => `${quoted(k)}::text`).join(", ")} FROM HISTORY(${quoted(p.table)}) ORDER BY sys_from DESC LIMIT 1`, []);
  const given = p.searchParams.getAll("key").length > 0 ? (JSON.parse(p.searchParams.get("key")!) as string[]) : undefined;
  const key = given ?? first.rows?.rows[0]?.map(String);
  const where = keys.map((k, i) => `${quoted(k)}::text = $${i + 1}`).join(" AND ");
  const result = useQueryResult(key ? `SELECT * FROM HISTORY(${quoted(p.table)}) WHERE ${where} AND sys_from <= ${p.latest} ORDER BY sys_from, ${quoted(p.temporal.validFrom ?? "sys_to")}` : "", key ?? []);
  const rowVersions = useMemo<RowVersion[]>(() => (result.rows ? rowVersionsOf(result.rows, p.temporal) : []), [result.rows]);
  const error = first.error ?? result.error;
  return (
    <Card title="Key timeline" hint="Valid time runs left to right, and system time (versions) top to bottom">
      {key && <KeyForm key={key.join()} names={keys} values={key} />}
      {error ? <SqlError error={error} /> : rowVersions.length > 0 ? (
        <>
          <BitemporalChart versions={rowVersions} label={`Timeline of ${key?.join(", ")}`} />
          <details>
            <summary>Show as table</summary>
            <RowsTable result={result.rows!} plain />
          </details>
        </>
      ) : result.rows || first.rows?.rows.length === 0 ? <Empty title="No history for this key" /> : <Loading />}
    </Card>
  );
}

function KeyForm(p: { names: string[]; values: string[] }) {
  const [typed, type] = useState(p.values);
  return (
    <form
      class="table-tools"
      onSubmit={(e) => {
        e.preventDefault();
        setQuery("key", JSON.stringify(typed));
      }}
    >
      {p.names.map((n, i) => (
        <label key={n}>
          {n} <input type="text" value={typed[i]} onInput={(e) => type(typed.map((t, k) => (k === i ? e.currentTarget.value : t)))} />
        </label>
      ))}
      <button type="submit">Show</button>
    </form>
  );
}

function Difference(p: { table: string; commits: Commit[]; searchParams: URLSearchParams }) {
  const versions = p.commits.map((c) => c.number);
  const number = (name: string, fallback: number) => Number(p.searchParams.get(name)) || fallback;
  const b = number("to", versions[0] ?? 0);
  const a = number("from", versions.find((v) => v < b) ?? b);
  const result = useQueryResult(a > 0 && a !== b ? `SELECT * FROM DIFF(${quoted(p.table)}, VERSION ${Math.trunc(a)}, VERSION ${Math.trunc(b)})` : "", []);
  const choose = (name: string, label: string, value: number) => (
    <label>
      {label}{" "}
      <select value={value} onChange={(e) => setQuery(name, e.currentTarget.value)}>
        {p.commits.slice(0, 500).map((c) => (
          <option key={c.number} value={c.number}>{[`version ${c.number}`, ...c.tags, c.message].filter(Boolean).join(" · ").slice(0, 60)}</option>
        ))}
      </select>
    </label>
  );
  if (versions.length < 2) return null;
  return (
    <Card title="Compare versions">
      <div class="table-tools">
        {choose("from", "From", a)}
        {choose("to", "To", b)}
      </div>
      {result.error ? <SqlError error={result.error} /> : a === b ? <Empty title="Select two different versions" /> : result.rows ? (
        result.rows.rows.length === 0 ? <Empty title="No differences" /> : <RowsTable result={result.rows} />
      ) : <Loading />}
    </Card>
  );
}
