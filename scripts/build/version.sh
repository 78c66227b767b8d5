#!/usr/bin/env bash
# Prints the version of a release build, which derives from the constant in internal/obs/version.go.
#   scripts/build/version.sh [TAG]
# With TAG, fails unless the checkout can be published under that tag. VERSION replaces the
# information from Git, for a copy of the source without its history.
set -euo pipefail
cd "$(dirname "$0")/../.."
fail() { echo "$*" >&2; exit 1; }
source=internal/obs/version.go
release=$(sed -n 's/^const release = "\(.*\)"$/\1/p' $source)
[ -n "$release" ] || fail "$source does not define the constant release"

version=${VERSION:-}
if [ -z "$version" ]; then
  changes=$(git status --porcelain)
  revision=$(git rev-parse HEAD)
  if [ -z "$changes" ] && [ -n "$(git tag --points-at HEAD --list "v$release")" ]; then
    version=$release
  else
    version=$release-dev.$(git log -1 --format=%ct).g${revision:0:12}${changes:+.dirty}
  fi
fi
[[ $version == "$release" || $version == "$release"-?* ]] || fail "VERSION must be $release or $release-SUFFIX, to agree with $source"

if [ $# -gt 0 ]; then
  [ "$1" = "v$release" ] || fail "the tag is $1, but $source has version $release"
  [ "$version" = "$release" ] || fail "this is $version, not an unmodified checkout of the tag $1"
  grep -qE "^## $release \([0-9]{4}-[0-9]{2}-[0-9]{2}\)$" CHANGELOG.md || fail "CHANGELOG.md needs the heading \"## $release (YYYY-MM-DD)\""
fi
echo "$version"
