#!/usr/bin/env bash
# Builds the documentation as a searchable static site in dist/docs. Fails on a broken link or anchor,
# and on a page that docs/index.md does not list. `scripts/build/docs.sh serve` previews the site instead.
set -euo pipefail
cd "$(dirname "$0")/../.."
site=scripts/build/docs-site
venv=$(scripts/build/python-env.sh docs --requirement "$site/requirements.txt")
exec "$venv/bin/mkdocs" "${1:-build}" --config-file "$site/mkdocs.yml"
