#!/usr/bin/env bash
# Tests Pinot clients against the demo: pinotdb with SQLAlchemy, Superset's engine spec, the Java
# client, the JDBC driver, pinot-admin's classes, and Grafana and Trino requests. Also compares the
# query corpus with DuckDB.
# usage: scripts/compat/pinot-clients.sh DIR
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$1 clients=scripts/compat/pinot-clients jars=.tools/pinot-java
mkdir -p .tools
base=${PINOT_BASE:-18300}
export PYTHONDONTWRITEBYTECODE=1
java=(-Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1)

if ! cmp -s $clients/pom.xml $jars/pom.xml; then
  { rm -rf $jars && MAVEN_OPTS="${java[*]}" mvn -q -B -f $clients/pom.xml dependency:copy -DoutputDirectory="$PWD/$jars" && cp $clients/pom.xml $jars; } &
  fetching=$!
fi
python=$(scripts/build/python-env.sh pinot-python 'pinotdb[sqlalchemy]==10.0.3' duckdb==2.0.1 numpy==2.6.0)/bin/python
scripts/services/superset.sh "$python"
[ -z "${fetching:-}" ] || wait "$fetching"

"$python" scripts/compat/pinot-corpus.py

. $clients/demo.sh
for client in cluster dbapi superset_spec grafana; do
  run "$python" $clients/$client.py
done
run java "${java[@]}" --enable-native-access=ALL-UNNAMED -Duser.timezone=UTC -Dslf4j.internal.verbosity=ERROR -cp "$jars/*" $clients/Clients.java "$dir"
run "$python" $clients/operations.py
