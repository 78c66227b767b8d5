#!/usr/bin/env bash
# Prints a Python interpreter that makes the data of TPC-DS. DuckDB's extension for it
# belongs to an older release than the peer of the benchmarks: both get a place of their own.
set -euo pipefail
cd "$(dirname "$0")/../.."
python=.tools/tpcds/bin/python
[ -x $python ] || python3 -m venv .tools/tpcds
$python -c 'import duckdb, duckdb_extension_tpcds' 2> /dev/null ||
  $python -m pip install -q duckdb==1.5.5 duckdb-extension-tpcds==1.5.5 >&2
echo $python
