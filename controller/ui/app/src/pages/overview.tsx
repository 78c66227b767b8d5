import { useMemo } from "preact/hooks";
import type { ActivityList, ActivitySample, ClusterStatus, ProblemInfo } from "../api/schema";
import { type Fetched, isStale, useCall, useNow } from "../lib/data";
import { bytes, count, duration, number, unknownOr } from "../lib/format";
import { loadCharts } from "../lib/load";
import { url } from "../lib/router";
import { Chart } from "../ui/chart";
import { Age } from "../ui/error";
import { Icon } from "../ui/icon";
import { Card, Figure, Grid, Loading, Page } from "../ui/page";
import { Events } from "./events";

export default function OverviewPage() {
  const status = useCall("GET /v1/status", {}, 3000);
  const load = useCall("GET /v1/activity", {}, 5000);
  const now = useNow();
  const s = status.data;
  if (!s) return <Page title="Overview" docs="operations/monitoring" resource={status}>{!status.error && <Loading />}</Page>;
  return (
    <Page title="Overview" docs="operations/monitoring" resource={status}>
      <Health status={s} known={!status.error && !isStale(status, now)} />
      <Grid small>
        {s.roles.map((r) => (
          <Figure key={r.role} id={`${r.role.toLowerCase()}s`} name={`${r.role[0]}${r.role.slice(1).toLowerCase()}s`}
            value={r.up === r.all ? r.all : `${r.up} of ${r.all}`} tone={r.up === r.all ? "plain" : "bad"} href={`${url("cluster", "instances")}?role=${r.role}`} />
        ))}
        <Figure id="tenants" name="Tenants" value={count(s.tenants)} href={url("cluster", "tenants")} />
        <Figure id="tables" name="Tables" value={count(s.tables)} href={url("tables")} />
      </Grid>
      <ClusterFigures status={s} latest={load.error || isStale(load, now) ? undefined : load.data?.samples.at(-1)} />
      <Charts resource={load} />
      <Events limit={12} />
    </Page>
  );
}

/** Charts the last hour. Only the leader has this data, so it may be stale while the rest is current. */
function Charts(p: { resource: Fetched<ActivityList> }) {
  const charts = useMemo(() => ((p.resource.data?.samples.length ?? 0) > 1 ? loadCharts(p.resource.data!.samples).slice(0, 4) : []), [p.resource.data]);
  return (
    <Grid>
      {charts.map((c) => (
        <Card key={c.title} title={c.title} actions={<Age resource={p.resource} />}>
          <Chart data={c.data} label={c.title} height={130} write={c.write} writeTicks={c.writeTicks} />
        </Card>
      ))}
    </Grid>
  );
}

/** Shows the cluster's size and throughput. */
function ClusterFigures(p: { status: ClusterStatus; latest: ActivitySample | undefined }) {
  const { totals, diskTotal, diskUsed } = { ...p.status, diskTotal: p.status.diskTotalBytes, diskUsed: p.status.diskUsedBytes };
  const l = p.latest;
  return (
    <Grid small>
      <Figure id="rows" name="Rows" value={`${totals.uncounted ? "≥ " : ""}${count(totals.rows)}`} note={`${number(l?.rowsPerSecond ?? totals.rowsPerSecond)} rows/s`} />
      <Figure id="storage" name="Storage" value={bytes(totals.bytes)} note={diskTotal ? `disk ${Math.round((100 * diskUsed) / diskTotal)}% used` : "disk usage unknown"} />
      <Figure id="freshness" name="Freshness lag" value={totals.consuming ? duration(totals.freshnessMillis) : "–"} note="max across partitions" />
      <Figure id="lag" name="Consumer lag" value={totals.consuming ? duration(totals.lagMillis) : "–"} note="max across partitions" />
      <Figure id="queries" name="Query rate" value={l ? unknownOr(l.queriesPerSecond, (n) => `${number(n)}/s`) : "–"} note={!l || l.failedPerSecond < 0 ? "unknown" : l.failedPerSecond > 0 ? `${number(l.failedPerSecond)} errors/s` : "no errors"}
        tone={l && l.failedPerSecond > 0 ? "warn" : "plain"} href={url("cluster", "queries")} />
      <Figure id="latency" name="Query latency" value={l ? (l.p99Millis < 0 ? "–" : duration(l.p99Millis)) : "–"} note="p99" />
    </Grid>
  );
}

function hrefOf(p: ProblemInfo): string {
  if (p.kind === "table") return url("tables", p.subject);
  if (p.kind === "instance") return url("cluster", "instances", p.subject);
  return url("cluster", p.kind === "job" ? "jobs" : "instances");
}

/** Shows cluster health and how to resolve any problems. */
function Health(p: { status: ClusterStatus; known: boolean }) {
  const { problems, problemCount } = p.status;
  if (problemCount === 0 && !p.known) {
    return (
      <Card>
        <p class="warn with-icon" data-health="unknown">
          <Icon name="warning" /> <span>Cluster status is unknown. The cluster was healthy at the last successful check.</span>
        </p>
      </Card>
    );
  }
  if (problemCount === 0) {
    return (
      <Card>
        <p class="good with-icon" data-health="good">
          <Icon name="good" /> <span>Cluster is healthy. All instances are up and no table reports a problem.</span>
        </p>
      </Card>
    );
  }
  return (
    <Card title={problemCount === 1 ? "1 problem needs attention" : `${count(problemCount)} problems need attention`}>
      <ul class="list" data-health="bad">
        {problems.map((x) => (
          <li key={x.subject + x.text}>
            <span class={x.critical ? "bad" : "warn"}>
              <Icon name="warning" />
            </span>
            <div class="what">
              <a href={hrefOf(x)}>{x.subject}</a> {x.text}
              <p class="muted">{x.advice}</p>
            </div>
          </li>
        ))}
      </ul>
      {problemCount > problems.length && <p class="muted">Showing the {problems.length} most severe.</p>}
    </Card>
  );
}
