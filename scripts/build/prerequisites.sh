#!/usr/bin/env bash
# Prints one line that says what to install if a prerequisite is missing or outdated, and nothing
# otherwise. The Makefile decides whether that is an error.
#   scripts/build/prerequisites.sh go|node|java
set -euo pipefail
cd "$(dirname "$0")/../.."

# at_least VERSION MAJOR MINOR succeeds if VERSION, such as go1.27.5 or v26.15.1, is MAJOR.MINOR or newer.
at_least() {
  [[ $1 =~ ([0-9]+)\.([0-9]+) ]] && ((BASH_REMATCH[1] > $2 || BASH_REMATCH[1] == $2 && BASH_REMATCH[2] >= $3))
}

check_go() {
  local go=${GO:-go} minor found
  minor=$(sed -n 's/^go 1\.\([0-9]*\).*/\1/p' go.mod)
  # Go 1.21 and later switch to the toolchain that go.mod names, if they are allowed and able to
  # download it. Older releases reject an experiment that they do not know.
  found=$(GOEXPERIMENT='' "$go" env GOVERSION 2> /dev/null) || found=
  at_least "$found" 1 "$minor" && return
  found=$(cd / && GOEXPERIMENT='' GOTOOLCHAIN=local "$go" version 2> /dev/null | cut -d' ' -f3) || found=
  # The installed release is sufficient. If the switch failed, Go reports why.
  at_least "$found" 1 "$minor" && return
  echo "Go 1.$minor or newer is required (found ${found:-none}): install it from https://go.dev/dl/"
}

check_node() {
  local found
  found=$(node --version 2> /dev/null) || found=
  if ! at_least "$found" 26 0; then
    echo "install Node.js 26 or newer from https://nodejs.org (found ${found:-none})"
  elif ! command -v npm > /dev/null; then
    echo "install npm (found Node.js $found without it)"
  fi
}

check_java() {
  local found
  found=$(javac --version 2> /dev/null) || found=
  # The first release of a JDK has no minor version.
  if ! at_least "$found.0" 25 0; then
    echo "install JDK 25 or newer from https://adoptium.net (found ${found:-none})"
    return
  fi
  found=$(mvn --batch-mode --quiet --version 2> /dev/null) || found=
  at_least "$found" 3 10 || echo "install Maven 3.10 or newer from https://maven.apache.org (found ${found:-none})"
}

case ${1:-} in
  go) check_go ;;
  node) check_node ;;
  java) check_java ;;
  *) echo "usage: $0 go|node|java" >&2; exit 2 ;;
esac
