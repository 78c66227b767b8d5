#!/usr/bin/env bash
# Looks in the binary for functions with known weaknesses, of dependencies and of Go itself. A binary without symbols is
# judged by its modules, and so more strictly.
#   scripts/vulncheck.sh [--change]
# The database comes as a module, so that nothing but a Go proxy is needed. With --change, as in `make integration`, only
# what a change can mend fails: the database is of a fixed day, and weaknesses of the Go that this machine has are only told.
set -euo pipefail
cd "$(dirname "$0")/.."
binary=$(realpath "${ALLUVIUM:-bin/alluvium}") version=v1.10.0 day=latest
[ "${1:-}" = --change ] && day=v0.0.0-20261105234957-e22db6528018
tool=$PWD/.tools/govulncheck-$version/govulncheck
export GOFLAGS=-trimpath
[ -x "$tool" ] || GOBIN=$(dirname "$tool") go install golang.org/x/vuln/cmd/govulncheck@$version
database=$(go mod download -json "golang.org/x/vulndb@${VULNDB:-$day}" | sed -n 's/^\t"Dir": "\(.*\)",$/\1/p')
echo "database: ${database##*@}"

# An experiment makes the version of Go one that the tool cannot read, such as go1.26.0-X:simd, and it then finds
# nothing in the standard library.
symbols=$(mktemp)
trap 'rm -f "$symbols"' EXIT
"$tool" -mode extract "$binary" | sed -E 's/("go1[0-9.]*)-X:[a-z0-9,]*"/\1"/' > "$symbols"
status=0
found=$("$tool" -mode binary -db "file://$database/data/osv" "$symbols") || status=$?
if [ "${1:-}" = --change ] && [ $status = 3 ] && ! grep -q '^  Module: ' <<< "$found"; then
  echo "No dependency has a known weakness in what is called. WARNING: the Go that has built the binary has" \
    "$(grep -c '^Vulnerability #' <<< "$found"); build with $(sed -n 's/^ *Fixed in: .*@go/go/p' <<< "$found" | sort -V | tail -1) or newer."
  exit 0
fi
echo "$found"
exit $status
