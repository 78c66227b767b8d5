import type { Difference } from "../api/schema";

function formatValue(v: unknown): string {
  return typeof v === "string" ? v : JSON.stringify(v, null, 2);
}

/** Shows the differences between two documents by path. */
export function Diff(p: { differences: Difference[]; warnings?: string[] }) {
  return (
    <div class="diff">
      {p.differences.length === 0 && <p>No changes.</p>}
      {p.differences.map((d) => (
        <div key={d.path}>
          <div class="path">{d.path}</div>
          {d.from !== undefined && <del aria-label="before">− {formatValue(d.from)}</del>}
          {d.to !== undefined && <ins aria-label="after">+ {formatValue(d.to)}</ins>}
        </div>
      ))}
      {p.warnings?.map((w) => <p key={w} class="warn">{w}</p>)}
    </div>
  );
}
