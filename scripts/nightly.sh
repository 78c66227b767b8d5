#!/usr/bin/env bash
# The long forms: race detector, fuzzers for a minute each, more random tables
# and damaged files, random statements beside PostgreSQL, integration, benchmarks with a real broker. The results are
# written to docs/nightly.md.
set -euo pipefail
cd "$(dirname "$0")/.."
out=docs/nightly.md
mkdir -p docs
run() {
  local name=$1 log
  shift
  log=$(mktemp)
  local start=$SECONDS
  if "$@" > "$log" 2>&1; then
    echo "- $name: ok ($((SECONDS - start)) s)" >> "$out"
  else
    { echo "- $name: FAILED ($((SECONDS - start)) s)"; tail -40 "$log" | sed 's/^/      /'; } >> "$out"
    failed=1
  fi
  rm -f "$log"
}
failed=0
{ echo "# Long runs of $(date -u +%F)"; echo; } > "$out"
run "make race" make race
run "make fuzz (60 s each)" make fuzz
run "random tables (200 seeds)" go test -timeout 60m ./query/exec -seeds 200
run "replicas in virtual time (5000 seeds)" go test -timeout 60m ./server -run Simulated -sim-runs 5000
run "segments cut and restored (60 seeds)" go test -timeout 30m ./segment/mutable -seeds 60
run "keys of partitions (20,000)" go test -timeout 60m ./segment/upsert -run Partitions -runs 20000
run "histories of temporal tables (20,000)" go test -timeout 60m ./segment/temporal -run Resolve -programmes 20000
run "temporal tables over SQL, with crashes (3000)" go test -timeout 90m ./server -run TemporalWithCrashes -temporal-programmes 3000
run "pitfalls of temporal tables without their cures" scripts/pitfalls.py
run "clusters in virtual time (20,000)" go test -timeout 60m ./controller/balance -runs 20000
run "every flipped byte" go test -timeout 30m ./segment/immutable -flip-step 1
run "answers beside PostgreSQL (100,000 random statements)" scripts/compare-postgres.sh 100000
run "raw sketches and cells of H3 beside the libraries of Java" scripts/sketches/run.sh
run "one person erased from streams, clones, views and backups" go test -count=1 ./cmd/alluvium -run TestPrivacy -erasing
run "one person erased from tables of every kind and from every file of a cluster" go test -tags integration -count=1 -timeout 30m ./internal/clustertest -run TestErasure
run "the audit trail through kill -9 (30 kills)" go test -tags integration -count=1 -timeout 30m ./internal/clustertest -run AuditSurvivesKills -audit-kills 30
run "changing rows while servers come and go (20 rounds)" go test -tags integration -count=1 -timeout 60m ./internal/clustertest -run ChangingRows -changing-rounds 20
run "S3, SQS, KMS and STS of moto" scripts/s3-moto.sh
run "encryption at rest: KMS of moto, Vault, kill -9, a restore" scripts/encryption.sh
run "pages of the console with 10,000 tables and a million segments" bin/alluvium-bench cluster --tables 10000 --columns 5 --servers 50 --beside "node controller/ui/app/e2e/speed.mjs"
run "logins at Keycloak, in a browser" scripts/keycloak-check.sh "$(mktemp -d)"
run "Trino with its Pinot connector" scripts/trino-check.sh "$(mktemp -d)"
run "Superset over pinotdb" scripts/superset-check.sh "$(mktemp -d)"
run "TLS turned on in a running cluster" scripts/tls-check.sh "$(mktemp -d)"
run "known weaknesses of dependencies and of Go, as of today" scripts/vulncheck.sh
run "a release, and the same bytes again" scripts/release-check.sh
run "make integration" make integration
BENCH_KAFKA=1 scripts/bench.sh > docs/nightly-bench.md || failed=1
exit $failed
