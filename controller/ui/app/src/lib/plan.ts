// Parses EXPLAIN (ANALYZE, FORMAT JSON) into operator timings and server and segment statistics.

export interface Step {
  name: string;
  table: string;
  /** Output rows, estimated if the plan was not executed. */
  rows: number;
  /** Time in ms, excluding child operators. */
  time: number;
  depth: number;
  /** Other properties, by name. */
  facts: [string, string][];
}

export interface ServerWork {
  server: string;
  segments: number;
  pruned: number;
  matched: number;
  scanned: number;
  rows: number;
  note: string;
}

export interface SegmentWork {
  server: string;
  segment: string;
  /** -1 if the segment was pruned. */
  matched: number;
  rows: number;
  /** Time spent on the segment, in ms. */
  time: number;
  how: string;
}

export interface Plan {
  ran: boolean;
  /** Total time, in ms. */
  total: number;
  steps: Step[];
  summary: [string, string][];
  servers: ServerWork[];
  segments: SegmentWork[];
}

type Node = Record<string, unknown> & { Plans?: Node[] };

const knownKeys = new Set(["Node Type", "Relation Name", "Plans", "Details", "Startup Cost", "Total Cost", "Plan Rows", "Plan Width", "Actual Startup Time", "Actual Total Time", "Actual Rows", "Actual Loops"]);

export function readPlan(json: string): Plan {
  const top = (JSON.parse(json) as Record<string, unknown>[])[0]!;
  const root = top["Plan"] as Node;
  const out: Plan = { ran: "Actual Total Time" in root, total: Number(top["Execution Time"] ?? 0), steps: [], summary: [], servers: [], segments: [] };
  for (const [k, v] of Object.entries(top)) if (k !== "Plan" && k !== "Execution Time") out.summary.push([k, textOf(v)]);
  visit(root, 0, out);
  return out;
}

function visit(n: Node, depth: number, out: Plan) {
  const below = n.Plans ?? [];
  const time = (x: Node) => Number(x["Actual Total Time"] ?? 0) * Number(x["Actual Loops"] ?? 1);
  const facts: [string, string][] = Object.entries(n).flatMap(([k, v]) => (knownKeys.has(k) ? [] : [[k, k === "Memory" ? `${textOf(v)} kB` : textOf(v)]]));
  for (const line of (n["Details"] as string[] | undefined) ?? []) if (!detail(line, out)) facts.push(["", line]);
  out.steps.push({
    name: String(n["Node Type"]),
    table: String(n["Relation Name"] ?? ""),
    rows: Number(n["Actual Rows"] ?? n["Plan Rows"] ?? 0),
    time: Math.max(0, time(n) - below.reduce((sum, x) => sum + time(x), 0)),
    depth,
    facts,
  });
  for (const x of below) visit(x, depth + 1, out);
}

function textOf(v: unknown): string {
  return Array.isArray(v) ? v.map(textOf).join(", ") : typeof v === "object" ? JSON.stringify(v) : String(v);
}

const server = /^(\S+): (\d+) segments, (\d+) pruned, (\d+) matched, (\d+) of (\d+) rows scanned(?:[,;] )?(.*)$/;
const segment = /^(\S+): (\d+) of (\d+) rows, (.*?), ([\d.]+) ms(?:; (.*))?$/;
const skippedSegment = /^(\S+): (.*) \((\d+) rows\)$/;

/** Parses a server or segment line into `out`. Returns false for other lines. */
function detail(line: string, out: Plan): boolean {
  let m = server.exec(line);
  if (m) {
    out.servers.push({ server: m[1]!, segments: Number(m[2]), pruned: Number(m[3]), matched: Number(m[4]), scanned: Number(m[5]), rows: Number(m[6]), note: m[7]! });
    return true;
  }
  const at = out.servers[out.servers.length - 1]?.server ?? "";
  m = segment.exec(line);
  if (m) {
    out.segments.push({ server: at, segment: m[1]!, matched: Number(m[2]), rows: Number(m[3]), time: Number(m[5]), how: [m[4], m[6]].filter(Boolean).join("; ") });
    return true;
  }
  m = skippedSegment.exec(line);
  if (m) out.segments.push({ server: at, segment: m[1]!, matched: -1, rows: Number(m[3]), time: 0, how: m[2]! });
  return m !== null;
}

/** Builds an EXPLAIN statement, with ANALYZE only for read-only queries. */
export function explainPrefix(sql: string): string {
  const text = sql.replace(/--[^\n]*|'(?:[^']|'')*'/g, " ");
  const readOnly = /^[\s(]*(select|with|values|table)\b/i.test(text) && !/\b(insert|update|delete|merge|into|erase|put)\b/i.test(text);
  return readOnly ? "EXPLAIN (ANALYZE, FORMAT JSON) " : "EXPLAIN (FORMAT JSON) ";
}
