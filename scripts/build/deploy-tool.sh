#!/usr/bin/env bash
# Prints the path of a tool from deploy/tools/go.mod (helm, kubectl-validate, nfpm), building it on
# first use. The separate module keeps Kubernetes out of Alluvium's dependencies.
#   scripts/build/deploy-tool.sh NAME
set -euo pipefail
cd "$(dirname "$0")/../../deploy/tools"
package=$(grep -E "^\s+\S+/${1:?the name of a tool}$" go.mod | tr -d '\t ') || { echo "deploy/tools/go.mod has no tool $1" >&2; exit 2; }
bin=$(cd ../.. && pwd)/.tools/bin/$1
if [ ! -x "$bin" ] || ! cmp -s go.mod "$bin.mod"; then
  echo "building $1: some minutes, once" >&2
  # Disabling optimization halves the build time, and the tools run only briefly.
  GOEXPERIMENT='' GOFLAGS='' GOOS='' GOARCH='' CGO_ENABLED=0 go build -trimpath -buildvcs=false -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' -o "$bin" "$package"
  cp go.mod "$bin.mod"
fi
echo "$bin"
