#!/usr/bin/env bash
# Prints the path of a Python interpreter that can generate TPC-DS data. The extension needs an
# older DuckDB than the benchmarks use, so it has a separate virtual environment.
set -euo pipefail
cd "$(dirname "$0")/../.."
python=.tools/tpcds/bin/python
[ -x $python ] || python3 -m venv .tools/tpcds
$python -c 'import duckdb, duckdb_extension_tpcds' 2> /dev/null ||
  $python -m pip install -q duckdb==1.5.5 duckdb-extension-tpcds==1.5.5 >&2
echo $python
