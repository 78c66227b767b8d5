#!/usr/bin/env bash
# Prints the path of a tool of deploy/tools/go.mod (helm, kubectl-validate, nfpm), which is built the first time.
# They have a module of their own, so that Kubernetes is no dependency of the store.
#   scripts/build/deploy-tool.sh NAME
set -euo pipefail
cd "$(dirname "$0")/../../deploy/tools"
package=$(grep -E "^\s+\S+/${1:?the name of a tool}$" go.mod | tr -d '\t ') || { echo "deploy/tools/go.mod has no tool $1" >&2; exit 2; }
bin=$(cd ../.. && pwd)/.tools/bin/$1
if [ ! -x "$bin" ] || ! cmp -s go.mod "$bin.mod"; then
  echo "building $1: some minutes, once" >&2
  # Unoptimised they are built in half of the time, and each runs for a second.
  GOEXPERIMENT='' GOFLAGS='' GOOS='' GOARCH='' CGO_ENABLED=0 go build -trimpath -buildvcs=false -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' -o "$bin" "$package"
  cp go.mod "$bin.mod"
fi
echo "$bin"
