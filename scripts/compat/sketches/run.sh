#!/usr/bin/env bash
# Sketches and cells beside the libraries that Apache Pinot uses (needs Java 17 and Maven): these read
# the sketches that are written here, and H3 is asked about 200,000 places.
# With -rewrite, they also write the answers that `make test` compares with.
# PINOT_CLASSPATH may name Pinot's own classes, which have its q-digest.
set -euo pipefail
cd "$(dirname "$0")/../../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mvn -q -B -f scripts/compat/sketches/pom.xml dependency:build-classpath -Dmdep.outputFile="$work/classpath"
classpath=$work:$(cat "$work/classpath"):${PINOT_CLASSPATH:-}
javac -encoding UTF-8 -cp "$classpath" -d "$work" scripts/compat/sketches/Peer.java
peer() { java -Dfile.encoding=UTF-8 --add-modules jdk.incubator.foreign -cp "$classpath" Peer "$@"; }
if [[ ${1:-} == -rewrite ]]; then
  peer corpus > broker/httpapi/testdata/pinot/sketches.txt
  peer h3 600 > query/fn/geofn/h3/testdata/answers.txt
fi
peer h3 200000 > "$work/cells"
go test -count=1 ./query/fn/geofn/h3 -run MatchesReferenceH3 -answers "$work/cells"
go test -count=1 ./query/agg -run RawSketchesSurviveTheirStates -sketches-to "$work/sketches"
peer check "$work/sketches"
