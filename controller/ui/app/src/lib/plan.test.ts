import { expect, test } from "vitest";
import { explainPrefix, readPlan } from "./plan";

const plan = JSON.stringify([{
  Plan: {
    "Node Type": "Limit", "Actual Total Time": 2, "Actual Rows": 5, "Actual Loops": 1, Count: "5",
    Plans: [{
      "Node Type": "Partial Aggregate", "Relation Name": "t", "Actual Total Time": 1.5, "Actual Rows": 9, "Actual Loops": 1, Filter: "(a > 2)",
      Details: [
        "Server_h_1: 3 segments, 1 pruned, 1 matched, 90 of 100 rows scanned, peak 0 kB; no other replica",
        "t__0__0: 90 of 100 rows, dense group-by, 0.739 ms; filter (a > 2) by id scan",
        "t__0__1: time range (50 rows)",
        "something new",
      ],
    }],
  },
  Segments: "1 pruned by broker", "Execution Time": 2.2,
}]);

test("a plan has operators, servers and segments", () => {
  const p = readPlan(plan);
  expect(p.total).toBe(2.2);
  expect(p.steps.map((s) => [s.name, s.depth, s.time, s.rows])).toEqual([["Limit", 0, 0.5, 5], ["Partial Aggregate", 1, 1.5, 9]]);
  expect(p.steps[1]!.facts).toEqual([["Filter", "(a > 2)"], ["", "something new"]]);
  expect(p.servers).toEqual([{ server: "Server_h_1", segments: 3, pruned: 1, matched: 1, scanned: 90, rows: 100, note: "peak 0 kB; no other replica" }]);
  expect(p.segments.map((s) => [s.segment, s.matched, s.time, s.how])).toEqual([["t__0__0", 90, 0.739, "dense group-by; filter (a > 2) by id scan"], ["t__0__1", -1, 0, "time range"]]);
  expect(p.summary).toEqual([["Segments", "1 pruned by broker"]]);
});

test("only what reads is run for its plan", () => {
  expect(explainPrefix("SELECT 'delete'")).toContain("ANALYZE");
  expect(explainPrefix("-- all\nWITH x AS (SELECT 1) TABLE x")).toContain("ANALYZE");
  expect(explainPrefix("DELETE FROM t")).not.toContain("ANALYZE");
  expect(explainPrefix("WITH x AS (DELETE FROM t RETURNING *) SELECT * FROM x")).not.toContain("ANALYZE");
});
