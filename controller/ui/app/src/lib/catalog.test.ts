import { expect, test } from "vitest";
import { substituteFilters, quoted, tablesIn, qualifiedName } from "./catalog";

const all = [
  { schema: "public", name: "orders", view: false },
  { schema: "public", name: "Big Table", view: false },
  { schema: "system", name: "queries", view: true },
];
const found = (sql: string) => tablesIn(sql, all).map((f) => `${f.table.name} ${f.alias}`);

test("the tables of a statement are found with their aliases", () => {
  expect(found("SELECT  FROM orders")).toEqual(["orders orders"]);
  expect(found('SELECT o. FROM Orders AS o JOIN "Big Table" b ON true, system.queries WHERE x')).toEqual(["orders o", "Big Table b", "queries queries"]);
  expect(found("SELECT 'orders' -- orders\nFROM x /* orders */")).toEqual([]);
  expect(found("SELECT 1 FROM orders LEFT JOIN orders two ON true")).toEqual(["orders orders", "orders two"]);
});

test("names are quoted where SQL needs it", () => {
  expect([quoted("userID"), quoted("order"), quoted('a"b'), quoted("a-b")]).toEqual(["userID", '"order"', '"a""b"', '"a-b"']);
  expect(qualifiedName(all[2]!)).toBe("system.queries");
});

test("filters are written into a query as texts", () => {
  expect(substituteFilters("SELECT '{a}' WHERE {a} IS NULL OR x = {b} -- {b}", { b: "it's" })).toBe("SELECT '{a}' WHERE NULL IS NULL OR x = 'it''s' -- {b}");
});
