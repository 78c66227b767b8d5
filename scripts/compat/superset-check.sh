#!/usr/bin/env bash
# Tests the full Superset application against the demo, through pinotdb. Installs Superset into
# .tools.
# usage: scripts/compat/superset-check.sh DIR
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$(realpath -m "$1") base=${PINOT_BASE:-18300} python=.tools/superset-app/bin/python
[ -x $python ] || python3 -m venv .tools/superset-app
# Superset needs these older pinotdb and flask-caching releases, and does not declare its
# cachetools dependency.
[ -x .tools/superset-app/bin/superset ] || $python -m pip install -q apache-superset==6.1.0 pinotdb==5.7.0 flask-caching==2.3.1 cachetools
. scripts/compat/pinot-clients/demo.sh
run $python scripts/compat/pinot-clients/cluster.py
run $python scripts/compat/pinot-clients/superset_app.py "$dir/superset"
