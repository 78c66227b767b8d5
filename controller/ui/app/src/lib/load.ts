import type { ActivitySample } from "../api/schema";
import type { ChartData, Formatter } from "../ui/chart";
import { bytes, duration, formatTicks, number } from "./format";

export interface LoadChart {
  title: string;
  data: ChartData;
  write: Formatter;
  writeTicks: (ticks: number[]) => string[];
}

const formatters = { "": number, ms: duration, bytes, "%": (n: number) => `${Math.round(n)}%` };

/** Builds one load chart per metric. Unknown values appear as gaps. */
export function loadCharts(samples: ActivitySample[]): LoadChart[] {
  const x = samples.map((s) => s.timeMillis / 1000);
  const chart = (title: string, unit: keyof typeof formatters, lines: [string, (s: ActivitySample) => number][]): LoadChart => ({
    title,
    write: formatters[unit],
    writeTicks: (ticks) => formatTicks(ticks, unit),
    data: { kind: lines.length === 1 ? "area" : "line", time: true, utc: true, x, lines: lines.map(([name, f]) => ({ name, unit: "", values: samples.map((s) => (f(s) < 0 ? null : f(s))) })) },
  });
  return [
    chart("Ingestion rate (rows/s)", "", [["rows/s", (s) => s.rowsPerSecond]]),
    chart("Query rate (queries/s)", "", [["total", (s) => s.queriesPerSecond], ["failed", (s) => s.failedPerSecond]]),
    chart("Max freshness lag", "ms", [["freshness", (s) => s.freshnessMillis]]),
    chart("Query latency", "ms", [["p50", (s) => s.p50Millis], ["p99", (s) => s.p99Millis]]),
    chart("CPU utilization", "%", [["servers", (s) => 100 * s.serverCpu], ["brokers", (s) => 100 * s.brokerCpu]]),
    chart("Max consumer lag", "ms", [["lag", (s) => s.lagMillis]]),
    chart("Server disk usage", "bytes", [["used", (s) => s.diskUsedBytes]]),
  ];
}
