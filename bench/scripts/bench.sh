#!/usr/bin/env bash
# Measures bin/alluvium and its peers, and writes the results to docs/benchmarks.md and
# docs/benchmarks.svg. Run it on an idle machine. Arguments go to `alluvium-bench all`.
#   BENCH_CACHE=DIR   directory for generated data (default: the user's cache directory)
#   BENCH_BIN=DIR     directory of alluvium and alluvium-bench (default: bin)
# Ingestion is measured with Apache Kafka if Java and Maven can start it, and otherwise with an
# in-memory broker.
set -euo pipefail
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'scripts/services/kafka.sh stop "$work/kafka" 18392 > /dev/null 2>&1; rm -rf "$work"' EXIT

python=$(bench/scripts/peers.sh)
args=(--python "$python" --scratch "$work")
# The results of an earlier run do not count as a modification of the source.
if commit=$(git rev-parse --short HEAD 2> /dev/null); then
  git diff --quiet HEAD -- . ':!docs' || commit+=-modified
  args+=(--commit "$commit")
fi
if [ -n "${BENCH_CACHE:-}" ]; then
  args+=(--cache "$BENCH_CACHE")
fi
if maker=$(bench/scripts/tpcds.sh); then
  args+=(--maker "$maker")
fi
if kafka=$(scripts/services/kafka.sh start "$work/kafka" 18392); then
  args+=(--kafka "$kafka")
else
  echo "Apache Kafka did not start; using an in-memory broker." >&2
fi
"${BENCH_BIN:-bin}/alluvium-bench" all "${args[@]}" "$@"
