// The editor's sidebar: tables and columns, saved queries, and history.
import { useEffect, useState } from "preact/hooks";
import { call } from "../api/client";
import type { SavedQuery } from "../api/schema";
import { type ColumnName, loadColumns, loadTables, quoted, type TableName, qualifiedName } from "../lib/catalog";
import { useCall, useData } from "../lib/data";
import { ago, count, duration } from "../lib/format";
import type { HistoryEntry } from "../lib/querystorage";
import { url } from "../lib/router";
import { act } from "../ui/dialog";
import { FetchError } from "../ui/error";
import { Icon } from "../ui/icon";
import { Empty } from "../ui/page";
import { toast } from "../ui/toast";
import { SegmentedControl } from "./result";

export interface SidebarProps {
  insert: (text: string) => void;
  /** Puts a whole statement into the editor. */
  open: (sql: string) => void;
  history: HistoryEntry[];
  clearHistory: () => void;
}

type SidebarTab = "tables" | "saved" | "history";

export function Sidebar(p: SidebarProps) {
  const [part, setPart] = useState<SidebarTab>("tables");
  const [open, setOpen] = useState(false);
  return (
    <section class={open ? "console-side open" : "console-side"} aria-label="Tables and queries">
      <button type="button" class="console-side-toggle" aria-expanded={open} onClick={() => setOpen(!open)}>
        <Icon name={open ? "down" : "next"} /> Tables, saved queries and history
      </button>
      <div>
        <SegmentedControl<SidebarTab> label="Sidebar" value={part} change={setPart} options={[["tables", "Tables"], ["saved", "Saved"], ["history", "History"]]} />
        {part === "tables" ? <Tree {...p} /> : part === "saved" ? <Saved {...p} /> : <History {...p} />}
      </div>
    </section>
  );
}

/** The maximum number of tables listed. Search finds the rest. */
const maxTables = 200;

function Tree(p: SidebarProps) {
  const tables = useData("catalog", loadTables);
  const [text, setText] = useState("");
  const needle = text.toLowerCase();
  const all = tables.data ?? [];
  const matching = all.filter((t) => `${t.schema}.${t.name}`.toLowerCase().includes(needle));
  const found = matching.filter((t) => t.schema !== "system");
  const system = matching.filter((t) => t.schema === "system");
  return (
    <>
      {all.length > 7 && <input type="search" placeholder={"Filter tables"} aria-label="Filter tables" value={text} onInput={(e) => setText(e.currentTarget.value)} />}
      <FetchError resource={tables} />
      {tables.data && all.every((t) => t.schema === "system") && (
        <p class="muted">No tables yet. <a href={url("new-table")}>Create a table</a></p>
      )}
      <ul class="tree" aria-label="Tables">
        {found.slice(0, maxTables).map((t) => (
          <TableNode key={qualifiedName(t)} table={t} {...p} />
        ))}
        {found.length > maxTables && <li class="muted">{count(found.length - maxTables)} more. Use the filter to find them.</li>}
        {system.length > 0 && (
          <li>
            <details open={text !== ""}>
              <summary class="muted">System tables ({system.length})</summary>
              <ul class="system-tables">{system.map((t) => <TableNode key={qualifiedName(t)} table={t} {...p} />)}</ul>
            </details>
          </li>
        )}
      </ul>
    </>
  );
}

function TableNode(p: { table: TableName } & SidebarProps) {
  const t = p.table;
  const [columns, setColumns] = useState<ColumnName[]>();
  const [open, setOpen] = useState(false);
  const [error, setError] = useState("");
  useEffect(() => {
    if (!open) return;
    setError("");
    loadColumns(t).then(setColumns, (e: Error) => setError(e.message));
  }, [open]);
  return (
    <li>
      <div class="tree-row">
        <button type="button" class="plain" aria-expanded={open} aria-label={`Columns of ${t.name}`} onClick={() => setOpen(!open)}>
          <Icon name={open ? "down" : "next"} />
        </button>
        <button type="button" class="tree-name" title="Insert name" onClick={() => p.insert(qualifiedName(t))}>
          {t.schema !== "public" && <span class="muted">{t.schema}.</span>}
          {t.name}
        </button>
        <button type="button" class="plain tree-more" title="Preview rows" aria-label={`Preview rows of ${t.name}`} onClick={() => p.open(`SELECT *\nFROM ${qualifiedName(t)}\nLIMIT 100`)}>
          <Icon name="search" />
        </button>
      </div>
      {open && error && <p class="bad">{error}</p>}
      {open && columns && (
        <ul>
          {columns.map((c) => (
            <li key={c.name}>
              <button type="button" class="tree-name" title="Insert name" onClick={() => p.insert(quoted(c.name))}>
                {c.name} <span class="muted">{c.type}</span>
              </button>
            </li>
          ))}
        </ul>
      )}
    </li>
  );
}

function Saved(p: SidebarProps) {
  const saved = useCall("GET /v1/savedQueries", {});
  const remove = (q: SavedQuery) =>
    act({
      title: `Delete ${q.name}`, text: "The query is deleted for all users. Dashboards that contain a copy of it are not affected.", verb: "Delete", danger: true,
      run: async () => {
        await call("DELETE /v1/savedQueries/{name}", { name: q.name });
        return `Deleted ${q.name}`;
      },
    });
  return (
    <>
      <FetchError resource={saved} />
      {saved.data?.queries.length === 0 && <Empty title="No saved queries">Choose Save below the editor to add one.</Empty>}
      <ul class="tree" aria-label="Saved queries">
        {saved.data?.queries.map((q) => (
          <li key={q.name} class="tree-row">
            <button type="button" class="tree-name" title={q.sql} onClick={() => p.open(q.sql)}>
              {q.name} <span class="muted">{q.owner}</span>
            </button>
            <button type="button" class="plain tree-more" title="Copy link" aria-label={`Copy link to ${q.name}`} onClick={() => void copyLink(new URL(`${url("query")}?saved=${encodeURIComponent(q.name)}`, location.href).href)}>
              <Icon name="scale" />
            </button>
            {q.editable && (
              <button type="button" class="plain tree-more" title="Delete" aria-label={`Delete ${q.name}`} onClick={() => remove(q)}>
                <Icon name="close" />
              </button>
            )}
          </li>
        ))}
      </ul>
    </>
  );
}

function History(p: SidebarProps) {
  const now = Date.now();
  if (p.history.length === 0) return <Empty title="No query history">Queries that you run in this browser appear here.</Empty>;
  return (
    <>
      <ul class="tree" aria-label="Query history">
        {p.history.map((q) => (
          <li key={q.at}>
            <button type="button" class="tree-name past" title={q.sql} onClick={() => p.open(q.sql)}>
              <code>{q.sql.replace(/\s+/g, " ").slice(0, 120)}</code>
              <span class={q.rows < 0 ? "bad" : "muted"}>
                {q.rows < 0 ? "failed" : `${count(q.rows)} rows in ${duration(q.ms)}`}, {ago(q.at, now)}
              </span>
            </button>
          </li>
        ))}
      </ul>
      <button type="button" class="small" onClick={p.clearHistory}>Clear history</button>
    </>
  );
}

/**
 * Copies a link to the clipboard. If the browser denies access, shows the link for manual copying.
 */
export async function copyLink(link: string) {
  try {
    await navigator.clipboard.writeText(link);
    toast("Link copied to clipboard");
  } catch {
    act({ title: "Copy this link", fields: [{ name: "link", label: "Link", initial: link }], verb: "Done", run: async () => {} });
  }
}
