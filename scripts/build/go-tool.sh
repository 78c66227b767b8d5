#!/usr/bin/env bash
# Prints the path of a Go program, building it into .tools on first use. The programs are not in
# go.mod, so that their dependencies do not affect Alluvium's.
#   scripts/build/go-tool.sh NAME
set -euo pipefail
cd "$(dirname "$0")/../.."
case ${1:-} in
  actionlint) package=github.com/rhysd/actionlint/cmd/actionlint version=v1.7.12 ;;
  golangci-lint) package=github.com/golangci/golangci-lint/v2/cmd/golangci-lint version=v2.16.0 ;;
  govulncheck) package=golang.org/x/vuln/cmd/govulncheck version=v1.11.0 ;;
  versitygw) package=github.com/versity/versitygw/cmd/versitygw version=v1.12.0 ;;
  *) echo "usage: $0 actionlint|golangci-lint|govulncheck|versitygw" >&2; exit 2 ;;
esac
dir=$PWD/.tools/$1-$version
if [ ! -x "$dir/$1" ]; then
  echo "Building $1 $version (first use only)" >&2
  GOBIN=$dir "${GO:-go}" install -ldflags='-s -w' "$package@$version" 2>&1 | sed '/^go: downloading/d' >&2
fi
echo "$dir/$1"
