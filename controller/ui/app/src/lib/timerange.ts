// Time ranges of dashboards, in the API's syntax: a duration that ends now, such as "15m", or two
// RFC 3339 timestamps separated by a slash.

export const presets = ["1m", "5m", "15m", "1h", "6h", "24h", "7d", "30d", "90d", "365d"];

const units: Record<string, [name: string, seconds: number]> = { m: ["minute", 60], h: ["hour", 3600], d: ["day", 86_400] };
const relative = /^(\d+)([mhd])$/;

/** Returns the start and end of a range in epoch ms, or undefined if the range is invalid. */
export function boundsOf(range: string, now = Date.now()): [number, number] | undefined {
  const m = relative.exec(range);
  const [from = NaN, to = NaN] = m ? [now - Number(m[1]) * units[m[2]!]![1] * 1000, now] : range.split("/").map(Date.parse);
  return from < to && !Number.isNaN(new Date(from).getTime()) ? [from, to] : undefined;
}

export function rangeLabel(range: string): string {
  const m = relative.exec(range);
  if (m) return m[1] === "1" ? `Last ${units[m[2]!]![0]}` : `Last ${m[1]} ${units[m[2]!]![0]}s`;
  const bounds = boundsOf(range);
  return bounds ? `${bounds.map((t) => new Date(t).toISOString().slice(0, 16).replace("T", " ")).join(" to ")} UTC` : range;
}

/** In seconds. Keep in sync with bucketWidths and maxBuckets in controller/dashboard. */
const bucketWidths = [1, 5, 15, 60, 300, 900, 3600, 10_800, 43_200, 86_400, 604_800, 2_419_200, 31_449_600];
const maxBuckets = 300;

/** Returns the values of {from}, {to} and {interval}, for running a panel's query outside its dashboard. */
export function timeParameters(range: string | undefined, now = Date.now()): Record<string, string> {
  const bounds = range ? boundsOf(range, now) : undefined;
  if (!bounds) return {};
  const [from, to] = bounds;
  const width = bucketWidths.find((w) => (to - from) / 1000 <= w * maxBuckets) ?? bucketWidths.at(-1);
  const literal = (ms: number) => new Date(ms).toISOString().replace("T", " ").replace("Z", "+00");
  return { from: literal(from), to: literal(to), interval: `${width} seconds` };
}
