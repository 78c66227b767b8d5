#!/usr/bin/env bash
# Signs and publishes the release that release-assemble.sh left in dist/. The GitHub release comes
# last, so it exists only if everything else was published, and a failed run can be repeated.
#   IMAGE_REPOSITORY=HOST/PATH CHART_REPOSITORY=HOST/PATH scripts/build/release-publish.sh TAG
# Requires skopeo, helm, cosign 3 and gh, logged in to the registry and to GitHub. cosign signs with
# the identity of the GitHub workflow, unless COSIGN_KEY names a key.
set -euo pipefail
cd "$(dirname "$0")/../.."
fail() { echo "$*" >&2; exit 1; }
tag=${1:?the tag to publish}
version=$(scripts/build/version.sh "$tag")
image=${IMAGE_REPOSITORY:?}
chart=${CHART_REPOSITORY:?}/alluvium
[ "$image" != "$chart" ] || fail "the chart would overwrite the image at $image: change CHART_REPOSITORY"
url=$(gh repo view --json url --jq .url)
if gh release view "$tag" &> /dev/null; then
  fail "the GitHub release $tag already exists: release a new version instead of replacing it"
fi

cd dist
[ -f "alluvium-$version.tgz" ] || fail "dist does not contain the assembled release $version"
sha256sum --check --quiet SHA256SUMS
cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS

# Sign the digests that were pushed, because a tag in the registry can change in the meantime.
skopeo copy --quiet --all --digestfile image.digest dir:image "docker://$image:$version"
image_digest=$(< image.digest)
cosign sign --yes --recursive "$image@$image_digest"

pushed=$(helm push "alluvium-$version.tgz" "oci://$CHART_REPOSITORY" 2>&1) || fail "$pushed"
chart_digest=$(sed -n 's/^Digest: //p' <<< "$pushed")
cosign sign --yes "$chart@$chart_digest"

prerelease=false
[[ $version != *-* ]] || prerelease=true
gh release create "$tag" --verify-tag --title "Alluvium $version" --prerelease=$prerelease --notes-file - \
  alluvium[_-]* SHA256SUMS SHA256SUMS.sigstore.json << NOTES
See the [changelog]($url/blob/$tag/CHANGELOG.md) and how to [verify a release]($url/blob/$tag/deploy/README.md#verify-a-release).

- Image: \`$image:$version\` (\`$image_digest\`)
- Helm chart: \`oci://$chart\`, version \`$version\` (\`$chart_digest\`)
NOTES
