import { percentage } from "../lib/format";
import type { Slice } from "../lib/graph";

const radius = 80;

/** A pie chart with the values in its legend. */
export function Pie(p: { slices: Slice[]; label: string; size: number; format: (n: number) => string }) {
  const total = p.slices.reduce((n, s) => n + s.value, 0);
  let at = 0;
  const arcs = p.slices.map((s, i) => {
    const from = at;
    at += s.value / total;
    return { ...s, d: arc(from, at), colour: `var(--chart-${i + 1})` };
  });
  return (
    <div class="pie">
      <svg viewBox={`${-radius - 2} ${-radius - 2} ${2 * radius + 4} ${2 * radius + 4}`} width={p.size} height={p.size} role="img" aria-label={p.label}>
        {arcs.map((a, i) => (
          <path key={i} d={a.d} fill={a.colour}>
            <title>{`${a.name}: ${p.format(a.value)}`}</title>
          </path>
        ))}
      </svg>
      <ul>
        {arcs.map((a, i) => (
          <li key={i}>
            <i style={{ background: a.colour }} />
            <span>{a.name}</span>
            <b>{p.format(a.value)}</b>
            <span class="muted">{percentage(a.value / total)}</span>
          </li>
        ))}
      </ul>
    </div>
  );
}

/**
 * Returns the SVG path of a slice. `from` and `to` are fractions of the circle, clockwise from the
 * top.
 */
function arc(from: number, to: number): string {
  if (to - from > 0.99999) return `M0 ${-radius}A${radius} ${radius} 0 1 1 0 ${radius}A${radius} ${radius} 0 1 1 0 ${-radius}z`;
  const point = (share: number) => `${(radius * Math.sin(2 * Math.PI * share)).toFixed(2)} ${(-radius * Math.cos(2 * Math.PI * share)).toFixed(2)}`;
  return `M0 0L${point(from)}A${radius} ${radius} 0 ${to - from > 0.5 ? 1 : 0} 1 ${point(to)}z`;
}
