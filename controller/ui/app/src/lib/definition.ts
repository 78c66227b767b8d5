// Reads and edits a table definition: its schema and configs as one document.
import { call } from "../api/client";
import type { Combined, FieldDoc, SchemaDoc, VersionDiff } from "../api/schema";
import { plural } from "./format";

/** Fetches the definition as written, including both configs of a hybrid table. */
export async function definitionOf(table: string): Promise<Combined> {
  const [combined, configsByType] = await Promise.all([call("GET /tableConfigs/{table}", { table }), call("GET /tables/{table}", { table })]);
  return {
    tableName: combined.tableName,
    schema: combined.schema,
    ...(configsByType.REALTIME ? { realtime: configsByType.REALTIME } : {}),
    ...(configsByType.OFFLINE ? { offline: configsByType.OFFLINE } : {}),
  };
}

/** Updates a live table, or previews the change if dryRun is set. */
export function updateDefinition(table: string, doc: Combined | string, options: { dryRun?: boolean; force?: boolean } = {}): Promise<VersionDiff> {
  return call("PUT /tableConfigs/{table}", { table, dryRun: options.dryRun, force: options.force } as { table: string }, { body: doc });
}

export interface Column {
  field: FieldDoc;
  kind: "time" | "dimension" | "metric";
}

export function columnsOf(schema: SchemaDoc): Column[] {
  const withKind = (kind: Column["kind"], list: FieldDoc[] | undefined) => (list ?? []).map((field) => ({ field, kind }));
  return [...withKind("time", schema.dateTimeFieldSpecs), ...withKind("dimension", schema.dimensionFieldSpecs), ...withKind("metric", schema.metricFieldSpecs)];
}

type Config = { tableIndexConfig?: Record<string, unknown>; fieldConfigList?: { name: string; indexTypes?: string[] }[] };

/** Index types that can be added to a live table, with their config keys and uses. */
export const indexKinds = {
  inverted_index: { list: "invertedIndexColumns", text: "inverted", use: "equality and IN predicates" },
  range_index: { list: "rangeIndexColumns", text: "range", use: "range predicates on numbers and timestamps" },
  bloom_filter: { list: "bloomFilterColumns", text: "bloom", use: "segment pruning for equality predicates" },
  text_index: { list: "textIndexColumns", text: "text", use: "full-text search" },
  json_index: { list: "jsonIndexColumns", text: "JSON", use: "predicates on JSON fields" },
} as const;

export type IndexKind = keyof typeof indexKinds;

/** Returns the definition with an index added to or removed from every config. */
export function withIndex(doc: Combined, column: string, kind: IndexKind, on: boolean): Combined {
  const changed = (config: unknown): unknown => {
    const c = config as Config;
    const list = indexKinds[kind].list;
    const others = ((c.tableIndexConfig?.[list] as string[] | undefined) ?? []).filter((x) => x !== column);
    return { ...c, tableIndexConfig: { ...c.tableIndexConfig, [list]: on ? [...others, column] : others } };
  };
  return { ...doc, ...(doc.realtime ? { realtime: changed(doc.realtime) } : {}), ...(doc.offline ? { offline: changed(doc.offline) } : {}) };
}

/** Returns the configured indexes by column. */
export function configuredIndexes(doc: Combined): Record<string, IndexKind[]> {
  const out: Record<string, IndexKind[]> = {};
  for (const config of [doc.realtime, doc.offline] as (Config | undefined)[]) {
    for (const [kind, k] of Object.entries(indexKinds) as [IndexKind, { list: string }][]) {
      for (const column of (config?.tableIndexConfig?.[k.list] as string[] | undefined) ?? []) {
        if (!out[column]?.includes(kind)) (out[column] ??= []).push(kind);
      }
    }
  }
  return out;
}

/** SQL names of the types in Pinot schemas. */
export const sqlTypes: Record<string, string> = { STRING: "text", INT: "integer", LONG: "bigint", FLOAT: "real", DOUBLE: "double precision", BIG_DECIMAL: "numeric", BOOLEAN: "boolean", TIMESTAMP: "timestamp", JSON: "json", BYTES: "bytea" };

export function sqlTypeOf(field: FieldDoc): string {
  return (sqlTypes[field.dataType] ?? field.dataType.toLowerCase()) + (field.singleValueField === false ? "[]" : "");
}

export type TableType = "realtime" | "offline";

interface TableConfig {
  segmentsConfig?: Record<string, string | undefined>;
}

export interface Retention {
  value: string;
  /** A Pinot time unit, such as DAYS. */
  unit: string;
}

/** Returns the table's config, or both configs of a hybrid table. */
export function configsOf(doc: Combined): [TableType, TableConfig][] {
  return (["realtime", "offline"] as const).filter((type) => doc[type]).map((type) => [type, doc[type] as TableConfig]);
}

export function timeColumnOf(config: TableConfig): string | undefined {
  return config.segmentsConfig?.["timeColumnName"];
}

export function retentionOf(config: TableConfig): Retention | undefined {
  const { retentionTimeValue: value, retentionTimeUnit: unit } = config.segmentsConfig ?? {};
  return unit && Number(value) > 0 ? { value: String(value), unit: unit.toUpperCase() } : undefined;
}

export function retentionText(r: Retention): string {
  return plural(Number(r.value), r.unit.toLowerCase().replace(/s$/, ""));
}

const unitMillis: Record<string, number> = { DAYS: 86_400_000, HOURS: 3_600_000, MINUTES: 60_000, SECONDS: 1000, MILLISECONDS: 1 };

export function retentionMillis(r: Retention): number {
  return Number(r.value) * (unitMillis[r.unit] ?? NaN);
}

/** Returns the definition with a new retention period, or with none if `retention` is undefined. */
export function withRetention(doc: Combined, type: TableType, retention: Retention | undefined): Combined {
  const config = doc[type] as TableConfig;
  return { ...doc, [type]: { ...config, segmentsConfig: { ...config.segmentsConfig, retentionTimeValue: retention?.value, retentionTimeUnit: retention?.unit } } };
}
