#!/usr/bin/env bash
# Installs those of the given Debian packages that are missing. Installing needs root.
#   scripts/ci/packages.sh [PACKAGE...]     default: all that the integration tests need
# Debian's Python, JDK and Maven are too old, so they are prerequisites; see docs/getting-started/install.md.
set -euo pipefail

# installed PACKAGE also accepts a program that was installed by other means than apt.
installed() {
  case $1 in
    postgresql-client) command -v psql ;;
    nftables) command -v nft ;;
    slapd) [ -x /usr/sbin/slapd ] ;;
    *) command -v "$1" ;;
  esac > /dev/null 2>&1
}

[ $# -gt 0 ] || set -- postgresql-client chromium curl nftables slapd
missing=()
for package; do
  installed "$package" || missing+=("$package")
done
[ ${#missing[@]} != 0 ] || exit 0
[ "$(id -u)" = 0 ] || { echo "The tests need these Debian packages: ${missing[*]}" >&2; exit 1; }
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "${missing[@]}" > /dev/null
