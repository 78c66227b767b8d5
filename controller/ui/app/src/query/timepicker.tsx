import { boundsOf, presets, rangeLabel } from "../lib/timerange";
import { browserZone, chooseLocalTime, useLocalTime } from "../lib/timezone";
import { useState } from "preact/hooks";

const custom = "custom";

/** Selects a preset time range, or a custom one in UTC. */
export function TimePicker(p: { range: string; change: (range: string) => void }) {
  const [draft, setDraft] = useState<string[]>();
  const choose = (value: string) => {
    setDraft(value === custom ? (boundsOf(p.range) ?? boundsOf("1h")!).map((t) => new Date(t).toISOString().slice(0, 16)) : undefined);
    if (value !== custom) p.change(value);
  };
  const apply = (e: Event) => {
    e.preventDefault();
    p.change(draft!.map((t) => new Date(`${t}Z`).toISOString()).join("/"));
    setDraft(undefined);
  };
  return (
    <>
      <label>
        Time range{" "}
        <select name="range" value={draft ? custom : p.range} onChange={(e) => choose(e.currentTarget.value)}>
          {[...new Set([...presets, p.range])].map((r) => <option key={r} value={r}>{rangeLabel(r)}</option>)}
          <option value={custom}>Custom…</option>
        </select>
      </label>
      {draft && (
        <form class="table-tools" onSubmit={apply}>
          {["From (UTC)", "To (UTC)"].map((label, i) => (
            <label key={label}>
              {label} <input type="datetime-local" required value={draft[i]} onInput={(e) => setDraft(draft.map((t, k) => (k === i ? e.currentTarget.value : t)))} />
            </label>
          ))}
          <button type="submit" disabled={!(draft[0]! < draft[1]!)}>Apply</button>
        </form>
      )}
    </>
  );
}

/** Selects between UTC and the browser's time zone, if they differ. */
export function TimeZonePicker() {
  const local = useLocalTime();
  if (browserZone === "UTC") return null;
  return (
    <label>
      Time zone{" "}
      <select name="zone" value={local ? browserZone : "UTC"} onChange={(e) => chooseLocalTime(e.currentTarget.value !== "UTC")}>
        {["UTC", browserZone].map((zone) => <option key={zone} value={zone}>{zone}</option>)}
      </select>
    </label>
  );
}
