#!/usr/bin/env bash
# Tests the full Superset application against the demo, through pinotdb. Installs Superset into
# .tools. Superset 6.1 does not run on a Python after 3.12, so micromamba downloads that release
# from conda-forge, unless PYTHON names such an interpreter.
# usage: scripts/compat/superset-check.sh DIR
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$(realpath -m "$1") base=${PINOT_BASE:-18300}
interpreter=${PYTHON:-$PWD/.tools/python-3.12/bin/python}
if [ -z "${PYTHON:-}" ] && [ ! -x "$interpreter" ]; then
  command -v micromamba > /dev/null || { echo "Superset needs Python 3.12: set PYTHON or install micromamba" >&2; exit 1; }
  micromamba create -y -q -p "$PWD/.tools/python-3.12" -c conda-forge python=3.12
fi
# Superset needs these older pinotdb and flask-caching releases, and does not declare its
# cachetools dependency.
python=$(PYTHON=$interpreter scripts/build/python-env.sh superset-app apache-superset==6.1.0 pinotdb==5.7.0 flask-caching==2.3.1 cachetools)/bin/python
. scripts/compat/pinot-clients/demo.sh
run "$python" scripts/compat/pinot-clients/cluster.py
run "$python" scripts/compat/pinot-clients/superset_app.py "$dir/superset"
