// The command palette (Ctrl+K), which jumps to a page, table, dashboard or instance.
import { useEffect, useRef, useState } from "preact/hooks";
import { useCall } from "../lib/data";
import { navigate, url } from "../lib/router";
import { Dialog, openDialog } from "../ui/dialog";
import { Icon, type IconName } from "../ui/icon";
import { menu } from "./routes";

interface Target {
  text: string;
  kind: string;
  icon: IconName;
  href: string;
  keys?: string | undefined;
}

const maxResults = 12;

/** Returns the targets that contain every typed word, prefix matches first. */
export function searchTargets(targets: Target[], typed: string): Target[] {
  const words = typed.toLowerCase().split(/\s+/).filter(Boolean);
  const hits = targets.filter((t) => {
    const all = `${t.text} ${t.kind} ${t.keys ?? ""}`.toLowerCase();
    return words.every((w) => all.includes(w));
  });
  const first = words[0] ?? "";
  const rank = (t: Target) => (t.text.toLowerCase().startsWith(first) ? 0 : t.text.toLowerCase().includes(first) ? 1 : 2);
  return hits.sort((a, b) => rank(a) - rank(b)).slice(0, maxResults);
}

export function openPalette() {
  if (!document.querySelector(".palette")) openDialog((close) => <Palette close={close} />);
}

/** Opens the command palette when the user presses Ctrl+K, or / outside an input field. */
export function listenForPalette() {
  addEventListener("keydown", (e) => {
    const typing = (e.composedPath()[0] as Element).matches?.("input, textarea, select, [contenteditable=true]");
    if (((e.ctrlKey || e.metaKey) && e.key === "k") || (e.key === "/" && !typing && !document.querySelector("dialog[open]"))) {
      e.preventDefault();
      openPalette();
    }
  });
}

function Palette(p: { close: () => void }) {
  const [typed, setTyped] = useState("");
  const [at, setAt] = useState(0);
  const tables = useCall("GET /tables", {});
  const instances = useCall("GET /instances", {});
  const dashboards = useCall("GET /v1/dashboards", {});
  const list = useRef<HTMLUListElement>(null);
  const targets: Target[] = [
    ...menu.map((m) => ({ text: m.text, kind: "page", icon: m.icon, href: m.path ? url(m.path) : url(), keys: m.keys })),
    ...(tables.data?.tables ?? []).map((t) => ({ text: t, kind: "table", icon: "tables" as const, href: url("tables", t) })),
    ...(dashboards.data?.dashboards ?? []).map((d) => ({ text: d.title || d.name, kind: "dashboard", icon: "dashboard" as const, href: url("dashboards", d.name) })),
    ...(instances.data?.instances ?? []).map((i) => ({ text: i, kind: "instance", icon: "cluster" as const, href: url("cluster", "instances", i) })),
  ];
  const hits = searchTargets(targets, typed);
  const openTarget = (t: Target | undefined) => {
    if (!t) return;
    p.close();
    navigate(t.href);
  };
  useEffect(() => list.current?.children[at]?.scrollIntoView({ block: "nearest" }), [at]);
  const keys = (e: KeyboardEvent) => {
    if (e.key === "Enter") openTarget(hits[at]);
    else if (e.key === "ArrowDown") setAt(Math.min(at + 1, hits.length - 1));
    else if (e.key === "ArrowUp") setAt(Math.max(at - 1, 0));
    else return;
    e.preventDefault();
  };
  return (
    <Dialog title="Go to" close={p.close}>
      <div class="palette">
        <input type="text" autofocus placeholder="Search pages, tables, dashboards and instances" aria-label="Go to" role="combobox" aria-expanded="true" aria-controls="palette-list"
          aria-activedescendant={hits[at] ? `palette-${at}` : undefined} value={typed} onKeyDown={keys}
          onInput={(e) => {
            setTyped(e.currentTarget.value);
            setAt(0);
          }} />
        <ul id="palette-list" role="listbox" aria-label="Results" ref={list}>
          {hits.map((t, i) => (
            <li key={t.href + t.kind} id={`palette-${i}`} role="option" aria-selected={i === at} onClick={() => openTarget(t)} onPointerMove={() => setAt(i)}>
              <Icon name={t.icon} />
              <span>{t.text}</span>
              <span class="muted">{t.kind}</span>
            </li>
          ))}
        </ul>
        {hits.length === 0 && <p class="muted">No results for “{typed}”.</p>}
      </div>
    </Dialog>
  );
}
