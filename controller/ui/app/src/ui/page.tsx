// The building blocks of pages.
import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import type { Fetched } from "../lib/data";
import { docsUrl } from "../lib/docs";
import { Age, FetchError } from "./error";
import { Icon, type IconName } from "./icon";

export interface Crumb {
  text: string;
  href: string;
}

/** A page with a title, actions and the age of its data. */
export function Page(p: { title: string; breadcrumb?: Crumb; docs?: string | undefined; note?: ComponentChildren; resource?: Fetched<unknown>; actions?: ComponentChildren; children?: ComponentChildren }) {
  useEffect(() => {
    document.title = `${p.title} · Alluvium`;
  }, [p.title]);
  return (
    <>
      <header class="page-head">
        <div>
          {p.breadcrumb && (
            <a class="crumb" href={p.breadcrumb.href}>
              {p.breadcrumb.text}
            </a>
          )}
          <h1>
            {p.title} {p.note}
          </h1>
        </div>
        <div class="actions">
          {p.resource && <Age resource={p.resource} />}
          {p.docs && <a class="docs-link" href={docsUrl(p.docs)} target="_blank" rel="noreferrer"><Icon name="docs" /> Docs</a>}
          {p.actions}
        </div>
      </header>
      {p.resource && <FetchError resource={p.resource} />}
      {p.children}
    </>
  );
}

/** A titled section. A Grid places cards side by side. */
export function Card(p: { title?: string; hint?: string; resource?: Fetched<unknown>; actions?: ComponentChildren; wide?: boolean; children?: ComponentChildren }) {
  return (
    <section class={p.wide ? "card wide" : "card"}>
      {(p.title || p.actions) && (
        <header>
          <h2>{p.title}</h2>
          {p.hint && <p class="muted">{p.hint}</p>}
          <div class="actions">
            {p.resource && <Age resource={p.resource} />}
            {p.actions}
          </div>
        </header>
      )}
      {p.resource && <FetchError resource={p.resource} />}
      {p.children}
    </section>
  );
}

export function Grid(p: { children: ComponentChildren; small?: boolean }) {
  return <div class={p.small ? "grid small" : "grid"}>{p.children}</div>;
}

/** Tabs, each with its own URL. */
export function Tabs(p: { label: string; at: string; tabs: { id: string; text: string; href: string; count?: number | undefined; bad?: boolean }[] }) {
  return (
    <nav class="tabs" aria-label={p.label}>
      {p.tabs.map((t) => (
        <a key={t.id} href={t.href} aria-current={t.id === p.at ? "page" : undefined}>
          {t.text}
          {t.count !== undefined && <span class={t.bad ? "count bad" : "count"}>{t.count}</span>}
        </a>
      ))}
    </nav>
  );
}

/** A labeled metric with an optional link. */
export function Figure(p: { name: string; value: ComponentChildren; note?: ComponentChildren; href?: string; tone?: Tone; id?: string }) {
  const inside = (
    <>
      <span class="figure-name">{p.name}</span>
      <b class={p.tone}>{p.value}</b>
      {p.note !== undefined && <span class="muted">{p.note}</span>}
    </>
  );
  return p.href ? (
    <a class="figure" href={p.href} data-figure={p.id}>
      {inside}
    </a>
  ) : (
    <div class="figure" data-figure={p.id}>
      {inside}
    </div>
  );
}

export type Tone = "good" | "warn" | "bad" | "plain";

const tones: Record<string, Tone> = {};
for (const s of ["ALIVE", "ONLINE", "CONSUMING", "DURABLE", "COMMITTED", "DONE", "OK", "HEALTHY", "CAUGHT_UP"]) tones[s] = "good";
for (const s of ["BUILDING", "LOADING", "ENDED", "CATCHING_UP", "RETRYING", "UNKNOWN", "DRAINING", "PAUSED", "WAITING", "UNASSIGNED", "PUBLISHED"]) tones[s] = "warn";
for (const s of ["RUNNING", "CANCELLED", "RETIRED"]) tones[s] = "plain";

/** Returns the tone of a state. Unrecognized states are shown as unhealthy. */
export function toneOf(state: string): Tone {
  return tones[state.toUpperCase()] ?? "bad";
}

/** A colored status badge. */
export function State(p: { value: string; tone?: Tone; title?: string | undefined }) {
  return (
    <span class={`state ${p.tone ?? toneOf(p.value)}`} title={p.title}>
      {p.value.toLowerCase().replaceAll("_", " ")}
    </span>
  );
}

/** An empty-state placeholder with a suggested next step. */
export function Empty(p: { icon?: IconName; title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <Icon name={p.icon ?? "info"} />
      <b>{p.title}</b>
      {p.children && <div class="muted">{p.children}</div>}
    </div>
  );
}

/** A list of name-value pairs, one per line. */
export function Facts(p: { items: [string, ComponentChildren][] }) {
  return (
    <dl class="facts">
      {p.items.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** A progress bar. */
export function Progress(p: { done: number; total: number; label: string }) {
  const share = p.total > 0 ? Math.min(1, p.done / p.total) : 0;
  return (
    <span class="progress">
      <progress value={share} max={1} aria-label={p.label} />
      <span>{p.total > 0 ? `${Math.floor(share * 100)}%` : ""}</span>
    </span>
  );
}

/** A remark about a result, such as a notice or data that is not shown. */
export function Note(p: { text: string; bad?: boolean }) {
  return (
    <p class={p.bad ? "note bad" : "note"}>
      <Icon name={p.bad ? "warning" : "info"} /> <span>{p.text}</span>
    </p>
  );
}

export function Loading() {
  return (
    <div class="loading" role="status">
      Loading…
    </div>
  );
}
