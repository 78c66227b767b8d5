#!/usr/bin/env bash
# Prints the path of a Python interpreter that reads Apache Iceberg tables with pyiceberg and
# DuckDB. DuckDB's release is the latest for which its extensions are packaged, because they must match.
set -euo pipefail
cd "$(dirname "$0")/../.."
venv=$(scripts/build/python-env.sh iceberg duckdb{,-extension-{avro,httpfs,iceberg}}==2.0.0 'pyiceberg[pyarrow]==0.12.0' pytz)
echo "$venv/bin/python"
