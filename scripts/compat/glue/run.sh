#!/usr/bin/env bash
# Regenerates ingest/registry/testdata/glue.jsonl with AWS's Glue Schema Registry serializer.
# Needs JDK 25 and Maven, but no AWS account.
set -euo pipefail
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mvn -q -B dependency:build-classpath -Dmdep.outputFile="$work/classpath"
java -cp "$(cat "$work/classpath")" Fixtures.java >"$work/glue.jsonl"
mv "$work/glue.jsonl" ../../../ingest/registry/testdata/glue.jsonl
