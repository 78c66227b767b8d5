#!/usr/bin/env bash
# Tests against real services and clients. Installs what it needs into .tools and, as root, from
# Debian's packages. Run it through `make integration`, which builds the binaries first.
#   scripts/ci/integration.sh [SUITE...]     default: all suites
# It skips the suites that SKIP_SUITES names.
set -euo pipefail
cd "$(dirname "$0")/../.."
. scripts/ci/steps.sh

all_suites=(sources models demo examples docs pgclients identity api deploy peers simulation cluster)
# These suites open no ports and tolerate a busy machine, so they run beside the others at a low priority.
background_suites="docs simulation"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export AWS_ACCESS_KEY_ID=alluvium AWS_SECRET_ACCESS_KEY=alluvium-secret AWS_REGION=us-east-1

go_test() { go test -tags integration,grpcnotrace -vet=off -count=1 "$@"; }

# concurrently BACKGROUND FOREGROUND runs two commands at the same time and fails if either fails.
# BACKGROUND should mostly wait or have a low priority. Its output is printed after FOREGROUND's.
concurrently() {
  local log status pid
  log=$(mktemp -p "$work")
  "$1" > "$log" 2>&1 &
  pid=$!
  # Do not capture the status with "||", which would disable errexit inside the command.
  set +e
  (set -e; "$2")
  status=$?
  set -e
  if ! wait $pid; then
    cat "$log"
    return 1
  fi
  [ $status != 0 ] || cat "$log" # a failure stays at the end of the output
  return $status
}

stop_services() {
  scripts/services/kafka.sh stop "$work/kafka" || true
  scripts/services/versitygw.sh stop "$work/s3" || true
  scripts/services/kinesis-local.sh stop "$work/kinesis" || true
}

# Tests stream sources and the deep store against Apache Kafka, a Kinesis emulator and an S3 server.
suite_sources() {
  trap stop_services EXIT
  ALLUVIUM_TEST_KAFKA=$(scripts/services/kafka.sh start "$work/kafka" 18092)
  ALLUVIUM_TEST_S3=$(scripts/services/versitygw.sh start "$work/s3" 18070 alluvium)
  ALLUVIUM_TEST_KINESIS=$(scripts/services/kinesis-local.sh start "$work/kinesis" 18567)
  ALLUVIUM_TEST_ICEBERG=$(scripts/compat/iceberg.sh)
  export ALLUVIUM_TEST_KAFKA ALLUVIUM_TEST_S3 ALLUVIUM_TEST_KINESIS ALLUVIUM_TEST_ICEBERG
  export ALLUVIUM_TEST_S3_KEY=$AWS_ACCESS_KEY_ID ALLUVIUM_TEST_S3_SECRET=$AWS_SECRET_ACCESS_KEY
  go_test -timeout 8m -run '^TestReal' ./ingest/kafka ./ingest/kinesis ./internal/objstore ./server
  go_test -timeout 4m -run 'TestFormatsOverKafka|TestCopyS3|TestTiers|TestIceberg|TestBackupAndClone' ./node
}

# Compares temporal tables with their reference model, using more random programs than `make
# test-all`.
suite_models() {
  go_test -timeout 4m -run TestResolve ./segment/temporal -programmes 2000
  go_test -timeout 4m -run TestTemporalModel ./node -temporal-programmes 60
}

# Tests the demo with psql, a browser and Pinot's clients.
suite_demo() {
  go_test -timeout 2m -run PSQL ./broker/pgwire
  scripts/ci/demo-check.sh "$work/demo"
  scripts/compat/pinot-clients.sh "$work/pinot"
}

# Tests the examples, the commands in the documentation, and the console on a multi-process cluster.
suite_examples() { concurrently check_console scripts/ci/examples.sh; }
check_console() { scripts/ci/console-check.sh "$work/console"; }

# Builds the documentation site and checks its links.
suite_docs() { scripts/build/docs.sh; }

# Tests PostgreSQL drivers and tools.
suite_pgclients() { scripts/compat/pg-clients.sh; }

# Tests authentication with OpenLDAP, certificates and tokens.
suite_identity() { scripts/compat/identity-check.sh "$work/identity"; }

# Scans for known vulnerabilities, checks the HTTP API against its OpenAPI document, and tests
# encryption at rest.
suite_api() { concurrently scripts/ci/encryption.sh check_api; }
check_api() {
  scripts/build/vulncheck.sh --change
  scripts/compat/openapi-check.sh "$work/openapi"
}

# Tests the Helm chart, the CDK stack and the other deployment methods.
suite_deploy() { scripts/ci/deploy-check.sh; }

# Compares query results with DuckDB, ClickHouse and Hyper.
suite_peers() {
  local common python
  python=$(bench/scripts/peers.sh)
  common=(--python "$python" --cache "$work/bench")
  bin/alluvium-bench flat --quick "${common[@]}"
  bin/alluvium-bench hits --quick "${common[@]}"
  bin/alluvium-bench ssb --joined --quick "${common[@]}"
  bin/alluvium-bench tpcds --quick --runs 1 --peer duckdb --maker "$(bench/scripts/tpcds.sh)" "${common[@]}"
  bin/alluvium-bench tpch --sf 1 --rounds 1 --runs 1 --peer duckdb "${common[@]}"
  bin/alluvium-bench tenants --rows 200000 --stream-rows 20000 --tenants 20 --length 1s
  # Run the command that `make bench` uses, on the benchmark suites that are not covered above.
  cp docs/benchmarks.md "$work/benchmarks.md"
  bin/alluvium-bench all --quick --timeout 5m --suites ingest,freshness,qps --page "$work/benchmarks.md" "${common[@]}"
}

# Simulates whole clusters in virtual time with overlapping faults. The seeds are fixed, so a commit
# always gets the same result, and seed 1 runs twice to check that. `make nightly` uses fresh seeds.
suite_simulation() {
  make simulation TESTFLAGS=-sim-seeds=1,1,2,3,4
  make simulation TESTFLAGS=-sim-soak-days=10
}

# Tests multi-process clusters through crashes, upgrades, restores and network partitions.
suite_cluster() { concurrently check_segment_growth test_clusters; }

test_clusters() { CLUSTER_S3=versitygw go_test -timeout 30m -v ./test/clustertest; }

# Checks that CPU times do not grow with the number of segments. It mostly waits. With 100 times as many
# segments, work per segment multiplies a figure by 10 or more, and the tests that run beside it by less than 3.
# Each figure is the lower quartile of half a minute of samples, so a burst of background work does not change it.
check_segment_growth() { bin/alluvium-bench segments --segments 200,20000 --local 5000 --idle 30s --runs 21 --tables 0 --max-growth 3; }

run_suites() {
  for suite; do
    step "integration: $suite" "suite_$suite"
  done
  [ $# = 0 ] || print_durations
}

run_foreground() { run_suites "${foreground[@]}"; }

run_background() {
  step_durations=()
  renice -n 10 -p $BASHPID > /dev/null || true # can fail if the priority is already lower
  run_suites "${background[@]}"
}

[ $# -gt 0 ] || set -- "${all_suites[@]}"
for suite; do
  declare -F "suite_$suite" > /dev/null || { echo "Unknown suite \"$suite\"; the suites are: ${all_suites[*]}" >&2; exit 2; }
done
node_problem=$(scripts/build/prerequisites.sh node)
[ -z "$node_problem" ] || { echo "The integration tests need Node.js: $node_problem" >&2; exit 1; }
java_problem=$(scripts/build/prerequisites.sh java)
[ -z "$java_problem" ] || { echo "The integration tests need Java: $java_problem" >&2; exit 1; }

step "integration: packages" scripts/ci/packages.sh
foreground=() background=()
for suite; do
  if [[ " ${SKIP_SUITES:-} " == *" $suite "* ]]; then
    printf '\n== integration: %s skipped\n' "$suite"
  elif [ $# -gt 1 ] && [[ " $background_suites " == *" $suite "* ]]; then
    background+=("$suite")
  else
    foreground+=("$suite")
  fi
done
concurrently run_background run_foreground
