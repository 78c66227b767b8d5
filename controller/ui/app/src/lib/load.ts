import type { ActivitySample } from "../api/schema";
import type { ChartData, Formatter } from "../ui/chart";
import { bytes, duration, number } from "./format";

export interface LoadChart {
  title: string;
  data: ChartData;
  write: Formatter;
}

const percent: Formatter = (n) => `${Math.round(100 * n)}%`;

/** Builds one load chart per metric. Unknown values appear as gaps. */
export function loadCharts(samples: ActivitySample[]): LoadChart[] {
  const x = samples.map((s) => s.timeMillis / 1000);
  const chart = (title: string, write: Formatter, lines: [string, (s: ActivitySample) => number][]): LoadChart => ({
    title,
    write,
    data: { kind: lines.length === 1 ? "area" : "line", time: true, utc: true, x, lines: lines.map(([name, f]) => ({ name, unit: "", values: samples.map((s) => (f(s) < 0 ? null : f(s))) })) },
  });
  return [
    chart("Ingestion rate (rows/s)", number, [["rows/s", (s) => s.rowsPerSecond]]),
    chart("Query rate (queries/s)", number, [["total", (s) => s.queriesPerSecond], ["failed", (s) => s.failedPerSecond]]),
    chart("Max freshness lag", duration, [["freshness", (s) => s.freshnessMillis]]),
    chart("Query latency", duration, [["p50", (s) => s.p50Millis], ["p99", (s) => s.p99Millis]]),
    chart("CPU utilization", percent, [["servers", (s) => s.serverCpu], ["brokers", (s) => s.brokerCpu]]),
    chart("Max consumer lag", duration, [["lag", (s) => s.lagMillis]]),
    chart("Server disk usage", bytes, [["used", (s) => s.diskUsedBytes]]),
  ];
}
