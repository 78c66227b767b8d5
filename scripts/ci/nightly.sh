#!/usr/bin/env bash
# Runs the slow checks: the race detector on the slow tests, a minute for each fuzzer, more seeds
# for the randomized tests, the long form of the cluster tests, more real clients, and the
# benchmarks. A failure does not stop the remaining checks. The report is written to
# dist/nightly.md, and the full output of each failed check to dist/logs.
#   scripts/ci/nightly.sh [SUITE...]     default: all suites
# Run it through `make nightly`, which builds the binaries first. It installs Debian packages as
# root. The services suite also needs micromamba.
set -euo pipefail
all_suites=$(sed -n 's/^suite //p' "$0" | xargs)
cd "$(dirname "$0")/../.."
selected=${*:-$all_suites}
for name in $selected; do
  [[ " $all_suites " == *" $name "* ]] || { echo "Unknown suite \"$name\"; the suites are: $all_suites" >&2; exit 2; }
done
out=dist/nightly.md
mkdir -p dist/logs

# suite NAME assigns the checks that follow to a suite. .github/workflows/nightly.yml lists the
# suites and runs each in its own job, which must end within six hours.
suite() {
  enabled=
  [[ " $selected " != *" $1 "* ]] || enabled=1
}

# run NAME COMMAND... runs a check, if its suite is selected, and adds the result to the report.
run() {
  [ -n "$enabled" ] || return 0
  local name=$1 log=dist/logs/${1//[^A-Za-z0-9]/_}.log
  shift
  echo "== $name"
  local start=$SECONDS
  if "$@" > "$log" 2>&1; then
    echo "- $name: ok ($((SECONDS - start)) s)" >> "$out"
    sed -n 's/.*\(simulated [0-9]* seeds.*\)/      \1/p' "$log" >> "$out"
    rm "$log"
  else
    { echo "- $name: FAILED ($((SECONDS - start)) s)"; tail -40 "$log" | sed 's/^/      /'; } | tee -a "$out"
    failed=1
  fi
}
failed=0 enabled=1
{ echo "# Nightly test results for $(date -u +%F)"; echo; } > "$out"
run "Debian packages of the integration tests" scripts/ci/packages.sh
run "compilers for the race detector and for Python packages" scripts/ci/packages.sh gcc g++

suite race
run "make race, with the slow tests of all packages" make race RACEFLAGS= PKGS=./...
run "make cover" make cover

suite fuzz
run "make fuzz (60 s each)" make fuzz
run "hostile arguments, records and files (5 minutes each, fresh seeds)" go test -count=1 -p 1 -timeout 60m ./query/fn/builtins ./query/agg ./query/window ./broker/session ./ingest/decode ./ingest/file -run '^TestHostile' -hostile-time 5m

suite simulation
run "random tables (200 seeds)" go test -timeout 60m ./query/exec -seeds 200
run "replicas in virtual time (5000 seeds)" go test -timeout 60m ./server -run Simulated -sim-runs 5000
run "whole-cluster simulation (one hour, fresh seeds)" make simulation TESTFLAGS=-sim-time=1h
run "soak test (30 days)" make simulation TESTFLAGS=-sim-soak-days=30
run "feature-interaction model (30 minutes, fresh seeds)" go test -count=1 -timeout 60m ./test/modeltest -model-time 30m

suite storage
run "segments cut and restored (60 seeds)" go test -timeout 30m ./segment/mutable -seeds 60
run "keys of partitions (20,000)" go test -timeout 60m ./segment/upsert -run Partitions -runs 20000
run "histories of temporal tables (20,000)" go test -timeout 60m ./segment/temporal -run Resolve -programmes 20000
run "temporal tables over SQL, with crashes (3000)" go test -timeout 90m ./server -run TemporalWithCrashes -temporal-programmes 3000
run "mutation tests of temporal tables" scripts/ci/pitfalls.py
run "every route and format into every table model" go test -count=1 ./node -run TestRoutesAgree -routes-all-models
run "concurrent DDL (400,000 transactions)" go test -count=1 -timeout 60m ./node -run TestConcurrentDDL -ddl-rounds 50000
run "clusters in virtual time (20,000)" go test -timeout 60m ./controller/balance -runs 20000
run "forged deep stores (2,000)" go test -count=1 -timeout 60m ./cmd/alluvium/verify -run TestRandomForgeries -forgeries 2000
run "AVX-512 kernels on emulated processors" scripts/ci/avx512.sh
run "every flipped byte" go test -timeout 30m ./segment/immutable -flip-step 1

suite postgres
run "comparison with PostgreSQL (100,000 random statements)" scripts/compat/compare-postgres.sh 100000
run "change data capture with the Debezium connector" scripts/services/debezium.sh
run "PostgreSQL's regression suite" scripts/compat/pg-regress.sh
run "optimizer oracle, also on a cluster (40 minutes, fresh seeds)" scripts/compat/compare-postgres.sh oracle 10m

suite cluster
run "one person erased from streams, clones, views and backups" go test -count=1 ./cmd/alluvium -run TestPrivacy -erasing
run "cluster tests, long form" env CLUSTER_S3=versitygw go test -tags integration,grpcnotrace -count=1 -timeout 90m ./test/clustertest -long
run "hostile statements under a memory limit of 1 GiB (one hour, fresh seed)" go test -tags integration,grpcnotrace -count=1 -timeout 90m -v ./test/clustertest -run TestHostileUser -hostile-time 1h

suite services
run "raw sketches and H3 cells compared with the Java libraries" scripts/compat/sketches/run.sh
run "S3, SQS, KMS and STS of moto" scripts/services/s3-moto.sh
run "encryption at rest: KMS of moto, Vault, kill -9, a restore" sh -c 'VAULT=$(scripts/build/external-tool.sh vault) && export VAULT && scripts/ci/encryption.sh'
run "the Helm chart on a Kubernetes control plane" scripts/ci/kubernetes-check.sh
run "console pages with 10,000 tables and a million segments" bin/alluvium-bench segments --segments 1000000 --tables 10000 --idle 0 --runs 0 --beside "node controller/ui/app/e2e/speed.mjs"
run "browser login through Keycloak" scripts/compat/keycloak-check.sh "$(mktemp -d)"
run "Trino with its Pinot connector" scripts/compat/trino-check.sh "$(mktemp -d)"
run "Superset over pinotdb" scripts/compat/superset-check.sh "$(mktemp -d)"
run "TLS turned on in a running cluster" scripts/ci/tls-check.sh "$(mktemp -d)"

suite release
run "current vulnerabilities in dependencies and Go" scripts/build/vulncheck.sh
run "reproducible release build" scripts/build/release-check.sh
# Without SUITES=, make would pass on the suites of `make nightly SUITES=...`.
run "make integration" make integration SUITES=

suite bench
[ -z "$enabled" ] || cp docs/benchmarks.md dist/nightly-bench.md
run "published benchmarks (dist/nightly-bench.md)" bench/scripts/bench.sh --page dist/nightly-bench.md --workloads tpch,flat,product

suite microbench
run "performance fuzzer on clusters (dist/nightly-bench-fuzz.md)" sh -c "bin/alluvium-bench distributed --workloads product,orders --servers 1,4 --runs 1 --fuzz 70 --seed $RANDOM > dist/nightly-bench-fuzz.md"
benchmarks=(levels latest wide kernels segments)
if [ "$(id -u)" = 0 ]; then
  benchmarks+=(scale)
fi
for name in "${benchmarks[@]}"; do
  run "benchmark $name (dist/nightly-bench-$name.md)" sh -c "bin/alluvium-bench $name > dist/nightly-bench-$name.md"
done
exit $failed
