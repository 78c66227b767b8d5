// The shared table component, with sorting, filtering, virtual scrolling and keyboard navigation.
import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { count } from "../lib/format";
import { Icon } from "./icon";
import { filtered, orderOf, type Scalar, sorted, widths, windowOf } from "./rows";

export interface Column<T> {
  id: string;
  head: string;
  /** The value used for sorting, filtering and copying. */
  value: (row: T) => Scalar;
  /** A custom cell renderer. */
  cell?: (row: T) => ComponentChildren;
  /** Right-aligns the column, for numbers. */
  right?: boolean;
  /** Wraps long text. */
  wrap?: boolean;
  /** The column width in characters. By default, it is estimated from the contents. */
  width?: number;
  /** Help text for the column header. */
  hint?: string;
  /** Adds a filter on the column's distinct values. */
  facet?: boolean;
  /** In a remote table, the server cannot sort by this column. */
  unsorted?: boolean;
}

interface Props<T> {
  /** A plural noun for the rows, such as "segments". */
  label: string;
  rows: T[];
  columns: Column<T>[];
  rowKey: (row: T, index: number) => string | number;
  /** Shown if there are no rows. */
  empty: ComponentChildren;
  /** The initial order: "name", or "-rows" for descending. */
  sort?: string;
  /** Hides the filter, for small tables. */
  plain?: boolean;
  tools?: ComponentChildren;
  /** For pagination: the total row count. `more` fetches the next page. */
  total?: number | undefined;
  more?: (() => void) | undefined;
  /** Enables server-side filtering and sorting. See usePaged. */
  remote?: Remote;
  /** The maximum height in pixels. */
  height?: number;
}

/** Server-side search and sort state. Sort keys are column IDs. */
export interface Remote {
  search: string;
  sort: string;
  onChange: (q: { search?: string; sort?: string }) => void;
}

const rowHeight = 32; // in pixels; must match style.css
const virtualScrollThreshold = 150;
/** Tables with at most this many rows are shown without a filter. */
const filterThreshold = 7;

export function Table<T>(p: Props<T>) {
  const { remote } = p;
  const [own, setOrder] = useState(() => orderOf(p.sort));
  const order = remote ? orderOf(remote.sort) : own;
  const [text, setText] = useState(remote?.search ?? "");
  useEffect(() => {
    if (!remote || text === remote.search) return;
    const id = setTimeout(() => remote.onChange({ search: text }), 250); // debounce typing
    return () => clearTimeout(id);
  }, [text]);
  const [facets, setFacets] = useState<Record<string, string>>({});
  const values = p.columns.map((c) => c.value);
  const rows = useMemo(() => {
    if (remote) return p.rows;
    let out = filtered(p.rows, values, text);
    for (const c of p.columns) if (facets[c.id]) out = out.filter((r) => String(c.value(r) ?? "") === facets[c.id]);
    const by = order && p.columns.find((c) => c.id === order.column);
    return by ? sorted(out, by.value, order.down) : out;
  }, [p.rows, remote ? "" : text, facets, order?.column, order?.down, p.columns.map((c) => c.id).join()]);

  if (p.rows.length === 0 && !remote?.search) return <>{p.empty}</>;
  const sortBy = (c: Column<T>) => {
    const down = order?.column === c.id ? !order.down : !!c.right;
    if (remote) remote.onChange({ sort: (down ? "-" : "") + c.id });
    else setOrder({ column: c.id, down });
  };
  const isFiltered = rows.length < p.rows.length;
  const plain = p.plain || (p.rows.length <= filterThreshold && (p.total ?? 0) <= filterThreshold && !text && !Object.values(facets).some(Boolean));
  return (
    <div class="table">
      {(!plain || p.tools) && (
        <div class="table-tools">
          {!plain && (
            <>
              <input type="search" placeholder={`Filter ${p.label}`} aria-label={`Filter ${p.label}`} value={text} onInput={(e) => setText(e.currentTarget.value)} />
              {p.columns.filter((c) => c.facet).map((c) => (
                <Facet key={c.id} head={c.head} values={p.rows.map(c.value)} value={facets[c.id] ?? ""} change={(v) => setFacets({ ...facets, [c.id]: v })} />
              ))}
              <span class="muted" role="status">
                {isFiltered ? `${count(rows.length)} of ${count(p.rows.length)}` : count(p.total ?? p.rows.length)} {p.label}
              </span>
            </>
          )}
          <div class="actions">{p.tools}</div>
        </div>
      )}
      <Body {...p} rows={rows} order={order} sortBy={sortBy} />
      {rows.length === 0 && <p class="muted none">No {p.label} match the filter.</p>}
      {p.more && p.total !== undefined && p.rows.length < p.total && (
        <button type="button" class="more" onClick={p.more}>
          Load more ({count(p.rows.length)} of {count(p.total)} loaded)
        </button>
      )}
    </div>
  );
}

function Facet(p: { head: string; values: Scalar[]; value: string; change: (v: string) => void }) {
  const choices = [...new Set(p.values.map((v) => String(v ?? "")).filter(Boolean))].sort();
  if (choices.length < 2 && !p.value) return null;
  return (
    <select aria-label={p.head} value={p.value} onChange={(e) => p.change(e.currentTarget.value)}>
      <option value="">{p.head}: all</option>
      {choices.slice(0, 100).map((v) => (
        <option key={v} value={v}>{v}</option>
      ))}
    </select>
  );
}

function Body<T>(p: Props<T> & { order: { column: string; down: boolean } | undefined; sortBy: (c: Column<T>) => void }) {
  const box = useRef<HTMLDivElement>(null);
  const [at, setAt] = useState(0);
  const renderAll = p.rows.length <= virtualScrollThreshold;
  const height = p.height ?? 560;
  const { first, last } = renderAll ? { first: 0, last: p.rows.length } : windowOf(p.rows.length, at, height, rowHeight);
  const ids = p.columns.map((c) => c.id).join();
  const fixed = useMemo(() => (renderAll ? undefined : widths(p.rows, p.columns)), [renderAll, ids, Math.round(Math.log2(p.rows.length + 1))]);
  useEffect(() => {
    if (!box.current) return;
    box.current.scrollTop = 0;
    setAt(0);
  }, [p.order?.column, p.order?.down]);

  /** Moves the focus between the links of the rows. */
  const keys = (e: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    const row = (e.target as Element).closest("tr[data-row]") as HTMLElement | null;
    if (!step || !row || (e.target as Element).matches("input, select, textarea")) return;
    const to = box.current!.querySelector<HTMLElement>(`tr[data-row="${Number(row.dataset["row"]) + step}"] :is(a, button)`);
    if (!to) return;
    e.preventDefault();
    to.focus();
  };

  return (
    <div class="table-box" ref={box} tabIndex={0} role="region" aria-label={p.label} onKeyDown={keys}
      style={renderAll ? undefined : { maxHeight: `${height}px` }}
      onScroll={renderAll ? undefined : (e) => setAt(e.currentTarget.scrollTop)}>
      <table aria-label={p.label} aria-rowcount={p.rows.length + 1} class={fixed ? "fixed" : ""} style={fixed ? { minWidth: `${fixed.reduce((a, b) => a + b, 0)}ch` } : undefined}>
        {fixed && <colgroup>{fixed.map((w, i) => <col key={i} style={{ width: `${w}ch` }} />)}</colgroup>}
        <thead>
          <tr aria-rowindex={1}>
            {p.columns.map((c) => (
              <Head key={c.id} column={c} order={p.order} sortBy={p.sortBy} />
            ))}
          </tr>
        </thead>
        <tbody>
          {first > 0 && <Gap height={first * rowHeight} columns={p.columns.length} />}
          {p.rows.slice(first, last).map((row, i) => (
            <tr key={p.rowKey(row, first + i)} data-row={first + i} aria-rowindex={first + i + 2}>
              {p.columns.map((c) => (
                <td key={c.id} class={c.right ? "right" : c.wrap ? "wrap" : undefined} title={fixed && !c.cell ? String(c.value(row) ?? "") : undefined}>
                  {c.cell ? c.cell(row) : c.value(row)}
                </td>
              ))}
            </tr>
          ))}
          {last < p.rows.length && <Gap height={(p.rows.length - last) * rowHeight} columns={p.columns.length} />}
        </tbody>
      </table>
    </div>
  );
}

/** A spacer for the rows that are not rendered. */
function Gap(p: { height: number; columns: number }) {
  return (
    <tr aria-hidden="true" class="gap">
      <td colSpan={p.columns} style={{ height: `${p.height}px` }} />
    </tr>
  );
}

function Head<T>(p: { column: Column<T>; order: { column: string; down: boolean } | undefined; sortBy: (c: Column<T>) => void }) {
  const c = p.column;
  const isSorted = p.order?.column === c.id;
  return (
    <th scope="col" class={c.right ? "right" : undefined} aria-sort={isSorted ? (p.order!.down ? "descending" : "ascending") : undefined}>
      {c.head === "" ? (
        <span class="hidden">Actions</span>
      ) : c.unsorted ? (
        <span title={c.hint}>{c.head}</span>
      ) : (
        <button type="button" title={c.hint} onClick={() => p.sortBy(c)}>
          {c.head}
          {isSorted && <Icon name={p.order!.down ? "down" : "up"} />}
        </button>
      )}
    </th>
  );
}
