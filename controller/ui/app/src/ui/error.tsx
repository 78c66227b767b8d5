import { advice } from "../api/client";
import { type Fetched, isStale, useNow } from "../lib/data";
import { age, duration, millis } from "../lib/format";
import { Icon } from "./icon";

/** Shows an error and how to resolve it. */
export function ErrorAlert(p: { error: Error | string | undefined; what?: string; retry?: () => unknown; mild?: boolean }) {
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
export function Age(p: { resource: Fetched<unknown> }) {
  const now = useNow();
  if (p.resource.at === 0) return <span class="age">{p.resource.error ? "no data" : "loading…"}</span>;
  const stale = isStale(p.resource, now);
  const ageMillis = Math.max(0, now - p.resource.at);
  return (
    <button type="button" class={stale ? "age stale" : "age"} title="Refresh" onClick={() => void p.resource.refresh()}>
      {stale && <Icon name="warning" />}
      {stale ? `stale: ${duration(ageMillis)} old` : age(ageMillis)}
    </button>
  );
}

/** Shows the latest fetch error, if any, and the age of the displayed data. */
export function FetchError(p: { resource: Fetched<unknown>; what?: string }) {
  const { resource } = p;
  if (!resource.error) return null;
  const what = p.what ?? (resource.at > 0 ? `Refresh failed. Showing data from ${millis(resource.at)}.` : "Could not load data.");
  return <ErrorAlert error={resource.error} what={what} retry={resource.refresh} />;
}
