#!/usr/bin/env bash
# Completes the output of `make release docs` in dist/: builds the multi-platform image in dist/image,
# packages the Helm chart and the documentation site, and updates the checksums. Publishes nothing.
#   IMAGE_REPOSITORY=HOST/PATH scripts/build/release-assemble.sh
# Requires Linux, buildah and helm.
set -euo pipefail
cd "$(dirname "$0")/../.."
: "${IMAGE_REPOSITORY:?set it to the repository from which the chart pulls the image}"
version=$(scripts/build/version.sh)
epoch=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
host_arch=$(go env GOHOSTARCH)
built=$("dist/linux_$host_arch/alluvium" version)
[ "$built" = "alluvium $version" ] || { echo "dist contains $built, not $version: run make release" >&2; exit 1; }

work=$(mktemp -d)
manifest=localhost/alluvium-release:$$
buildah manifest create "$manifest" > /dev/null
trap 'rm -rf "$work"; buildah manifest rm "$manifest" > /dev/null' EXIT
rm -rf dist/image dist/alluvium-*

# The image has Docker's format, because the OCI format cannot store a health check.
# buildah 1.28 does not set BUILDPLATFORM for a FROM line, and would need an emulator without it.
for arch in amd64 arm64; do
  buildah build --quiet --format docker --platform "linux/$arch" --manifest "$manifest" --timestamp "$epoch" \
    --build-arg "BUILDPLATFORM=linux/$host_arch" --label "org.opencontainers.image.version=$version" --file deploy/container/Dockerfile dist
done
buildah manifest push --quiet --all --format v2s2 "$manifest" dir:dist/image

# The packaged chart uses the image of its release by default.
cp -r deploy/helm/alluvium "$work"
sed -i -e "/^image:/,/^$/ { /# Required/d; s|repository: \"\"|repository: \"$IMAGE_REPOSITORY\"|; s|tag: \"\"|tag: \"$version\"|; }" "$work/alluvium/values.yaml"
helm package "$work/alluvium" --version "$version" --app-version "$version" --destination dist
# Rendering fails if the image's repository or tag is still empty.
helm template "dist/alluvium-$version.tgz" --kube-version 1.27 --set deepStore=s3://bucket/prefix > /dev/null

tar -c -C dist --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$epoch" docs | gzip -n > "dist/alluvium-docs-$version.tar.gz"
cd dist
LC_ALL=C
sha256sum alluvium[_-]* > SHA256SUMS
