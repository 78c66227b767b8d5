// Time travel: queries against an earlier result's snapshot or the history of temporal tables.
import { millis } from "../lib/format";
import { act } from "../ui/dialog";
import { Icon } from "../ui/icon";

/** Time travel query options. If none is set, queries read current data. */
export interface TimeTravel {
  snapshot?: string;
  /** When the snapshot was read, epoch ms. */
  at?: number;
  system_time?: string;
  valid_time?: string;
}

export function optionsOf(t: TimeTravel): Record<string, string> {
  const { at: _, ...options } = t;
  return Object.fromEntries(Object.entries(options).filter(([, v]) => v)) as Record<string, string>;
}

/** Shows the active time travel settings and lets the user reset them. */
export function TimeTravelBar(p: { travel: TimeTravel; change: (t: TimeTravel) => void }) {
  const { snapshot, at, system_time, valid_time } = p.travel;
  if (!snapshot && !system_time && !valid_time) return null;
  return (
    <p class="travel" role="status">
      <Icon name="activity" />
      <span>
        Time travel:{" "}
        {[snapshot && `snapshot ${at ? `from ${millis(at)}` : snapshot}`, system_time && `system time ${system_time}`, valid_time && `valid time ${valid_time}`]
          .filter(Boolean)
          .join("; ")}
      </span>
      <button type="button" class="small" onClick={() => p.change({})}>Return to present</button>
    </p>
  );
}

/** Opens a dialog in which the user chooses the snapshot or point in time to query. */
export function openTimeTravelDialog(now: TimeTravel, latest: { snapshot: string; at: number } | undefined, change: (t: TimeTravel) => void) {
  act({
    title: "Time travel",
    text: "Queries on this page read data as of the time below until you return to the present. Leave a field empty to use the current time.",
    verb: "Apply",
    fields: [
      { name: "snapshot", label: "Snapshot", initial: now.snapshot ?? latest?.snapshot ?? "", hint: "Every result has a snapshot ID that is valid for 15 minutes. Use it to run several queries on the same data." },
      { name: "system_time", label: "System time", initial: now.system_time ?? "", placeholder: "VERSION 3, or 2026-01-31 12:00", hint: "Read bitemporal tables as they were recorded at this version or time." },
      { name: "valid_time", label: "Valid time", initial: now.valid_time ?? "", placeholder: "2026-01-31", hint: "Read the rows of bitemporal tables that are valid at this date or time." },
    ],
    run: async (v) => {
      const snapshot = v["snapshot"]?.trim() ?? "";
      change({
        ...(snapshot ? { snapshot } : {}),
        ...(snapshot && snapshot === latest?.snapshot ? { at: latest.at } : {}),
        ...(v["system_time"]?.trim() ? { system_time: v["system_time"].trim() } : {}),
        ...(v["valid_time"]?.trim() ? { valid_time: v["valid_time"].trim() } : {}),
      });
    },
  });
}
