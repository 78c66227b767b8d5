import { expect, test } from "vitest";
import type { Combined } from "../api/schema";
import { scheduleText } from "../pages/cluster/scaling";
import { tenantsOf } from "../pages/cluster/tenants";
import { configsOf, retentionOf, retentionText, configuredIndexes, withIndex, withRetention } from "./definition";
import { compareRecord, condition, matchColumns, parseRecord } from "./find";
import { documentOf, nameOf, sampleOf, streamConfigs } from "./newtable";
import { recordText } from "./records";
import { identifier, literal } from "./sql";

test("SQL quotes whatever is in a value", () => {
  expect(literal("it's")).toBe("'it''s'");
  expect(identifier('a"b')).toBe('"a""b"');
  expect(condition([["a", 1], ["b", null], ["c", "x' OR 1=1 --"]])).toBe(`"a" = '1' AND "b" IS NULL AND "c" = 'x'' OR 1=1 --'`);
});

test("records are read as JSON and as pairs", () => {
  expect(parseRecord('{"a": 1}')).toEqual({ a: 1 });
  expect(parseRecord("a = 1, b: 'x, y'\nc=")).toEqual({ a: "1", b: "x, y", c: "" });
  expect(() => parseRecord("only words")).toThrow("column = value");
});

test("fields are matched to columns, including time columns", () => {
  const schema = {
    schemaName: "t",
    dimensionFieldSpecs: [{ name: "userid", dataType: "STRING" }, { name: "doc", dataType: "JSON" }, { name: "list", dataType: "STRING", singleValueField: false }],
    dateTimeFieldSpecs: [{ name: "at", dataType: "TIMESTAMP" }],
  };
  expect(matchColumns({ userId: "7", doc: { x: 1 }, list: ["a"], at: "2026", other: 1 }, schema)).toEqual({ pairs: [["userid", "7"], ["at", "2026"]], ignored: ["doc", "list", "other"] });
});

test("rejected records are compared by field, not by substring", () => {
  expect(compareRecord('{"b": "x", "a": 20}', { a: 20, b: "x" })).toBe("exact");
  expect(compareRecord('{"a": 20, "b": "x"}', { a: "20" })).toBe("partial");
  expect(compareRecord('{"a": 1, "at": "2026"}', { a: 20 })).toBeUndefined();
  expect(compareRecord('{"id": 9007199254740992}', parseRecord('{"id": 9007199254740993}'))).toBeUndefined();
});

test("retention is changed in one config of a hybrid table", () => {
  const config = { segmentsConfig: { timeColumnName: "at", retentionTimeValue: "1", retentionTimeUnit: "DAYS" } };
  const doc = { tableName: "t", schema: {}, realtime: config, offline: config };
  const periods = (d: Combined) => configsOf(d).map(([, c]) => retentionOf(c)).map((r) => r && retentionText(r));
  expect(periods(withRetention(doc, "offline", { value: "6", unit: "HOURS" }))).toEqual(["1 day", "6 hours"]);
  expect(periods(withRetention(doc, "realtime", undefined))).toEqual([undefined, "1 day"]);
});

test("an index is added to both halves, once, and taken away", () => {
  const doc = { tableName: "t", schema: {}, realtime: { a: 1 }, offline: { tableIndexConfig: { invertedIndexColumns: ["x"], loadMode: "MMAP" } } };
  const more = withIndex(withIndex(doc, "y", "inverted_index", true), "y", "inverted_index", true);
  expect(more.offline).toEqual({ tableIndexConfig: { invertedIndexColumns: ["x", "y"], loadMode: "MMAP" } });
  expect(configuredIndexes(more)).toEqual({ x: ["inverted_index"], y: ["inverted_index"] });
  expect(withIndex(more, "x", "inverted_index", false).realtime).toEqual({ a: 1, tableIndexConfig: { invertedIndexColumns: ["y"] } });
});

test("a proposal for a file becomes one for a stream", () => {
  const stream = { kind: "kafka" as const, topic: "orders", where: "k:9092", from: "smallest" as const };
  const doc = documentOf("o", { schema: {}, notes: [], config: { tableName: "o", tableType: "OFFLINE", tableIndexConfig: { sortedColumn: ["a"] } } }, stream);
  expect(doc.offline).toBeUndefined();
  expect(doc.realtime).toMatchObject({ tableType: "REALTIME", tableIndexConfig: { sortedColumn: ["a"], streamConfigs: streamConfigs(stream) } });
  expect(nameOf("My Orders (2026).csv")).toBe("my_orders_2026");
  expect(nameOf("2026.parquet")).toBe("t_2026");
});

test("a sample ends with a whole line", async () => {
  const line = `${"x".repeat(999)}\n`;
  const part = await sampleOf(new File([line.repeat(5000)], "a.csv"));
  expect(part.size % 1000).toBe(0);
  expect(part.size).toBeLessThan(5_000_000);
  expect((await sampleOf(new File([line.repeat(5000)], "a.parquet"))).size).toBe(5_000_000);
});

test("the bytes of a record are text again", () => {
  expect(recordText("\\x7b22c3a9227d")).toBe('{"é"}');
  expect(recordText("plain words")).toBe("plain words");
  expect(recordText(null)).toBe("");
});

test("tenants come from tags, schedules from fields", () => {
  expect(tenantsOf([{ id: "s", role: "SERVER", tags: ["a_OFFLINE", "a_REALTIME"] }, { id: "b", role: "BROKER", tags: ["a_BROKER"] }, { id: "c", role: "CONTROLLER", tags: ["x"] }]))
    .toEqual([{ name: "a", brokers: ["b"], servers: ["s"] }]);
  expect(scheduleText({ name: "n", role: "server", tenant: "", replicas: "3", cron: "1 2 * * *", for: "2h" })).toBe("role=server; replicas=3; cron=1 2 * * *; for=2h");
});
