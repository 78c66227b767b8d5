import { useEffect, useRef } from "preact/hooks";
import type { MountedEditor } from "../ui/codemirror";
import { Editor } from "../ui/editor";

/** The editor operations available to a page. */
export interface Handle {
  /** Inserts text at the cursor. */
  insert: (text: string) => void;
  /** Returns the selection and its start offset, or undefined if it is empty. */
  selected: () => { text: string; from: number } | undefined;
}

export interface Mark {
  /** The 0-based offset in UTF-16 code units. */
  at: number;
  message: string;
}

/** Converts a broker's 1-based character position to a UTF-16 offset. */
export function toUtf16Offset(text: string, position: number): number {
  return [...text].slice(0, position - 1).join("").length;
}

/** An SQL editor. Ctrl+Enter runs the query. Falls back to a text area without CodeMirror. */
export function SqlEditor(p: { value: string; change: (text: string) => void; run: () => void; mark?: Mark | undefined; handle?: (h: Handle) => void; label?: string; small?: boolean }) {
  const editorRef = useRef<{ m: MountedEditor; mark: typeof import("./language").mark; close: typeof import("./language").closeCompletion }>(undefined);
  const latest = useRef(p);
  latest.current = p;
  const mounted = (m: MountedEditor) => {
    void import("./language").then(({ language, mark, closeCompletion }) => {
      m.extend(language());
      editorRef.current = { m, mark, close: closeCompletion };
      if (latest.current.mark) mark(m.view, latest.current.mark);
    });
    p.handle?.({
      insert: (text) => {
        m.view.dispatch(m.view.state.replaceSelection(text), { scrollIntoView: true });
        m.view.focus();
      },
      selected: () => {
        const { from, to } = m.view.state.selection.main;
        return from === to ? undefined : { text: m.view.state.sliceDoc(from, to), from };
      },
    });
  };
  useEffect(() => editorRef.current?.mark(editorRef.current.m.view, p.mark), [p.mark]);
  return (
    <div
      class={p.small ? "sql-editor small" : "sql-editor"}
      onKeyDownCapture={(e) => {
        if (e.key !== "Enter" || !(e.ctrlKey || e.metaKey)) return;
        e.preventDefault();
        e.stopPropagation();
        editorRef.current?.close(editorRef.current.m.view);
        p.run();
      }}
    >
      <Editor value={p.value} label={p.label ?? "SQL"} change={p.change} mounted={mounted} hint="SELECT …" />
    </div>
  );
}
