#!/usr/bin/env bash
# Prints the path of a virtual environment in .tools that has the given packages.
#   scripts/build/python-env.sh NAME PIP_ARGUMENT...
# It recreates the environment when the interpreter, the arguments or a requirements file changes.
#
# .python-version names the interpreter, and PYTHON overrides it. That file stays at 3.14 until
# pyiceberg has a build for 3.15.
set -euo pipefail
cd "$(dirname "$0")/../.."
venv=$PWD/.tools/$1
shift

python=${PYTHON:-}
if [ -z "$python" ]; then
  version=$(< .python-version)
  python=python$version
  "$python" -c '' 2> /dev/null || python=python3
  "$python" -c "import sys; sys.exit(sys.version_info < (${version/./, }))" 2> /dev/null ||
    { echo "Python $version or newer is required: install it from https://www.python.org/downloads/" >&2; exit 1; }
fi

wanted=$(
  "$python" --version
  for argument; do
    if [ -f "$argument" ]; then cat "$argument"; else echo "$argument"; fi
  done
)
if [ "$wanted" != "$(cat "$venv/installed.txt" 2> /dev/null)" ]; then
  "$python" -m venv --clear "$venv"
  "$venv/bin/pip" install --quiet --disable-pip-version-check --prefer-binary "$@" >&2
  echo "$wanted" > "$venv/installed.txt"
fi
echo "$venv"
