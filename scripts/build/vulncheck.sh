#!/usr/bin/env bash
# Scans the binary for known vulnerabilities in dependencies and in Go. A stripped binary is checked
# by module instead of by function, which is stricter.
#   scripts/build/vulncheck.sh [--change]
# The database is downloaded as a module, so only a Go proxy is needed. --change, used by `make
# integration`, pins the database and checks the Go release in go.mod, so that it fails only on
# problems that a commit can fix.
set -euo pipefail
cd "$(dirname "$0")/../.."
day=latest
[ "${1:-}" = --change ] && day=v0.0.0-20261105234957-e22db6528018
tool=$(scripts/build/go-tool.sh govulncheck)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# bin/alluvium is stripped, so link a binary with symbols unless ALLUVIUM names one.
binary=${ALLUVIUM:-$work/alluvium}
[ -n "${ALLUVIUM:-}" ] || go build -ldflags=-w -o "$binary" ./cmd/alluvium
fail() { echo "NOT SCANNED: $*" >&2; exit 1; }
module=$(go mod download -json "golang.org/x/vulndb@${VULNDB:-$day}") || fail "could not download the vulnerability database: $module"
database=$(sed -n 's/^\t"Dir": "\(.*\)",$/\1/p' <<< "$module")
echo "database: ${database##*@}"
scan() { "$tool" -mode binary -db "file://$database/data/osv" "$1"; }

# govulncheck cannot parse a Go version with an experiment suffix, such as go1.26.0-X:simd, and
# would skip the standard library.
symbols=$work/symbols
"$tool" -mode extract "$binary" | sed -E 's/("go1[0-9.]*)-X:[a-z0-9,]*"/\1"/' > "$symbols"

# govulncheck silently skips what it cannot parse. As a positive control, it must first find
# vulnerabilities when the same symbols are attributed to old Go and gRPC releases.
sed -E 's/("goVersion":")go1[0-9.]*"/\1go1.21.0"/; s|("google.golang.org/grpc","Version":")[^"]*|\1v1.50.0|' "$symbols" > "$symbols.old"
control=$(scan "$symbols.old" || true)
grep -q '^ *Found in: .*@go1\.21' <<< "$control" || fail "the scan missed the known vulnerabilities of Go 1.21"
grep -q '^  Module: google.golang.org/grpc' <<< "$control" || fail "the scan missed the known vulnerabilities of gRPC 1.50"

status=0
found=$(scan "$symbols") || status=$?
if [ "${1:-}" = --change ] && [ $status = 3 ] && ! grep -q '^  Module: ' <<< "$found"; then
  named=$(sed -n 's/^toolchain //p' go.mod)
  echo "WARNING: the Go toolchain that built this binary has $(grep -c '^Vulnerability #' <<< "$found") known vulnerabilities in reachable code." \
    "Scanning again for $named, the toolchain in go.mod, which Go downloads unless GOTOOLCHAIN prevents it:"
  sed -E 's/("goVersion":")go1[0-9.]*"/\1'"$named"'"/' "$symbols" > "$symbols.old"
  scan "$symbols.old"
  exit
fi
echo "$found"
exit $status
