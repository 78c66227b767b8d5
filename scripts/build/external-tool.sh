#!/usr/bin/env bash
# Prints the path of a third-party program that the tests use. A program that is not in the PATH is
# downloaded into .tools on first use, from Debian (without installing a service) or conda-forge.
#   scripts/build/external-tool.sh NAME
set -euo pipefail
cd "$(dirname "$0")/../.."
name=${1:-}
command -v "$name" && exit

from_debian() {
  local dir=$PWD/.tools/debian-$1
  if [ ! -x "$dir/usr/bin/$name" ]; then
    mkdir -p "$dir"
    (cd "$dir" && { apt-get download -qq "$1" || { apt-get update -qq && apt-get download -qq "$1"; }; } && dpkg-deb -x ./*.deb . && rm ./*.deb) >&2
  fi
  echo "$dir/usr/bin/$name"
}

from_conda_forge() {
  local dir=$PWD/.tools/conda-$1
  if [ ! -x "$dir/bin/$name" ]; then
    command -v micromamba > /dev/null || { echo "Install $name or micromamba, and add it to the PATH." >&2; exit 1; }
    micromamba create -y -q -p "$dir" -c conda-forge "$1" >&2
  fi
  echo "$dir/bin/$name"
}

case $name in
  prometheus | promtool) from_debian prometheus ;;
  etcd | vault) from_conda_forge "$name" ;;
  kube-apiserver | kube-controller-manager) from_conda_forge kubernetes-server ;;
  *) echo "usage: $0 prometheus|promtool|etcd|vault|kube-apiserver|kube-controller-manager" >&2; exit 2 ;;
esac
