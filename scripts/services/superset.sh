#!/usr/bin/env bash
# superset.sh PYTHON: installs into .tools/superset only the Superset files that
# scripts/compat/superset_alone.py needs.
set -euo pipefail
cd "$(dirname "$0")/../.."
files=(superset/constants.py superset/db_engine_specs/{base,postgres,pinot}.py)
[ -f ".tools/superset/${files[-1]}" ] && exit
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
"$1" -m pip download -q --no-deps -d "$work" apache-superset==6.1.0
"$1" -c 'import sys, zipfile; zipfile.ZipFile(sys.argv[1]).extractall(".tools/superset", sys.argv[2:])' "$work"/apache_superset-*.whl "${files[@]}"
