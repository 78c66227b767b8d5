#!/usr/bin/env bash
# Compares sketches and H3 cells with the libraries that Apache Pinot uses. The libraries read
# Alluvium's sketches and index 200,000 locations. Needs JDK 25 and Maven.
# -rewrite also regenerates the expected results for `make test`.
# PINOT_CLASSPATH may point to Pinot's own classes, to test its q-digest.
set -euo pipefail
cd "$(dirname "$0")/../../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mvn -q -B -f scripts/compat/sketches/pom.xml dependency:build-classpath -Dmdep.outputFile="$work/classpath"
classpath=$work:$(cat "$work/classpath"):${PINOT_CLASSPATH:-}
javac --release 25 -cp "$classpath" -d "$work" scripts/compat/sketches/Peer.java
peer() { java -Dstdout.encoding=UTF-8 --enable-native-access=ALL-UNNAMED -cp "$classpath" Peer "$@"; }
if [[ ${1:-} == -rewrite ]]; then
  peer corpus > broker/httpapi/testdata/pinot/sketches.txt
  peer h3 600 > query/fn/geofn/h3/testdata/answers.txt
fi
peer h3 200000 > "$work/cells"
go test -count=1 ./query/fn/geofn/h3 -run TestMatchesReferenceH3 -answers "$work/cells"
go test -count=1 ./query/agg -run TestRawSketchStateRoundTrip -sketches-to "$work/sketches"
peer check "$work/sketches"
