import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { EditorOptions, MountedEditor } from "./codemirror";

/** An editor for JSON and other text. Falls back to a text area until CodeMirror has loaded. */
export function Editor(p: EditorOptions & { mounted?: (m: MountedEditor) => void }) {
  const host = useRef<HTMLDivElement>(null);
  const editorRef = useRef<MountedEditor>(undefined);
  const latest = useRef(p);
  latest.current = p;
  const [ready, setReady] = useState(false);
  useEffect(() => {
    let unmounted = false;
    import("./codemirror").then(
      ({ mount }) => {
        if (unmounted || !host.current) return; // the ref is cleared before this effect's cleanup runs
        const now = latest.current;
        editorRef.current = mount(host.current, { ...now, change: (text) => latest.current.change(text) });
        setReady(true);
        now.mounted?.(editorRef.current);
      },
      () => {}, // if CodeMirror fails to load, keep the plain text area
    );
    return () => {
      unmounted = true;
      editorRef.current?.end();
      editorRef.current = undefined;
    };
  }, []);
  // useEffect would run a frame later, when p.value could be stale and overwrite newly typed text.
  useLayoutEffect(() => editorRef.current?.set(p.value), [p.value]);
  return (
    <div class="editor">
      <div ref={host} />
      {!ready && <textarea rows={10} aria-label={p.label} readOnly={!!p.readOnly} value={p.value} onInput={(e) => p.change(e.currentTarget.value)} />}
    </div>
  );
}
