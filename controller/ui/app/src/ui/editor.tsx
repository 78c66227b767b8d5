import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Given, Mounted } from "./codemirror";

/** An editor for JSON and other text. Falls back to a text area until CodeMirror has loaded. */
export function Editor(p: Given & { mounted?: (m: Mounted) => void }) {
  const host = useRef<HTMLDivElement>(null);
  const made = useRef<Mounted>(undefined);
  const latest = useRef(p);
  latest.current = p;
  const [ready, setReady] = useState(false);
  useEffect(() => {
    let gone = false;
    import("./codemirror").then(
      ({ mount }) => {
        if (gone) return;
        const now = latest.current;
        made.current = mount(host.current!, { ...now, change: (text) => latest.current.change(text) });
        setReady(true);
        now.mounted?.(made.current);
      },
      () => {}, // if CodeMirror fails to load, keep the plain text area
    );
    return () => {
      gone = true;
      made.current?.end();
      made.current = undefined;
    };
  }, []);
  // useEffect would run a frame later, when p.value could be stale and overwrite newly typed text.
  useLayoutEffect(() => made.current?.set(p.value), [p.value]);
  return (
    <div class="editor">
      <div ref={host} />
      {!ready && <textarea rows={10} aria-label={p.label} readOnly={!!p.readOnly} value={p.value} onInput={(e) => p.change(e.currentTarget.value)} />}
    </div>
  );
}
