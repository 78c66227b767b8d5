#!/usr/bin/env bash
# Pinot's clients against the demo: pinotdb with SQLAlchemy, Superset's specification, the Java client, the JDBC driver and
# the classes of pinot-admin; the requests of Grafana's data source and of Trino's connector; the corpus beside DuckDB.
# usage: scripts/pinot-clients.sh DIR
set -euo pipefail
cd "$(dirname "$0")/.."
dir=$1 clients=scripts/pinot-clients jars=.tools/pinot-java python=.tools/pinot-python/bin/python
mkdir -p "$dir" .tools
base=${PINOT_BASE:-18300}
export CONTROLLER=$base BROKER=$((base + 1)) PASSWORD=secret PYTHONDONTWRITEBYTECODE=1
java=(-Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1)

if ! cmp -s $clients/pom.xml $jars/pom.xml; then
  { rm -rf $jars && MAVEN_OPTS="${java[*]}" mvn -q -B -f $clients/pom.xml dependency:copy -DoutputDirectory="$PWD/$jars" && cp $clients/pom.xml $jars; } &
  fetching=$!
fi
[ -x $python ] || python3 -m venv .tools/pinot-python
$python -c 'import pinotdb.sqlalchemy, duckdb, numpy' 2> /dev/null || $python -m pip install -q 'pinotdb[sqlalchemy]==9.2.2' duckdb==1.5.5 numpy==2.4.6
scripts/superset.sh $python
[ -z "${fetching:-}" ] || wait "$fetching"

$python scripts/pinot-corpus.py

ALLUVIUM_ADMIN_PASSWORD=$PASSWORD ${ALLUVIUM:-bin/alluvium} standalone --demo --data-dir "$dir/data" --copy-dir "$dir" --controller-addr 127.0.0.1:$base \
  --broker-addr 127.0.0.1:$((base + 1)) --pg-addr 127.0.0.1:$((base + 2)) --controller-grpc-addr 127.0.0.1:$((base + 3)) \
  --raft-addr 127.0.0.1:$((base + 4)) --server-addr 127.0.0.1:$((base + 5)) --server-http-addr 127.0.0.1:$((base + 6)) \
  >> "$dir/log" 2>&1 &
demo=$!
trap 'kill "$demo" 2> /dev/null || true; wait "$demo" 2> /dev/null || true' EXIT

run() { "$@" || { tail -50 "$dir/log" >&2; exit 1; }; }
for client in cluster dbapi superset grafana; do
  run $python $clients/$client.py
done
run java "${java[@]}" -Duser.timezone=UTC -Dslf4j.internal.verbosity=ERROR -cp "$jars/*" $clients/Clients.java "$dir"
run $python $clients/operations.py
