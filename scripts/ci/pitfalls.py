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

# Each entry is (pitfall name, file, code of the fix, code that reverts it, package, test).
PITFALLS = [
    ("non-monotonic system time", "controller/state/commit_log.go",
     "max(e.Command.TimeMicros, last.GetTimeMicros()+1)", "e.Command.TimeMicros + 0*last.GetTimeMicros()", "controller/state", "TestCommits"),
    ("distant period ends and stale keys force a full scan", T + "/asof_lookup.go",
     "*lookUpCost < rows", "*lookUpCost < 0", T, "TestInstantQueryAvoidsFullScan"),
    ("compaction loses the order within a commit", T + "/scan_order.go",
     "s.seqs != nil && !s.seqs.meta.Sorted", "false", T, "TestResolve"),
    ("rewriting the same periods takes quadratic time", T + "/history_fold.go",
     "lo := sort.Search(len(f.cells), func(i int) bool { return f.cells[i].to > from })",
     "lo := 0\nfor lo < len(f.cells) && f.cells[lo].to <= from {\nlo++\n}", T, "TestRewritingIntervalsIsNotQuadratic"),
    ("ASOF JOIN reads unresolved events", T + "/asof_join.go",
     "if put {\n", "if !put {\ncontinue\n} else {\n", T, "TestResolve"),
    ("a partial correction replaces the whole period", T + "/history_fold.go",
     "if c.from < from {\n\t\t\tf.buf", "if false {\n\t\t\tf.buf", T, "TestResolve"),
    ("reading expired history returns a partial result", "broker/scatter/history_horizon.go",
     "if !ok {\n\t\t\treturn known, expiredError(leaf, st, h, uint64(c))", "if !ok {\n\t\t\treturn known, nil", "node", "TestTemporalHistoryRetention"),
    ("retention ignores row visibility", T + "/expire.go",
     "col.retainEffective(events, state, r)", "_ = state", T, "TestExpiredPreservesRetainedResults"),
    ("expiry drops rows pinned by a tag", "server/expiry/expiry.go",
     "{recent}, h.Pins...)", "{recent}, h.Pins[:0]...)", "node", "TestTemporalHistoryRetention"),
    ("time travel uses the current schema", "api/clusterview/state.go",
     "t.SchemaAt(commit)", "t.SchemaAt(1 << 62)", "node", "TestTemporal"),
    ("scattered corrections defeat block pruning", T + "/zone_map.go",
     "if whole && m.scattered(begin, until) {", "if false {", T, "TestZoneMapPruning"),
    ("BETWEEN excludes its upper bound", "broker/scatter/time_travel.go",
     "r.To < math.MaxInt64 {\n\t\tr.To++", "r.To < math.MaxInt64 {\n\t\tr.To += 0", "node", "TestTemporalModel"),
    ("unchanged values create new versions", "broker/stmt/dml/on_conflict_versioned.go",
     "ins.action = skipUnchanged", "_ = skipUnchanged", "node", "TestTemporal"),
    ("compaction ignores valid time", "segment/build/sort.go",
     "terms := b.cfg.Table.PartitionBy()", "terms := b.cfg.Table.PartitionBy()[:0]", "segment/build", "TestPartitionBy"),
    ("a tombstone expires before the rows that it deletes", T + "/expire.go",
     "case !col.firm[i] && !below.intersects(s):", "case !col.firm[i]:", T, "TestExpiredPreservesRetainedResults"),
    ("rolled-back rows remain visible", T + "/source.go",
     "if len(s.seen) == 1 && s.seen[0] == (Rows{s.lo, s.hi + 1}) {", "if s.seqs == nil {", T, "TestResolve"),
]


def run_mutation(path, fix, replacement, package, test):
    """Returns None if the test fails without the fix, and otherwise an error message."""
    text = (ROOT / path).read_text()
    if text.count(fix) != 1:
        return f"{path} contains the fix {text.count(fix)} times"
    with tempfile.TemporaryDirectory() as temp_dir:
        mutant, overlay = pathlib.Path(temp_dir, "changed.go"), pathlib.Path(temp_dir, "overlay.json")
        mutant.write_text(text.replace(fix, replacement))
        overlay.write_text(json.dumps({"Replace": {str(ROOT / path): str(mutant)}}))
        # TestRewritingIntervalsIsNotQuadratic takes under a second with its fix and days without it.
        timeout = "20s" if test == "TestRewritingIntervalsIsNotQuadratic" else "10m"
        run = subprocess.run(["go", "test", "-vet=off", "-overlay", overlay, "-timeout", timeout, "-run", f"^{test}$", "./" + package],
                             cwd=ROOT, capture_output=True, text=True)
    output = run.stdout + run.stderr
    if f"--- FAIL: {test}" in output or timeout == "20s" and "test timed out" in output:
        return None
    return f"{test} passes" if run.returncode == 0 else output[-2000:]


def main():
    failed = False
    for name, *mutation in PITFALLS:
        if len(sys.argv) < 2 or sys.argv[1] in name:
            error = run_mutation(*mutation)
            print(f"{name}: {error or mutation[-1] + ' fails without the fix'}", flush=True)
            failed = failed or error is not None
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
