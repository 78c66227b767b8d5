#!/usr/bin/env bash
# Builds a release and inspects its packages. Then checks reproducibility: a rebuild for this
# platform, from another directory with an empty build cache and a rebuilt console, must be
# byte-identical.
set -euo pipefail
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
VERSION=$(scripts/build/version.sh)
export SOURCE_DATE_EPOCH VERSION
arch=$(go env GOARCH)

make release DIST="$work/first"
dpkg-deb --extract "$work/first/alluvium_${VERSION}_linux_$arch.deb" "$work/root"
[ "$("$work/root/usr/bin/alluvium" version)" = "alluvium $VERSION" ]
[ -f "$work/root/usr/lib/systemd/system/alluvium-server.service" ]

mkdir "$work/copy"
git ls-files -z | xargs -0 cp --parents -t "$work/copy"
ln -s "$PWD/.tools" "$work/copy/.tools"
GOCACHE=$work/cache make -C "$work/copy" release PLATFORMS="linux/$arch"
(cd "$work/first" && sha256sum --check "$work/copy/dist/SHA256SUMS")
