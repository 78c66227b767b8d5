import { expect, test } from "vitest";
import { usesOf } from "./keys";

test("progress is counted by table, and apart for keys of S3", () => {
  const tableInfo = (table: string, segments: number, current: boolean) => ({ table, segments, current, locked: false, bytes: 0, retiredSegments: 0 });
  const uses = usesOf([
    { key: "file:old", tables: [tableInfo("a", 3, false), tableInfo("b", 5, true)] },
    { key: "file:new", tables: [tableInfo("a", 1, true)] },
    { key: "sse-kms:k", tables: [tableInfo("a", 4, true)] },
  ]);
  expect(uses.filter((u) => u.current).map((u) => `${u.table} ${u.done}/${u.total}`)).toEqual(["b 5/5", "a 1/4", "a 4/4"]);
});
