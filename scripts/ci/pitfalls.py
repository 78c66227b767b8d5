#!/usr/bin/env python3
"""Mutation tests: reverts the fix for each known pitfall of temporal tables and expects a test to
fail.

usage: scripts/ci/pitfalls.py [WORD]    only the pitfalls whose names contain WORD

Uses `go test -overlay`, so the checkout is not modified.
"""
import json
import pathlib
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
T = "segment/temporal"

# pitfall, file, fix, replacement, package, test
PITFALLS = [
    ("system time from a clock", "controller/state/commitlog/log.go",
     "max(e.Command.TimeMicros, last.GetTimeMicros()+1)", "e.Command.TimeMicros", "controller/state", "TestCommits"),
    ("ends far away and stale keys have all rows read", T + "/lookup.go",
     "*lookUpCost < rows", "*lookUpCost < 0", T, "TestFarEventsCostLittle"),
    ("order within a commit lost by compaction", T + "/order.go",
     "s.seqs != nil && !s.seqs.meta.Sorted", "false", T, "TestResolve"),
    ("writing the same years again takes longer each time", T + "/fold.go",
     "lo := sort.Search(len(f.cells), func(i int) bool { return f.cells[i].to > from })",
     "lo := 0\nfor lo < len(f.cells) && f.cells[lo].to <= from {\nlo++\n}", T, "TestSamePeriodsAgain"),
    ("ASOF JOIN over what was not resolved", T + "/asof_join.go",
     "if put {\n", "if !put {\ncontinue\n} else {\n", T, "TestResolve"),
    ("a correction replaces whole rows", T + "/fold.go",
     "if c.from < from {\n\t\t\tf.buf", "if false {\n\t\t\tf.buf", T, "TestResolve"),
    ("a time that is forgotten gives a part", "broker/scatter/history_horizon.go",
     "if !ok {\n\t\t\treturn known, expiredError(leaf, st, h, uint64(c))", "if !ok {\n\t\t\treturn known, nil", "internal/node", "TestTemporalForgets"),
    ("retention by age, not by answers", T + "/expire.go",
     "f.decide(events, state, k)", "_ = state", T, "TestForgotten"),
    ("maintenance drops what a tag needs", "server/expiry/expiry.go",
     "range h.Pins {", "range h.Pins[:0] {", "internal/node", "TestTemporalForgets"),
    ("the past with the columns of today", "internal/clusterview/state.go",
     "version := t.SchemaAt(commit)", "version := t.SchemaAt(1 << 62)", "internal/node", "TestTemporal"),
    ("corrections all over the past are all read", T + "/zone_map.go",
     "if whole && t.scattered(begin, until) {", "if false {", T, "TestTimesOfBlocks"),
    ("BETWEEN without its end", "broker/scatter/temporal.go",
     "r.To < math.MaxInt64 {\n\t\tr.To++", "r.To < math.MaxInt64 {\n\t\tr.To += 0", "internal/node", "TestTemporalModel"),
    ("equal values make history", "broker/stmt/dml/on_conflict_versioned.go",
     "ins.action = skipUnchanged", "_ = skipUnchanged", "internal/node", "TestTemporal"),
    ("compaction that ignores valid time", "segment/build/sort.go",
     "terms := b.cfg.Table.PartitionBy()", "terms := b.cfg.Table.PartitionBy()[:0]", "segment/build", "TestPartitionBy"),
    ("a Delete goes before what it takes back", T + "/expire.go",
     "case !f.firm[i] && !below.intersects(s):", "case !f.firm[i]:", T, "TestForgotten"),
    ("rollback by moving a pointer", T + "/source.go",
     "if len(s.seen) == 1 && s.seen[0] == (Rows{s.lo, s.hi + 1}) {", "if s.seqs == nil {", T, "TestResolve"),
]


def outcome(path, cure, instead, package, test):
    """Returns None if the test fails without the fix, and otherwise an error message."""
    text = (ROOT / path).read_text()
    if text.count(cure) != 1:
        return f"{path} contains the fix {text.count(cure)} times"
    with tempfile.TemporaryDirectory() as folder:
        changed, overlay = pathlib.Path(folder, "changed.go"), pathlib.Path(folder, "overlay.json")
        changed.write_text(text.replace(cure, instead))
        overlay.write_text(json.dumps({"Replace": {str(ROOT / path): str(changed)}}))
        limit = "20s" if test == "TestSamePeriodsAgain" else "10m"  # it passes within a second, or takes days
        run = subprocess.run(["go", "test", "-vet=off", "-overlay", overlay, "-timeout", limit, "-run", f"^{test}$", "./" + package],
                             cwd=ROOT, capture_output=True, text=True)
    said = run.stdout + run.stderr
    if f"--- FAIL: {test}" in said or limit == "20s" and "test timed out" in said:
        return None
    return f"{test} passes" if run.returncode == 0 else said[-2000:]


def main():
    failed = False
    for name, *mutation in PITFALLS:
        if len(sys.argv) < 2 or sys.argv[1] in name:
            wrong = outcome(*mutation)
            print(f"{name}: {wrong or mutation[-1] + ' fails without the fix'}", flush=True)
            failed = failed or wrong is not None
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
