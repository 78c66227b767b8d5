#!/usr/bin/env bash
# Prints the path of a Python interpreter that reads Apache Iceberg tables with pyiceberg and
# DuckDB. DuckDB's extensions must match its release.
set -euo pipefail
cd "$(dirname "$0")/../.."
python=$PWD/.tools/iceberg/bin/python
[ -x "$python" ] || python3 -m venv .tools/iceberg
$python -c 'import duckdb_extension_avro, duckdb_extension_httpfs, duckdb_extension_iceberg, pyarrow, pyiceberg, pytz' 2> /dev/null ||
  $python -m pip install -q duckdb==1.5.5 duckdb-extension-{avro,httpfs,iceberg}==1.5.5 'pyiceberg[pyarrow]==0.12.0' pytz >&2
echo "$python"
