#!/usr/bin/env bash
# Prints the path of a Python interpreter that can generate TPC-DS data. The extension needs an
# older DuckDB than the benchmarks use, so it has a separate virtual environment.
set -euo pipefail
cd "$(dirname "$0")/../.."
venv=$(scripts/build/python-env.sh tpcds duckdb{,-extension-tpcds}==2.0.0)
echo "$venv/bin/python"
