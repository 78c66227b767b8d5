#!/usr/bin/env bash
# Builds the documentation as a searchable static site in dist/docs. Fails on a broken link or anchor,
# and on a page that docs/index.md does not list. `scripts/build/docs.sh serve` previews the site instead.
# Requires Python 3.11 or later.
set -euo pipefail
cd "$(dirname "$0")/../.."
site=scripts/build/docs-site
venv=.tools/docs

# The copy of requirements.txt records which versions are installed.
if ! cmp -s "$site/requirements.txt" "$venv/requirements.txt"; then
  python3 -m venv --clear "$venv"
  "$venv/bin/pip" install --quiet --disable-pip-version-check --requirement "$site/requirements.txt"
  cp "$site/requirements.txt" "$venv"
fi
exec "$venv/bin/mkdocs" "${1:-build}" --config-file "$site/mkdocs.yml"
