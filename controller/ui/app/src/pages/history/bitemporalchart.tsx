import { axesOf, type RowVersion } from "../../lib/history";

const [width, row, left, top] = [1000, 42, 74, 24];

/** Formats a date, with the time of day unless it is midnight. */
function day(seconds: number): string {
  const text = new Date(seconds * 1000).toISOString();
  return seconds % 86_400 === 0 ? text.slice(0, 10) : text.slice(0, 16).replace("T", " ");
}

/** Draws each version of a key as a rectangle: valid time horizontally, system time vertically. */
export function BitemporalChart(p: { versions: RowVersion[]; label: string }) {
  const { xs, ys, x, y } = axesOf(p.versions);
  const height = ys.length * row;
  const px = (v: number) => left + x(v) * (width - left - 4);
  const py = (v: number) => top + y(v) * height;
  const texts = [...new Set(p.versions.map((q) => q.text))];
  const colour = (text: string) => `var(--chart-${(texts.indexOf(text) % 6) + 1})`;
  let free = -Infinity;
  return (
    <div class="two-times" tabIndex={0} role="region" aria-label={p.label}>
      <svg viewBox={`0 0 ${width} ${top + height + 4}`} role="img" aria-label={p.label}>
        {xs.map((v) => {
          const at = px(v);
          const shown = at - free > 84; // skip labels that would overlap; a date label is 84 units wide
          if (shown) free = at;
          return (
            <g key={v}>
              <line x1={at} x2={at} y1={top - 4} y2={top + height} />
              {shown && <text x={Math.min(at, width - 70)} y={12}>{day(v)}</text>}
            </g>
          );
        })}
        {ys.map((v) => <text key={v} x={0} y={py(v) + 16}>version {v}</text>)}
        {p.versions.map((q, i) => {
          const [x0, x1, y0, y1] = [px(q.x0), px(q.x1), py(q.y0), py(q.y1)];
          const fits = Math.floor((x1 - x0 - 10) / 7);
          return (
            <g key={i} class="piece">
              <title>{`${q.text}\nValid time: ${Number.isFinite(q.x0) ? day(q.x0) : "-infinity"} to ${Number.isFinite(q.x1) ? day(q.x1) : "infinity"}\nSystem time: version ${q.y0} to ${q.y1 === Infinity ? "current" : q.y1}`}</title>
              <rect x={x0 + 1} y={y0 + 1} width={Math.max(1, x1 - x0 - 2)} height={Math.max(1, y1 - y0 - 2)} rx="3" fill={colour(q.text)} fill-opacity={q.y1 === Infinity ? 0.3 : 0.12} stroke={colour(q.text)} />
              {fits > 1 && <text x={x0 + 7} y={y0 + 18}>{q.text.length > fits ? `${q.text.slice(0, fits - 1)}…` : q.text}</text>}
            </g>
          );
        })}
      </svg>
    </div>
  );
}
