#!/usr/bin/env bash
# Builds the alluvium binary and reports progress, because the first build takes minutes.
#   scripts/build/build.sh OUTPUT [LDFLAGS]
set -euo pipefail
cd "$(dirname "$0")/../.."
go=${GO:-go}

total=$("$go" list -deps ./cmd/alluvium | wc -l)
compiled=0
echo "Compiling (a few minutes the first time, seconds afterwards)"
# With -v, go build prints the path of each package that it compiles. Other lines are errors.
"$go" build -v -ldflags "${2:-}" -o "$1" ./cmd/alluvium 2>&1 | while IFS= read -r line; do
  if [[ $line == *[\ :#]* ]]; then
    echo "$line" >&2
  elif ((++compiled % 100 == 0)); then
    echo "  $compiled of at most $((total)) packages compiled"
  fi
done
