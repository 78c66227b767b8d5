// Builds a new table definition from the server's suggestion for sample rows.
import type { Combined, Suggestion } from "../api/schema";

export interface Stream {
  kind: "kafka" | "kinesis";
  topic: string;
  /** The Kafka broker list or the Kinesis region. */
  where: string;
  from: "smallest" | "largest";
  /** Additional settings, such as credentials. */
  more?: Record<string, string>;
}

/** Converts stream settings to the table config format. */
export function streamConfigs(s: Stream): Record<string, string> {
  const common = {
    streamType: s.kind,
    [`stream.${s.kind}.topic.name`]: s.topic,
    [`stream.${s.kind}.decoder.class.name`]: "json",
    [`stream.${s.kind}.consumer.prop.auto.offset.reset`]: s.from,
  };
  return { ...common, [s.kind === "kafka" ? "stream.kafka.broker.list" : "region"]: s.where, ...s.more };
}

/** Parses properties: one name = value per line. */
export function settingsOf(text: string): Record<string, string> {
  const lines = text.split("\n").map((l) => l.trim()).filter((l) => l && !l.startsWith("#"));
  return Object.fromEntries(lines.map((line, i) => {
    const at = line.indexOf("=");
    if (at < 1) throw new Error(`Additional settings: entry ${i + 1} must have the form name = value.`);
    return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
  }));
}

/** Returns the first lines of a text file, or none for a binary file. */
export async function firstLines(file: File): Promise<string[]> {
  return isText(file) ? (await file.slice(0, 4000).text()).split(/\r?\n/).filter(Boolean).slice(0, 6) : [];
}

function isText(file: File): boolean {
  return /\.(json|jsonl|ndjson|csv|tsv|txt)$/i.test(file.name);
}

type Config = { tableIndexConfig?: Record<string, unknown>; segmentsConfig?: Record<string, unknown> };

/** Builds the definition of an offline table, or of a real-time table if a stream is given. */
export function documentOf(table: string, s: Suggestion, stream?: Stream): Combined {
  const config = s.config as Config;
  if (!stream) return { tableName: table, schema: s.schema, offline: config };
  return {
    tableName: table,
    schema: s.schema,
    realtime: { ...config, tableName: table, tableType: "REALTIME", tableIndexConfig: { ...config.tableIndexConfig, streamConfigs: streamConfigs(stream) } },
  };
}

/** The sample size for text files. Other formats may have a footer, so they are sent whole. */
const sampleBytes = 4 << 20;

/** Returns the sample for schema inference. Text files are cut at a line boundary. */
export async function sampleOf(file: File): Promise<Blob> {
  if (!isText(file) || file.size <= sampleBytes) return file;
  const part = new Uint8Array(await file.slice(0, sampleBytes).arrayBuffer());
  const end = part.lastIndexOf(10);
  return new Blob([end > 0 ? part.slice(0, end + 1) : part]);
}

/** Derives a table name from a file name. */
export function nameOf(file: string): string {
  const name = file.replace(/\.[^.]*(\.gz)?$/, "").toLowerCase().replace(/[^a-z0-9]+/g, "_").replace(/^_+|_+$/g, "");
  return /^[0-9]/.test(name) ? `t_${name}` : name;
}
