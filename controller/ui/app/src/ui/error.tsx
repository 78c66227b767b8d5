import { advice } from "../api/client";
import { type Fetched, isStale, useNow } from "../lib/data";
import { age, duration, millis } from "../lib/format";
import { Icon } from "./icon";

/** Shows an error and how to resolve it. */
export function Fault(p: { error: Error | string | undefined; what?: string; retry?: () => unknown; mild?: boolean }) {
  if (!p.error) return null;
  const text = typeof p.error === "string" ? p.error : p.error.message;
  const help = advice(p.error);
  return (
    <div class={p.mild ? "fault mild" : "fault"} role="alert">
      <Icon name="warning" />
      <div>
        {p.what && <b>{p.what}</b>}
        <p class="fault-text">{text}</p>
        {help && <p class="muted">{help}</p>}
      </div>
      {p.retry && (
        <button type="button" onClick={() => void p.retry!()}>
          Retry
        </button>
      )}
    </div>
  );
}

/** Shows the age of data, highlighted if stale. */
export function Age(p: { of: Fetched<unknown> }) {
  const now = useNow();
  if (p.of.at === 0) return <span class="age">{p.of.error ? "no data" : "loading…"}</span>;
  const stale = isStale(p.of, now);
  const old = Math.max(0, now - p.of.at);
  return (
    <button type="button" class={stale ? "age stale" : "age"} title="Refresh" onClick={() => void p.of.refresh()}>
      {stale && <Icon name="warning" />}
      {stale ? `stale: ${duration(old)} old` : age(old)}
    </button>
  );
}

/** Shows the latest fetch error, if any, and the age of the displayed data. */
export function FetchFault(p: { of: Fetched<unknown>; what?: string }) {
  const { of } = p;
  if (!of.error) return null;
  const what = p.what ?? (of.at > 0 ? `Refresh failed. Showing data from ${millis(of.at)}.` : "Could not load data.");
  return <Fault error={of.error} what={what} retry={of.refresh} />;
}
