// Displays query results as tables and charts.
import { useMemo } from "preact/hooks";
import type { Rows } from "../api/rows";
import { cell, count, formatRounded, formatTicks, plural, withUnit } from "../lib/format";
import { type ChartOptions, draw, hasTimeZone, type View } from "../lib/graph";
import { formatTimestamp, useLocalTime } from "../lib/timezone";
import { Chart } from "../ui/chart";
import { Card, Empty, Note } from "../ui/page";
import { Pie } from "../ui/pie";
import { type Column, Table } from "../ui/table";

const numeric = new Set(["INT", "LONG", "FLOAT", "DOUBLE", "BIG_DECIMAL"]);

/** Formats a result value. Brokers send timestamptz values in RFC 3339 format. */
function cellText(result: Rows, column: number, value: unknown, localTime: boolean): string {
  return hasTimeZone(result, column) && /^\d/.test(String(value)) ? formatTimestamp(cell(value), localTime) : cell(value);
}

/** Shows any result as a table. If `rounded` is set, fractions are rounded, and a tooltip has the exact value. */
export function RowsTable(p: { result: Rows; height?: number; plain?: boolean; rounded?: boolean }) {
  const localTime = useLocalTime();
  const { names, types, sqlTypes, rows } = p.result;
  const show = (i: number, value: unknown) => {
    if (value === null) return <span class="muted">NULL</span>;
    const text = cellText(p.result, i, value, localTime);
    // Without separators, like the values in the same column that need no rounding.
    if (p.rounded && numeric.has(types[i] ?? "") && /^-?\d+\.\d{3}/.test(text)) return <span title={text}>{formatRounded(text, 2).replaceAll(",", "")}</span>;
    return <span title={text.length > 40 ? text : undefined}>{text}</span>;
  };
  const columns: Column<unknown[]>[] = names.map((n, i) => ({
    id: String(i),
    head: n,
    hint: sqlTypes?.[i] ?? (types[i] ?? "").toLowerCase(),
    right: numeric.has(types[i] ?? ""),
    value: (r) => (r[i] === null || typeof r[i] === "number" ? (r[i] as number | null) : cellText(p.result, i, r[i], localTime)),
    cell: (r) => show(i, r[i]),
  }));
  return (
    <Table label="rows" rows={rows} columns={columns} rowKey={(_, i) => i} empty={<Empty title={p.result.end ? "The query returned no rows" : "No rows yet"} />}
      plain={p.plain ?? false} {...(p.height ? { height: p.height } : {})} />
  );
}

/** Shows a result in one view, with a note for anything that the view omits. Falls back to a table. */
export function Visualization(p: { result: Rows; view: View; label: string; options?: ChartOptions }) {
  const options = p.options ?? {};
  const drawing = useMemo(() => draw(p.result, p.view, options), [p.result, p.view, JSON.stringify(options)]);
  const { unit, height } = options;
  const localTime = useLocalTime();
  return (
    <>
      {drawing.view === "table" ? (
        <RowsTable result={p.result} plain rounded height={height || 320} />
      ) : drawing.view === "pie" ? (
        <Pie slices={drawing.slices} label={p.label} size={height || 200} format={(n) => withUnit(n, unit)} />
      ) : drawing.view === "number" ? (
        <BigNumber result={p.result} column={drawing.column} unit={unit} label={p.label} />
      ) : (
        <Chart key={`${drawing.view} ${unit} ${height} ${localTime}`} data={drawing.chart} label={p.label} height={height || 220} localTime={localTime}
          write={(n) => withUnit(n, unit)} writeTicks={(ticks) => formatTicks(ticks, unit)} />
      )}
      {drawing.notes.map((n) => <Note key={n} text={n} />)}
    </>
  );
}

function BigNumber(p: { result: Rows; column: number; unit: string | undefined; label: string }) {
  const value = p.result.rows[0]![p.column];
  const localTime = useLocalTime();
  const isNumber = numeric.has(p.result.types[p.column]!) && (typeof value === "number" || typeof value === "string");
  return (
    <p class="big-number">
      <b title={`${p.result.names[p.column]}: ${cell(value)}`}>{isNumber ? withUnit(value, p.unit) : cellText(p.result, p.column, value, localTime)}</b>
      {!p.label && <span class="muted">{p.result.names[p.column]}</span>}
    </p>
  );
}

/** Shows the warnings and notices of a statement, and whether its result is incomplete. */
export function Notices(p: { result: Rows }) {
  const { end } = p.result;
  return (
    <>
      {end?.partialResult && <Note bad text={`The result is incomplete: ${end.exceptions.map((e) => e.message).join("; ")}`} />}
      {end?.warnings?.map((w, i) => <Note key={i} text={w} />)}
    </>
  );
}

/** A segmented control. */
export function SegmentedControl<T extends string>(p: { label: string; options: [T, string][]; value: T; change: (v: T) => void }) {
  return (
    <div class="segmented" role="group" aria-label={p.label}>
      {p.options.map(([value, text]) => (
        <button key={value} type="button" aria-pressed={value === p.value} onClick={() => p.change(value)}>
          {text}
        </button>
      ))}
    </div>
  );
}

const viewNames: Record<View, string> = { table: "No chart", number: "Number", line: "Line", area: "Area", bar: "Bar", scatter: "Scatter", pie: "Pie" };

/** Shows a result's rows below a chart. `views` are the charts that the user can choose from. */
export function ResultView(p: { result: Rows; views: View[]; view: View; choose: (v: View) => void }) {
  const { views, view, choose } = p;
  return (
    <>
      {views.length > 1 && view !== "number" && (
        <Card actions={<SegmentedControl label="Chart" options={views.map((v) => [v, viewNames[v]])} value={view} change={choose} />}>
          {view !== "table" && <Visualization result={p.result} view={view} label="chart of the result" />}
        </Card>
      )}
      <RowsTable result={p.result} />
    </>
  );
}

/** Shows a one-line execution summary. */
export function ExecutionSummary(p: { result: Rows }) {
  const { end, rows } = p.result;
  if (!end) return <span role="status">{count(rows.length)} rows so far…</span>;
  const pruned = end.numSegmentsPrunedByBroker + end.numSegmentsPrunedByServer;
  return (
    <span id="stats" role="status">
      <b>{p.result.names.length === 0 ? (end.command ?? "Done") : `${count(rows.length)} ${rows.length === 1 ? "row" : "rows"}`}</b> in {count(end.timeUsedMs)} ms
      {end.totalDocs > 0 && `, ${end.numDocsScanned < end.totalDocs ? `${count(end.numDocsScanned)} of ` : ""}${count(end.totalDocs)} rows scanned`}
      {pruned > 0 && `, ${plural(pruned, "segment")} pruned`}
    </span>
  );
}
