import { expect, test } from "vitest";
import { axesOf, rowVersionsOf } from "./history";

const rows = {
  names: ["bond", "rate", "vf", "vt", "sys_from", "sys_to", "asserted_at", "author", "message"],
  types: [],
  rows: [
    ["XS1", "4.00", "2024-01-01", "2024-01-11", 1, 3, "", "ann", null],
    ["XS1", "4.25", "2024-01-11", "infinity", 3, null, "", "ann", null],
  ],
};

test("pieces of knowledge have a place on both axes", () => {
  const pieces = rowVersionsOf(rows, { keyColumns: ["BOND"], mode: "PERIOD", validFrom: "vf", validTo: "vt" });
  expect(pieces.map((p) => [p.text, p.y0, p.y1, p.x1])).toEqual([["4.00", 1, 3, Date.UTC(2024, 0, 11) / 1000], ["4.25", 3, Infinity, Infinity]]);
  const a = axesOf(pieces);
  expect(a.ys).toEqual([1, 3]);
  expect([a.y(1), a.y(3), a.y(Infinity)]).toEqual([0, 0.5, 1]);
  expect([a.x(pieces[0]!.x0), a.x(pieces[0]!.x1), a.x(Infinity)]).toEqual([0, 0.92, 1]);
});
