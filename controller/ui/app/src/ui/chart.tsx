// Charts. The charting library is loaded on first use.
import { useEffect, useRef, useState } from "preact/hooks";

export interface Line {
  name: string;
  values: (number | null)[];
  /** Series share a scale only if they have the same unit. */
  unit?: string;
}

export interface ChartData {
  kind: "line" | "area" | "bar" | "scatter";
  /** Epoch seconds if `time` is set, label indexes if `labels` is set, and otherwise plain numbers. */
  x: number[];
  time?: boolean;
  /** Whether the times are known to be UTC. Timestamps without a time zone are drawn as stored. */
  utc?: boolean;
  stacked?: boolean;
  labels?: string[];
  lines: Line[];
}

/** Formats a y-axis value. */
export type Formatter = (n: number) => string;

/** Groups series by unit. Each group has its own scale. */
export function byUnit(lines: Line[]): Line[][] {
  const groups = new Map<string, Line[]>();
  for (const l of lines) {
    const unit = l.unit ?? l.name;
    groups.set(unit, [...(groups.get(unit) ?? []), l]);
  }
  return [...groups.values()];
}

export function Chart(p: { data: ChartData; label: string; height?: number; write?: Formatter; writeTicks?: (ticks: number[]) => string[]; localTime?: boolean }) {
  const box = useRef<HTMLDivElement>(null);
  const [error, setError] = useState("");
  const draw = useRef<(d: ChartData) => void>(undefined);
  useEffect(() => {
    let unmounted = false;
    let end: (() => void) | undefined;
    import("./plot").then(
      ({ plot }) => {
        if (unmounted || !box.current) return; // the ref is cleared before this effect's cleanup runs
        const instance = plot(box.current, { height: p.height ?? 200, write: p.write, writeTicks: p.writeTicks, localTime: p.localTime });
        draw.current = instance.draw;
        end = instance.end;
        instance.draw(latest.current);
      },
      () => setError("Could not load the chart. Reload the page."),
    );
    return () => {
      unmounted = true;
      end?.();
    };
  }, []);
  const latest = useRef(p.data);
  latest.current = p.data;
  useEffect(() => draw.current?.(p.data), [p.data]);
  return (
    <div class="chart" role="img" aria-label={p.label} ref={box}>
      {error && <p class="muted">{error}</p>}
    </div>
  );
}
