import { expect, test, vi } from "vitest";
import { buildUrl, advice, ApiError, errorText } from "../api/client";
import { searchTargets } from "../app/palette";
import { match } from "../app/routes";
import { fieldOf } from "../ui/form";
import { filtered, sorted, widths, windowOf } from "../ui/rows";
import { isStale, nextDelay, Source } from "./data";
import { bytes, duration, number } from "./format";
import { parseLocation, url } from "./router";
import { rangeLabel, timeParameters } from "./timerange";

test("addresses hold any name, and are read back", () => {
  const at = url("tables", "a/b <c>?", "segments");
  expect(at).toBe("/ui/tables/a%2Fb%20%3Cc%3E%3F/segments");
  expect(parseLocation({ pathname: at, search: "?q=1" }).parts).toEqual(["tables", "a/b <c>?", "segments"]);
  expect(parseLocation({ pathname: "/", search: "" }).parts).toEqual([]);
  expect(parseLocation({ pathname: "/ui/tables/100%", search: "" }).parts).toEqual(["tables", "100%"]);
});

test("routes", () => {
  const load = () => Promise.reject();
  const all = [{ path: "", load }, { path: "tables", load }, { path: "tables/:table/:tab?", load }];
  expect(match([], all)?.route).toBe(all[0]);
  expect(match(["tables"], all)?.route).toBe(all[1]);
  expect(match(["tables", "x"], all)?.at).toEqual({ table: "x" });
  expect(match(["tables", "x", "segments"], all)?.at).toEqual({ table: "x", tab: "segments" });
  expect(match(["tables", "x", "y", "z"], all)).toBeUndefined();
});

test("parameters fill the path first and then the query", () => {
  expect(buildUrl("/v1/tables/{table}/segments", { table: "a b", type: "realtime", limit: undefined })).toBe("/v1/tables/a%20b/segments?type=realtime");
});

test("errors keep the server's words and say what to do", () => {
  expect(errorText(400, '{"code":400,"error":"no table \\"x\\""}')).toBe('no table "x"');
  expect(errorText(400, '{"exceptions":[{"errorCode":710,"message":"no column"}]}')).toBe("no column");
  expect(errorText(502, "")).toBe("HTTP status 502");
  for (const status of [0, 400, 401, 403, 404, 409, 500, 503]) expect(advice(new ApiError(status, ""))).not.toBe("");
});

test("an error stands at the field that it speaks of", () => {
  const fields = [{ name: "username", label: "User name" }, { name: "role", label: "Role" }];
  expect(fieldOf('role must be ADMIN or USER, not "x"', fields)).toBe("role");
  expect(fieldOf("username has 1 to 63 bytes; its role counts", fields)).toBe("username");
  expect(fieldOf("no leader", fields)).toBeUndefined();
});

test("rows are sorted with those without a value last", () => {
  const rows = [{ n: 2 }, { n: null }, { n: 10 }, { n: 1 }];
  expect(sorted(rows, (r) => r.n, false).map((r) => r.n)).toEqual([1, 2, 10, null]);
  expect(sorted(rows, (r) => r.n, true).map((r) => r.n)).toEqual([10, 2, 1, null]);
  expect(sorted(["1.5", "-2", "1.25", "-10"], (r) => r, false)).toEqual(["-10", "-2", "1.25", "1.5"]);
  expect(sorted(["s10", "s9"], (r) => r, false)).toEqual(["s9", "s10"]);
});

test("each word of a filter must stand in the row", () => {
  const rows = [["Web", "ONLINE"], ["web", "ERROR"]];
  const values = [(r: string[]) => r[0], (r: string[]) => r[1]];
  expect(filtered(rows, values, "web err")).toEqual([rows[1]]);
});

test("of a long table only what is seen is drawn", () => {
  const { first, last } = windowOf(100_000, 32_000, 560, 32);
  expect(first).toBeLessThanOrEqual(1000);
  expect(last).toBeGreaterThanOrEqual(1018);
  expect(last - first).toBeLessThan(60);
  expect(windowOf(10, 5000, 560, 32)).toEqual({ first: 10, last: 10 });
  expect(widths([["x".repeat(500)]], [{ head: "a", value: (r) => r[0] }])).toEqual([48]);
});

test("pauses grow while the server does not answer", () => {
  expect(nextDelay(2000, 0)).toBe(2000);
  expect(nextDelay(2000, 2)).toBe(8000);
  expect(nextDelay(2000, 50)).toBe(30_000);
  expect(nextDelay(0, 0)).toBe(0);
  expect(nextDelay(0, 1)).toBe(2000);
});

test("data stays beside an error and becomes stale", async () => {
  vi.useFakeTimers();
  vi.stubGlobal("document", { hidden: false });
  let fail = false;
  const source = new Source(async () => {
    if (fail) throw new Error("gone");
    return 1;
  });
  const leave = source.join(() => {}, 1000);
  await vi.advanceTimersByTimeAsync(10);
  expect(source.state.data).toBe(1);
  expect(isStale(source.state, Date.now())).toBe(false);
  fail = true;
  await vi.advanceTimersByTimeAsync(20_000);
  expect(source.state.data).toBe(1);
  expect(source.state.error?.message).toBe("gone");
  expect(isStale(source.state, Date.now())).toBe(true);
  fail = false;
  await vi.advanceTimersByTimeAsync(31_000);
  expect(source.state.error).toBeUndefined();
  leave();
  vi.useRealTimers();
});

test("the palette finds by any word, beginnings first", () => {
  const t = (text: string) => ({ text, kind: "table", icon: "tables" as const, href: text });
  expect(searchTargets([t("old_events"), t("events"), t("users")], "ev").map((x) => x.text)).toEqual(["events", "old_events"]);
});

test("numbers are readable", () => {
  expect(bytes(999)).toBe("999 B");
  expect(bytes(1_234_567)).toBe("1.23 MB");
  expect(duration(-1)).toBe("unknown");
  expect(duration(61_000)).toBe("1 min 1 s");
  expect(number(1234)).toBe("1,234");
  expect(number(0.12345)).toBe("0.123");
  expect(number(12_345_678)).toBe("12.3 M");
});

test("time ranges become query parameters", () => {
  expect(timeParameters("7d", Date.UTC(2026, 0, 8))).toEqual({ from: "2026-01-01 00:00:00.000+00", to: "2026-01-08 00:00:00.000+00", interval: "3600 seconds" });
  expect(timeParameters("soon")).toEqual({});
  expect(rangeLabel("2026-01-01T09:00:00+09:00/2026-01-02T00:00:00Z")).toBe("2026-01-01 00:00 to 2026-01-02 00:00 UTC");
});

test("links to the documentation name existing pages", () => {
  const pages = Object.keys(import.meta.glob("../../../../../docs/*/*.md")).map((path) => path.split("/docs/").at(-1));
  const sources = Object.values(import.meta.glob<string>("../pages/**/*.tsx", { query: "?raw", import: "default", eager: true }));
  const linked = sources.flatMap((text) => text.split("\n")).filter((line) => /\bdocs[=:]/.test(line)).flatMap((line) => [...line.matchAll(/"([a-z-]+\/[a-z0-9-]+)"/g)].map((m) => `${m[1]}.md`));
  expect(linked.length).toBeGreaterThan(20);
  expect(linked.filter((page) => !pages.includes(page))).toEqual([]);
});

test("a mutation during a fetch causes another fetch", async () => {
  let stored = "old";
  const source = new Source(async () => stored);
  void source.refresh();
  stored = "new";
  await source.invalidate();
  expect(source.state.data).toBe("new");
});
