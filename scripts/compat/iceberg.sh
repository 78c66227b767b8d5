#!/usr/bin/env bash
# Prints a Python interpreter that reads tables of Apache Iceberg by pyiceberg and DuckDB. DuckDB's
# extensions belong to one release of it.
set -euo pipefail
cd "$(dirname "$0")/../.."
python=$PWD/.tools/iceberg/bin/python
[ -x "$python" ] || python3 -m venv .tools/iceberg
$python -c 'import duckdb_extension_avro, duckdb_extension_httpfs, duckdb_extension_iceberg, pyarrow, pyiceberg, pytz' 2> /dev/null ||
  $python -m pip install -q duckdb==1.5.5 duckdb-extension-{avro,httpfs,iceberg}==1.5.5 'pyiceberg[pyarrow]==0.12.0' pytz >&2
echo "$python"
