#!/usr/bin/env bash
# Builds a reproducible release in dist/: a binary, an archive and an SBOM per platform, deb and
# rpm packages for Linux, and checksums.
#   scripts/build/release.sh [PLATFORM…]     default: linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
# version.sh determines the version. DIST overrides the output directory, and PACKAGES the
# package formats (possibly none). Requires GNU tar and the built console (make ui).
set -euo pipefail
cd "$(dirname "$0")/../.."
umask 022
[ $# -gt 0 ] || set -- linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
[ -f controller/ui/dist/index.html ] || { echo "the web console is not built: run make ui" >&2; exit 1; }
tar=$(command -v gtar || command -v tar)

export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
VERSION=$(scripts/build/version.sh)
export VERSION
dist=${DIST:-dist}
mkdir -p "$dist"
rm -rf "$dist"/alluvium[_-]* "$dist"/linux_* "$dist"/darwin_* "$dist"/SHA256SUMS*

# build OS ARCH DIR builds independently of the host's C library, paths, settings and toolchain.
build() {
  GOTOOLCHAIN=$(sed -n 's/^toolchain //p' go.mod) GOFLAGS='' GOEXPERIMENT=simd CGO_ENABLED=0 GOOS=$1 GOARCH=$2 GOAMD64=v1 GOARM64=v8.0 \
    go build -tags grpcnotrace -trimpath -buildvcs=false -gcflags=all=-dwarf=false \
    -ldflags "-s -w -X github.com/alluviumdb/alluvium/internal/obs.linkedVersion=$VERSION" -o "$3/alluvium" ./cmd/alluvium
}

for platform; do
  os=${platform%/*} arch=${platform#*/}
  folder=$dist/${os}_$arch name=$dist/alluvium_${VERSION}_${os}_$arch
  echo "$platform ($SECONDS s)"
  build "$os" "$arch" "$folder"
  install -m 644 LICENSE README.md CHANGELOG.md "$folder"
  "$tar" -c -C "$folder" --format=ustar --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" CHANGELOG.md LICENSE README.md alluvium |
    gzip -n > "$name.tar.gz"
  go run ./deploy/sbom "$VERSION" "$folder/alluvium" controller/ui/app/package-lock.json > "$name.cdx.json"
  [ "$os" = linux ] || continue
  for format in ${PACKAGES-deb rpm}; do
    nfpm=$(scripts/build/deploy-tool.sh nfpm)
    ARCH=$arch FOLDER=$folder "$nfpm" package --config deploy/packages/nfpm.yaml --packager "$format" --target "$name.$format" > /dev/null
  done
done
cd "$dist"
LC_ALL=C
if command -v sha256sum > /dev/null; then sha256sum alluvium_*; else shasum -a 256 alluvium_*; fi > SHA256SUMS
cat SHA256SUMS
