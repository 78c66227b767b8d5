import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { ApiError, call } from "../api/client";
import { download, query, userQueryOptions } from "../api/rows";
import type { PageProps } from "../app/routes";
import { invalidateTables } from "../lib/catalog";
import { refreshAll, useNow } from "../lib/data";
import { age, count, duration } from "../lib/format";
import { hasTimeZone, type View, viewsOf } from "../lib/graph";
import { clearHistory, saveEditorText, loadEditorText, loadHistory, addToHistory } from "../lib/querystorage";
import { explainPrefix, type Plan, readPlan } from "../lib/plan";
import { navigate, url } from "../lib/router";
import { consumeAutoRun, queryLink } from "../lib/sql";
import { ResultView, Notices, ExecutionSummary } from "../query/result";
import { SqlError } from "../query/sqlerror";
import { addToDashboard, saveQuery } from "../query/save";
import { PlanView } from "../query/planview";
import { publishEndpoint } from "../query/publish";
import { maxRows, type QueryRun, useRuns } from "../query/runs";
import { copyLink, Sidebar } from "../query/sidebar";
import { type Handle, type Mark, toUtf16Offset, SqlEditor } from "../query/sqleditor";
import { TimeZonePicker } from "../query/timepicker";
import { openTimeTravelDialog, optionsOf, type TimeTravel, TimeTravelBar } from "../query/timetravel";
import { Card, Empty, Loading, Note, Page } from "../ui/page";
import { toast } from "../ui/toast";

const example = `SELECT table_name, table_type
FROM information_schema.tables
WHERE table_schema = 'public'`;

/** The SQL console. The editor text survives errors and reloads. */
export default function QueryPage(p: PageProps) {
  const [text, setText] = useState(() => p.query.get("sql") ?? loadEditorText() ?? example);
  const [history, setHistory] = useState(loadHistory);
  const [travel, setTravel] = useState<TimeTravel>({});
  const [every, setEvery] = useState(0);
  const [mark, setMark] = useState<Mark>();
  const [plan, setPlan] = useState<{ plan?: Plan; error?: Error }>();
  const [selecting, setSelecting] = useState(false);
  const editor = useRef<Handle>(undefined);
  const runs = useRuns();
  const { shown, running } = runs;

  const change = (next: string) => {
    setText(next);
    saveEditorText(next);
    setMark(undefined);
  };
  useLinkedQuery(p.query, (sql) => {
    change(sql);
    if (consumeAutoRun(sql)) void runs.run(sql, {});
  });

  /** Returns the SQL to run: the selection, or else the whole text. */
  const textToRun = () => editor.current?.selected() ?? { text, from: 0 };
  const point = (error: Error | undefined, sql: string, from: number, before = 0) => {
    const at = error instanceof ApiError && error.position > before ? from + toUtf16Offset(sql, error.position - before) : -1;
    setMark(at < 0 ? undefined : { at, message: error!.message.split("\n")[0]! });
  };
  const run = async () => {
    const { text: sql, from } = textToRun();
    if (!sql.trim()) return;
    setPlan(undefined);
    setMark(undefined);
    const done = await runs.run(sql, optionsOf(travel));
    if (!done) return;
    point(done.error, sql, from);
    if (/\b(create|drop|alter)\b/i.test(sql)) {
      invalidateTables();
      refreshAll();
    }
    setHistory(addToHistory({ sql, at: done.began, ms: done.at - done.began, rows: done.error ? -1 : (done.rows?.rows.length ?? 0) }));
  };
  const explain = async () => {
    const { text: sql, from } = textToRun();
    runs.clear();
    setMark(undefined);
    setPlan({});
    const prefix = explainPrefix(sql);
    try {
      const response = await query("/sql", { body: { sql: prefix + sql, queryOptions: { ...userQueryOptions, ...optionsOf(travel) } }, maxRows: 10 });
      const json = String(response.rows[0]?.[0]);
      if (!json.startsWith("[")) throw new ApiError(400, "Select a single statement to explain.");
      setPlan({ plan: readPlan(json) });
    } catch (e) {
      setPlan({ error: withoutPrefix(e as Error, prefix) });
      point(e as Error, sql, from, prefix.length);
    }
  };
  useEffect(() => {
    const transient = !(shown?.error instanceof ApiError) || shown.error.status === 0 || shown.error.status >= 500;
    if (every === 0 || !shown || shown.at === 0 || shown.rows?.end?.writes || !transient) return;
    const id = setInterval(() => document.hidden || void runs.run(shown.sql, optionsOf(travel), true), every);
    return () => clearInterval(id);
  }, [every, shown]);

  const latest = shown?.rows?.end?.snapshot ? { snapshot: shown.rows.end.snapshot, at: shown.at } : undefined;
  return (
    <Page title="Query" docs="reference/sql-statements">
      <div class="console">
        <Sidebar insert={(t) => (editor.current ? editor.current.insert(t) : change(`${text} ${t}`))} open={change} history={history} clearHistory={() => setHistory(clearHistory())} />
        <div class="console-main">
          <Card>
            <div onKeyUp={() => setSelecting(!!editor.current?.selected())} onPointerUp={() => setSelecting(!!editor.current?.selected())}>
              <SqlEditor value={text} change={change} run={() => void run()} mark={mark} handle={(h) => (editor.current = h)} />
            </div>
            <TimeTravelBar travel={travel} change={setTravel} />
            <div class="table-tools">
              {running ? (
                <button type="button" class="primary" id="cancel" onClick={runs.cancel}>Cancel</button>
              ) : (
                <button type="button" class="primary" id="run" title="Ctrl+Enter" onClick={() => void run()}>{selecting ? "Run selection" : "Run"}</button>
              )}
              <button type="button" id="explain" title="Show the query plan and execution times" onClick={() => void explain()}>Explain</button>
              <button type="button" title="Query a snapshot or an earlier version" onClick={() => openTimeTravelDialog(travel, latest, setTravel)}>Time travel…</button>
              {running > 0 && <Running since={running} />}
              <div class="actions">
                <button type="button" onClick={() => saveQuery(text)}>Save…</button>
                <button type="button" title="Copy a link to this query" onClick={() => void copyLink(new URL(queryLink(text), location.href).href)}>Copy link</button>
              </div>
            </div>
          </Card>
          {plan && (plan.error ? <SqlError error={plan.error} /> : plan.plan ? <PlanView plan={plan.plan} /> : <Loading />)}
          {shown && <Result run={shown} every={every} refresh={setEvery} options={optionsOf(travel)} />}
          {!shown && !plan && !running && (
            <Empty icon="query" title="No results yet">
              Press <kbd>Ctrl Enter</kbd> to run the query or the selected text.
            </Empty>
          )}
        </div>
      </div>
    </Page>
  );
}

/** Removes the EXPLAIN prefix from an error, so that it points into the user's statement. */
function withoutPrefix(e: Error, prefix: string): Error {
  return new ApiError(e instanceof ApiError ? e.status : 0, e.message.replace(`\n${prefix}`, "\n").replace(new RegExp(`\n {${prefix.length}}( *\\^)`), "\n$1"));
}

/** Opens the query from the URL without running it, because following a link must have no side effects. */
function useLinkedQuery(at: URLSearchParams, open: (sql: string) => void) {
  const name = at.get("saved");
  const sql = at.get("sql");
  useEffect(() => {
    if (sql === null) return;
    open(sql);
    navigate(url("query"), { replace: true }); // so that a reload does not overwrite later edits
  }, [sql]);
  useEffect(() => {
    if (!name) return;
    call("GET /v1/savedQueries", {}).then(
      ({ queries }) => {
        const one = queries.find((q) => q.name === name);
        if (one) open(one.sql);
        else toast(`Saved query “${name}” not found`, true);
        navigate(url("query"), { replace: true });
      },
      (e: Error) => toast(e.message, true),
    );
  }, [name]);
}

function Running(p: { since: number }) {
  const now = useNow();
  return <span class="muted" role="status">Running{now - p.since > 1500 ? ` for ${duration(Math.floor((now - p.since) / 1000) * 1000)}` : "…"}</span>;
}

function Result(p: { run: QueryRun; every: number; refresh: (ms: number) => void; options: Record<string, string> }) {
  const { run: resource } = p;
  const views = useMemo(() => (resource.rows ? viewsOf(resource.rows) : []), [resource.rows]);
  const [chosen, choose] = useState<View>();
  const view = views.find((v) => v === chosen);
  const response = useMemo(
    () => resource.rows && resource.rows.names.length > 0 && <ResultView result={resource.rows} views={views} view={view ?? views[0]!} choose={choose} />,
    [resource.rows, view],
  );
  if (resource.error) return <SqlError error={resource.error} />;
  if (!resource.rows) return null;
  return (
    <section aria-label="Answer">
      <div class="table-tools result-tools">
        <ExecutionSummary result={resource.rows} />
        {resource.at > 0 && <ResultAge at={resource.at} every={resource.rows.end?.writes ? 0 : p.every} />}
        {!resource.rows.end?.writes && (
          <div class="actions">
            <label>
              Auto-refresh{" "}
              <select value={p.every} onChange={(e) => p.refresh(Number(e.currentTarget.value))}>
                {[[0, "Off"], [1000, "1 s"], [5000, "5 s"], [30_000, "30 s"]].map(([ms, name]) => <option key={ms} value={ms}>{name}</option>)}
              </select>
            </label>
            {resource.rows.names.some((_, i) => hasTimeZone(resource.rows!, i)) && <TimeZonePicker />}
            <SaveAs sql={resource.sql} options={p.options} />
            <button type="button" onClick={() => addToDashboard(resource.sql, view)}>Add to dashboard…</button>
            {resource.rows.names.length > 0 && <button type="button" onClick={() => publishEndpoint(resource.sql, resource.rows!)}>Publish as endpoint…</button>}
          </div>
        )}
      </div>
      <Notices result={resource.rows} />
      {resource.rows.end?.moreRows && <Note text={`Showing the first ${count(maxRows)} rows.${resource.rows.end.writes ? "" : " Download the result to get all rows."}`} />}
      {response}
    </section>
  );
}

/** Shows the age of the result, highlighted if stale. */
function ResultAge(p: { at: number; every: number }) {
  const ageMillis = Math.max(0, useNow() - p.at);
  const stale = p.every > 0 && ageMillis > Math.max(3 * p.every, 5000);
  return <span class={stale ? "age stale" : "age"}>{age(ageMillis)}</span>;
}

const files = { csv: "text/csv", parquet: "application/vnd.apache.parquet" };

function SaveAs(p: { sql: string; options: Record<string, string> }) {
  const [busy, setBusy] = useState(false);
  const save = async (kind: keyof typeof files) => {
    setBusy(true);
    try {
      const a = document.createElement("a");
      a.href = URL.createObjectURL(await download({ sql: p.sql, queryOptions: { ...userQueryOptions, ...p.options } }, files[kind]));
      a.download = `query.${kind}`;
      a.click();
      setTimeout(() => URL.revokeObjectURL(a.href), 60_000);
    } catch (e) {
      toast(`Download failed: ${(e as Error).message.split("\n")[0]}`, true);
    } finally {
      setBusy(false);
    }
  };
  return (
    <>
      {(["csv", "parquet"] as const).map((kind) => (
        <button key={kind} type="button" disabled={busy} title="Run the query again and download all rows" onClick={() => void save(kind)}>
          {kind === "csv" ? "CSV" : "Parquet"}
        </button>
      ))}
    </>
  );
}
