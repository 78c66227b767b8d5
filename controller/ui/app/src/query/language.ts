// SQL highlighting, completion and error markers.
import { autocompletion, closeCompletion, type Completion, type CompletionContext, type CompletionResult } from "@codemirror/autocomplete";
import { PostgreSQL, sql } from "@codemirror/lang-sql";
import { type Diagnostic, setDiagnostics } from "@codemirror/lint";
import type { Extension } from "@codemirror/state";
import type { EditorView } from "@codemirror/view";
import { loadColumns, loadFunctions, loadTables, quoted, tablesIn, qualifiedName } from "../lib/catalog";
import { keyText, loadPaths, nextPaths, type PartialPath, partialPathAt } from "../lib/jsonpaths";

export { closeCompletion };

const maxPathLength = 500;

/**
 * Suggests JSON keys, columns of the statement's tables, tables and functions. CodeMirror's SQL
 * language support suggests the keywords.
 */
async function complete(at: CompletionContext): Promise<CompletionResult | null> {
  const path = partialPathAt(at.state.sliceDoc(Math.max(0, at.pos - maxPathLength), at.pos));
  if (path) return completePath(at, path);
  const member = at.matchBefore(/["\w\u0080-\uffff]+\.["\w\u0080-\uffff]*/);
  const word = at.matchBefore(/["\w\u0080-\uffff]+/);
  if (!member && !word && !at.explicit) return null;
  const [tables, functions] = await Promise.all([loadTables(), loadFunctions()]);
  const used = tablesIn(at.state.doc.toString(), tables);
  if (member) {
    const owner = member.text.split(".")[0]!.replaceAll('"', "").toLowerCase();
    const from = member.from + member.text.indexOf(".") + 1;
    const one = used.find((u) => u.alias.toLowerCase() === owner || u.table.name.toLowerCase() === owner);
    const inside = tables.filter((t) => t.schema === owner).map((t) => ({ label: t.name, apply: quoted(t.name), type: "class" }));
    return { from, options: one ? await columnsOf([one]) : inside, validFor: /^["\w\u0080-\uffff]*$/ };
  }
  const options: Completion[] = [
    ...(await columnsOf(used)),
    ...tables.map((t) => ({ label: t.schema === "public" ? t.name : `${t.schema}.${t.name}`, apply: qualifiedName(t), type: "class", detail: t.view ? "view" : "table", boost: t.schema === "system" ? 0 : 2 })),
    ...functions.map((f) => ({ label: f, apply: called(f), type: "function", boost: -1 })),
  ];
  return { from: word?.from ?? at.pos, options, validFor: /^["\w\u0080-\uffff]*$/ };
}

async function completePath(at: CompletionContext, path: PartialPath): Promise<CompletionResult> {
  const options = new Map<string, Completion>();
  for (const { table, alias } of tablesIn(at.state.doc.toString(), await loadTables())) {
    if (path.owner && path.owner !== alias.toLowerCase()) continue;
    const columns = await loadColumns(table).catch(() => []);
    if (!columns.some((c) => c.name.toLowerCase() === path.column && c.type.startsWith("json"))) continue;
    for (const p of nextPaths(path, await loadPaths(table.schema === "public" ? table.name : `${table.schema}.${table.name}`))) {
      const key = p.keys.at(-1)!;
      options.set(key, { label: key, detail: p.types.join(", "), type: "property", boost: Math.round(10 * p.frequency), apply: insertKey(path, key) });
    }
  }
  return { from: at.pos - path.typed.length, options: [...options.values()] };
}

/** Inserts a key. In a string literal, it also replaces the rest of the word and the closing quote. */
function insertKey(path: PartialPath, key: string) {
  return (view: EditorView, _: Completion, from: number, to: number) => {
    const insert = keyText(path, key);
    if (path.within === "string") to += /^\w*'/.exec(view.state.sliceDoc(to, to + maxPathLength))?.[0].length ?? 0;
    view.dispatch({ changes: { from, to, insert }, selection: { anchor: from + insert.length }, userEvent: "input.complete" });
  };
}

async function columnsOf(used: ReturnType<typeof tablesIn>): Promise<Completion[]> {
  const lists = await Promise.all(used.map((u) => loadColumns(u.table).catch(() => [])));
  const seen = new Map<string, Completion>();
  for (const c of lists.flat()) seen.set(c.name, { label: c.name, apply: quoted(c.name), detail: c.type, type: "property", boost: 5 });
  return [...seen.values()];
}

/** Puts the cursor between the parentheses of a call. */
function called(name: string) {
  return (view: EditorView, _: Completion, from: number, to: number) => {
    const open = view.state.sliceDoc(to, to + 1) === "(";
    view.dispatch({ changes: { from, to, insert: open ? name : `${name}()` }, selection: { anchor: from + name.length + 1 }, userEvent: "input.complete" });
  };
}

export function language(): Extension {
  return [
    sql({ dialect: PostgreSQL, upperCaseKeywords: true }),
    PostgreSQL.language.data.of({ autocomplete: complete }),
    autocompletion({ icons: false, maxRenderedOptions: 60 }),
  ];
}

/** Marks the word at the error position, or clears the marker. */
export function mark(view: EditorView, error: { at: number; message: string } | undefined) {
  const marks: Diagnostic[] = [];
  if (error) {
    const from = Math.min(error.at, view.state.doc.length);
    const length = /^(?:"[^"]*"|[\w\u0080-\uffff]+|.)?/.exec(view.state.sliceDoc(from, from + 100))![0].length;
    const back = length === 0 && from > 0 ? 1 : 0; // at the end of the text, mark the last character
    marks.push({ from: from - back, to: from + length, severity: "error", message: error.message });
  }
  view.dispatch(setDiagnostics(view.state, marks));
}
