import { count, number } from "../lib/format";
import type { Plan, SegmentWork, ServerWork, Step } from "../lib/plan";
import { Card, Empty, Facts } from "../ui/page";
import { Table } from "../ui/table";

const ms = (t: number) => `${t >= 100 ? count(t) : t.toFixed(t >= 10 ? 1 : 2)} ms`;

/** Shows a query plan by operator, server and segment. */
export function PlanView(p: { plan: Plan }) {
  const { plan } = p;
  const maxTime = Math.max(...plan.steps.map((s) => s.time), 0.001);
  return (
    <>
      <Card title={plan.ran ? `Query plan (executed in ${ms(plan.total)})` : "Query plan (not executed)"} hint={plan.ran ? "Operator times exclude child operators" : "Row counts are estimates"}>
        <ol class="plan">
          {plan.steps.map((s, i) => (
            <Operator key={i} step={s} share={s.time / maxTime} ran={plan.ran} />
          ))}
        </ol>
        {plan.summary.length > 0 && <Facts items={plan.summary} />}
      </Card>
      {plan.ran && plan.servers.length > 0 && <Servers servers={plan.servers} segments={plan.segments} />}
      {plan.ran && plan.segments.length > 0 && <Segments segments={plan.segments} />}
    </>
  );
}

function Operator(p: { step: Step; share: number; ran: boolean }) {
  const s = p.step;
  return (
    <li style={{ paddingLeft: `${Math.min(s.depth, 12) * 18}px` }}>
      <div>
        <b>{s.name}</b>
        {s.table && <span>{s.table}</span>}
        <span class="muted rows">{number(s.rows)} rows</span>
        {p.ran && (
          <>
            <meter min={0} max={1} value={p.share} aria-label={`Relative time spent in ${s.name}`} />
            <span class="time">{ms(s.time)}</span>
          </>
        )}
      </div>
      {s.facts.length > 0 && (
        <p class="muted">
          {s.facts.map(([name, value], i) => (
            <span key={i}>
              {name && `${name}: `}
              <code>{value}</code>
            </span>
          ))}
        </p>
      )}
    </li>
  );
}

function Servers(p: { servers: ServerWork[]; segments: SegmentWork[] }) {
  const time = (s: ServerWork) => p.segments.reduce((sum, g) => sum + (g.server === s.server ? g.time : 0), 0);
  return (
    <Card title="Servers">
      <Table label="servers" rows={p.servers} rowKey={(_, i) => i} empty={<Empty title="No servers were queried" />}
        columns={[
          { id: "server", head: "Server", value: (s) => s.server },
          { id: "time", head: "Time", right: true, value: time, cell: (s) => ms(time(s)), hint: "Total across segments, which are scanned in parallel" },
          { id: "segments", head: "Segments", right: true, value: (s) => s.segments },
          { id: "pruned", head: "Pruned", right: true, value: (s) => s.pruned, hint: "Segments skipped because they cannot contain matching rows" },
          { id: "matched", head: "Matched", right: true, value: (s) => s.matched },
          { id: "scanned", head: "Rows scanned", right: true, value: (s) => s.scanned, cell: (s) => `${count(s.scanned)} of ${count(s.rows)}` },
          { id: "note", head: "Details", wrap: true, value: (s) => s.note },
        ]} />
    </Card>
  );
}

function Segments(p: { segments: SegmentWork[] }) {
  const several = new Set(p.segments.map((s) => s.server)).size > 1;
  return (
    <Card title="Segments">
      <Table label="segments" rows={p.segments} rowKey={(_, i) => i} sort="-time" empty={<Empty title="No segments were scanned" />}
        columns={[
          { id: "segment", head: "Segment", value: (s) => s.segment },
          ...(several ? [{ id: "server", head: "Server", value: (s: SegmentWork) => s.server, facet: true }] : []),
          { id: "time", head: "Time", right: true, value: (s) => s.time, cell: (s) => (s.matched < 0 ? "" : ms(s.time)) },
          { id: "matched", head: "Rows matched", right: true, value: (s) => Math.max(0, s.matched), cell: (s) => (s.matched < 0 ? "pruned" : `${count(s.matched)} of ${count(s.rows)}`) },
          { id: "how", head: "Access method", value: (s) => s.how },
        ]} />
    </Card>
  );
}
