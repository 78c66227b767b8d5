#!/usr/bin/env bash
# Reports statement coverage by package, and fails if it is below the project's minimum.
# Usage: cover.sh DIR, where DIR holds the coverage counters of `make cover`.
#
# A statement counts as covered if a test of any package executes it. Generated code, benchmarks and
# test support are excluded. DIR/profile.txt can be browsed with `go tool cover -html`.
set -euo pipefail
dir=$1

min_total=80
min_core=70
# The packages of the query and write paths.
core='^(broker|query|segment|server|ingest|controller/(state|raft|proposer)|internal/(column|rowblock|resource|json))(/|$)'
excluded='^(api/pb|bench|cmd/alluvium-bench|examples|test|internal/(testutil|pages))(/|$)|(test|fake|/testengine|/testseg|/sqlcompare)$'

"${GO:-go}" tool covdata textfmt -i "$dir" -o "$dir/profile.txt"

# After the header, each line of the profile is "file:range statements count".
awk -v module="$("${GO:-go}" list -m)/" -v core="$core" -v excluded="$excluded" -v min_core=$min_core -v min_total=$min_total '
  function report(name, covered, total, minimum,    percent) {
    percent = 100 * covered / total
    if (percent < minimum) failed = 1
    return sprintf("%-42s %5.1f%% of %6d statements%s", name, percent, total, percent < minimum ? "  FAIL: below " minimum "%" : "")
  }
  NR > 1 && $2 > 0 {
    package = substr($1, length(module) + 1)
    sub("/[^/]*$", "", package)
    if (package ~ excluded) next
    total[package] += $2; all += $2
    if ($3 > 0) { covered[package] += $2; all_covered += $2 }
  }
  END {
    for (package in total) print report(package, covered[package], total[package], package ~ core ? min_core : 0) | "sort"
    close("sort")
    print report("total", all_covered, all, min_total)
    exit failed
  }' "$dir/profile.txt"
