#!/usr/bin/env bash
# Runs every fuzz test of the module for the given time each, and lists those that failed.
set -euo pipefail
cd "$(dirname "$0")/../.."
time=${1:-10s}
failed=()
while IFS=': ' read -r file _ name; do
  dir=$(dirname "$file")
  echo "== $dir $name $time"
  go test -vet=off -run '^$' -fuzz "^$name\$" -fuzztime "$time" -fuzzminimizetime 1x "$dir" || failed+=("$dir $name")
done < <(grep -ro --include='*_test.go' '^func Fuzz[A-Za-z0-9_]*' . | sort -u)
[ ${#failed[@]} = 0 ] || { printf 'FAILED %s\n' "${failed[@]}"; exit 1; }
