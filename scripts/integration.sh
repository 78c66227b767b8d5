#!/usr/bin/env bash
# The store against the real things: Apache Kafka, a Kinesis stand-in, an S3
# server, psql, headless Chromium; and the kill loop over a whole cluster.
# Installs what it needs into .tools (and, as root, Debian packages).
set -euo pipefail
cd "$(dirname "$0")/.."

work=$(mktemp -d)
kafka_port=18092 s3_port=18070 kinesis_port=18567
cleanup() {
  set +e
  [ -n "${console:-}" ] && wait "$console" 2> /dev/null
  [ -n "${encryption:-}" ] && wait "$encryption" 2> /dev/null
  [ -n "${demo:-}" ] && kill "$demo" 2> /dev/null && wait "$demo" 2> /dev/null
  scripts/kafka.sh stop "$work/kafka" $kafka_port > /dev/null 2>&1
  scripts/versitygw.sh stop "$work/s3" $s3_port > /dev/null 2>&1
  scripts/kinesis-local.sh stop "$work/kinesis" $kinesis_port > /dev/null 2>&1
  rm -rf "$work"
}
trap cleanup EXIT

step() { printf '\n== %s (%ss)\n' "$1" "$SECONDS"; }

# need COMMAND PACKAGE installs a Debian package when its command is missing.
need() {
  command -v "$1" > /dev/null && return 0
  [ "$(id -u)" = 0 ] || { echo "$1 is missing: install the package $2" >&2; exit 1; }
  apt-get update -qq && apt-get install -y -qq "$2" > /dev/null
}

step "tools"
need psql postgresql-client
need chromium chromium
need curl curl
need nft nftables
DEBIAN_FRONTEND=noninteractive need /usr/sbin/slapd slapd
need mvn maven
need python3 python3
python3 -c 'import ensurepip, venv' 2> /dev/null || { apt-get update -qq && apt-get install -y -qq python3-venv > /dev/null; }
(cd controller/ui/app && [ -d node_modules ] || npm ci --no-audit --no-fund --silent)

step "Kafka, Kinesis, S3"
export AWS_ACCESS_KEY_ID=alluvium AWS_SECRET_ACCESS_KEY=alluvium-secret AWS_REGION=us-east-1
scripts/kafka.sh start "$work/kafka" $kafka_port
scripts/versitygw.sh start "$work/s3" $s3_port alluvium
scripts/kinesis-local.sh start "$work/kinesis" $kinesis_port
export ALLUVIUM_TEST_KAFKA=127.0.0.1:$kafka_port
export ALLUVIUM_TEST_KINESIS=http://127.0.0.1:$kinesis_port
export ALLUVIUM_TEST_S3=http://127.0.0.1:$s3_port ALLUVIUM_TEST_S3_KEY=alluvium ALLUVIUM_TEST_S3_SECRET=alluvium-secret

step "sources and deep store"
go test -tags integration -count=1 -timeout 8m ./ingest/kafka ./ingest/kinesis ./internal/objstore ./server/...
ALLUVIUM_TEST_ICEBERG=$(scripts/iceberg.sh)
export ALLUVIUM_TEST_ICEBERG
go test -tags integration -count=1 -timeout 4m -run 'TestFormatsOverKafka|TestCopyS3|TestTiers|TestIceberg|TestBackupAndClone' ./internal/node

step "temporal tables against their model"
go test -count=1 -timeout 4m -run TestResolve ./segment/temporal -programmes 2000
go test -count=1 -timeout 4m -run TestTemporalModel ./internal/node -temporal-programmes 60

step "demo: psql, the UI, Pinot's clients"
go test -tags integration -count=1 -timeout 2m -run PSQL ./broker/pgwire
UI_SHOTS=${UI_SHOTS:-} scripts/demo-check.sh "$work/demo"
scripts/pinot-clients.sh "$work/pinot"

step "examples, and the commands of the pages; beside them, as it mostly waits, the console of a cluster"
scripts/console-check.sh "$work/console" > "$work/console.log" 2>&1 &
console=$!
scripts/examples.sh
wait $console || { cat "$work/console.log"; exit 1; }

step "tools of PostgreSQL"
scripts/pg-clients.sh

step "logins: OpenLDAP, certificates, tokens"
scripts/identity-check.sh "$work/identity"

step "known weaknesses; the HTTP API against its own document; beside them, as it mostly waits, encryption with KMS and S3 of moto"
scripts/encryption.sh > "$work/encryption.log" 2>&1 &
encryption=$!
scripts/vulncheck.sh --change
scripts/openapi-check.sh "$work/openapi"
wait $encryption || { cat "$work/encryption.log"; exit 1; }

step "ways to deploy"
scripts/deploy-check.sh

step "answers beside DuckDB and ClickHouse"
python=$(scripts/peers.sh)
bin/alluvium-bench flat --quick --python "$python" --cache "$work/bench"
bin/alluvium-bench hits --quick --python "$python" --cache "$work/bench"
bin/alluvium-bench ssb --joined --quick --python "$python" --cache "$work/bench"
bin/alluvium-bench tpcds --quick --runs 1 --peer duckdb --maker "$(scripts/tpcds.sh)" --python "$python" --cache "$work/bench"
bin/alluvium-bench tpch --sf 1 --rounds 1 --runs 1 --peer duckdb --python "$python" --cache "$work/bench"

step "kill loops: streams, batch loads, indexes of a live table; two releases in one cluster"
export CLUSTER_S3=versitygw
go test -tags integration -count=1 -timeout 35m -v \
  -run 'TestKillLoop|TestKillsDuringInserts|TestLoads|TestUpgrade|TestRollingUpgrade|TestRestore|TestMoves|TestMerges|TestSnapshots|TestChangingRows|TestAutoscaling|TestExamplesThroughKills|TestChaos' ./internal/clustertest

step "done"
