#!/usr/bin/env bash
# Prints the path of a Python interpreter with the benchmark peers (duckdb, chdb, tableauhyperapi,
# deltalake, pyarrow). Installs them into .tools if the system interpreter lacks them.
set -euo pipefail
cd "$(dirname "$0")/../.."
python3 -c 'import duckdb, chdb, tableauhyperapi, deltalake, pyarrow' 2> /dev/null && { echo python3; exit; }
python=.tools/python/bin/python
[ -x $python ] || python3 -m venv .tools/python
for package in duckdb chdb tableauhyperapi deltalake pyarrow; do
  # A comparison engine that cannot be installed is omitted from the reports.
  $python -c "import $package" 2> /dev/null || .tools/python/bin/pip install -q $package >&2 || echo "no $package" >&2
done
echo $python
