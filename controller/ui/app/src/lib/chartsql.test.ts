import { expect, test } from "vitest";
import { chartSql, timeExpression } from "./chartsql";
import { formatExact, formatTicks, percentage, withUnit } from "./format";
import { settingsOf } from "./newtable";

test("times are found in the forms that schemas have", () => {
  const f = (dataType: string, format?: string) => timeExpression({ name: "at", dataType, ...(format ? { format } : {}) });
  for (const type of ["TIMESTAMP", "TIMESTAMPTZ", "DATE"]) expect(f(type)).toBe("at");
  expect(f("LONG", "1:MILLISECONDS:EPOCH")).toBe("to_timestamp(at / 1000)");
  expect(f("INT", "EPOCH|SECONDS|1")).toBe("to_timestamp(at)");
  for (const other of [f("LONG"), f("LONG", "5:MINUTES:EPOCH"), f("STRING", "SIMPLE_DATE_FORMAT|yyyy")]) expect(other).toBeUndefined();
});

test("names in the query of a chart are quoted", () => {
  expect(chartSql({ table: "shop.Orders", measure: "sum", measureColumn: 'a"b', by: { name: "x; DROP", dataType: "STRING" }, per: "day" }))
    .toBe('SELECT "x; DROP", sum("a""b") AS "sum_a""b"\nFROM shop.Orders\nGROUP BY 1 ORDER BY 2 DESC LIMIT 20');
});

test("a single value is not rounded", () => {
  expect([46_012, 99.96, 1234.5678, 0.1 + 0.2, 3e12, "-9007199254740993.50"].map(formatExact)).toEqual(["46,012", "99.96", "1,234.5678", "0.3", "3,000,000,000,000", "-9,007,199,254,740,993.50"]);
  expect(formatTicks([99.95, 99.96])).toEqual(["99.95", "99.96"]);
  expect([0.9996, 1, 0.0001].map(percentage)).toEqual([">99.9%", "100.0%", "<0.1%"]);
});

test("values are shown with their unit", () => {
  expect([withUnit(99.96, "%"), withUnit(-1200, "$"), withUnit(2500, "bytes"), withUnit(-2, "s"), withUnit(3, "req/s")]).toEqual(["99.96%", "-$1,200", "2.50 kB", "-2.0 s", "3 req/s"]);
});

test("settings are read as in a properties file, and a fault does not repeat a password", () => {
  expect(settingsOf('# x\n a.b = c="d=e"; \n\n')).toEqual({ "a.b": 'c="d=e";' });
  expect(() => settingsOf("a=1\nsecret")).toThrow(/^Additional settings: entry 2 must have the form name = value\.$/);
});

test("panel values are rounded, but keep their integer part and never become zero", () => {
  expect(["338.5458900000000000", 12.5, 0.5].map((n) => withUnit(n, "$"))).toEqual(["$338.55", "$12.50", "$0.50"]);
  expect(["9007199254740993", 0.00012345678, 1e-30, "NaN"].map((n) => withUnit(n, ""))).toEqual(["9,007,199,254,740,993", "0.000123", "1.00e-30", "NaN"]);
});

test("the ticks of an axis share one format", () => {
  expect(formatTicks([-500, 0, 500, 1000], "$")).toEqual(["-$0.5K", "$0", "$0.5K", "$1.0K"]);
  expect(formatTicks([500, 1000], "ms")).toEqual(["0.5 s", "1.0 s"]);
  expect(formatTicks([5e6, 1e7], "bytes")).toEqual(["5 MB", "10 MB"]);
});
