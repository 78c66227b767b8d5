#!/usr/bin/env bash
# Runs the examples and the commands in the documentation against temporary instances, and compares
# the results with those shown on the pages. CONTRIBUTING.md describes which code blocks are run.
set -euo pipefail
cd "$(dirname "$0")/../.."
alluvium=${ALLUVIUM:-bin/alluvium}
log=$(mktemp)
combined=$(mktemp)
trap 'rm -f "$log" "$combined"' EXIT

# run WHAT ARGUMENTS… prints the demo's output only if the check fails.
run() {
  "$alluvium" demo "${@:2}" --check > "$log" 2>&1 || { cat "$log"; echo "FAIL: $1" >&2; exit 1; }
  echo "$1 ok ($SECONDS s)"
}

# run_pages FILE… runs the pages in order against one instance, which saves a startup per page.
# Pages that share an instance must not create tables with the same name.
run_pages() {
  cat "$@" > "$combined"
  run "$*" web-transactions --page "$combined"
}

python3 examples/answers.py
run_pages README.md docs/getting-started/{quickstart,connect-clients}.md
run_pages docs/concepts/{tables-and-segments,ingestion-guarantees,indexes,consistency-and-transactions}.md
run_pages docs/ingestion/{kafka,files,insert-and-copy,http,rejected-records}.md
run_pages docs/ingestion/{transforms,upsert-dedup-cdc,backfill-and-replay}.md
run_pages docs/querying/{http-api,joins,window-functions,time-series,json,json-text-geospatial}.md \
  docs/querying/{vectors,materialized-views,time-travel,explain-and-tuning,endpoints}.md \
  docs/operations/query-log.md docs/migration/pinot-compatibility.md
run_pages docs/operations/{troubleshooting,monitoring,upgrade,scaling-and-rebalancing,high-availability}.md \
  docs/operations/{schema-changes,retention-and-tiering,deleting-data,compaction,workload-management}.md
run_pages docs/operations/backup-restore.md
run_pages docs/security/authorization.md
for example in examples/*/; do
  run "$example" "$(basename "$example")"
done
