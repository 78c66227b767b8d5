#!/usr/bin/env bash
# Runs `alluvium-bench remote` with an S3 server and DuckDB's httpfs extension. Arguments go to the
# benchmark. Uses conda-forge's builds if micromamba is available; otherwise DuckDB downloads
# httpfs.
set -euo pipefail
cd "$(dirname "$0")/../.."
port=${BENCH_S3_PORT:-18370}
work=$(mktemp -d)
trap 'scripts/services/versitygw.sh stop "$work" "$port"; rm -rf "$work"' EXIT

conda=$PWD/.tools/duckdb-httpfs
if [ ! -x "$conda/bin/python" ] && command -v micromamba > /dev/null; then
  micromamba create -y -q -p "$conda" -c conda-forge python-duckdb=1.5.1 duckdb-extension-httpfs=1.5.1 >&2 || rm -rf "$conda"
fi
python=$conda/bin/python
[ -x "$python" ] || python=$(bench/scripts/peers.sh)

export AWS_ACCESS_KEY_ID=alluvium AWS_SECRET_ACCESS_KEY=alluvium-secret AWS_REGION=us-east-1
s3=$(scripts/services/versitygw.sh start "$work" "$port")
bin/alluvium-bench remote --s3 "$s3" --python "$python" "$@"
