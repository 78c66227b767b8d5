#!/usr/bin/env bash
# debezium.sh [CHANGES] [SEED]: makes random changes in a private PostgreSQL 15, captures them with
# the real Debezium connector, and compares the resulting tables with their sources.
# The jars come from Maven into .tools/debezium; needs JDK 25 and Maven.
set -euo pipefail
cd "$(dirname "$0")/../.."
changes=${1:-1000} seed=${2:-$(date +%s)} port=${DEBEZIUM_POSTGRES_PORT:-18433}
version=3.8.0.Final
libs=$PWD/.tools/debezium/$version
bin=/usr/lib/postgresql/15/bin
[ -x "$bin/initdb" ] || { apt-get update -qq && apt-get install -y -qq postgresql-15 > /dev/null; }

work=$(mktemp -d)
as=()
if [ "$(id -u)" = 0 ]; then
  chown postgres "$work"
  as=(setpriv --reuid=postgres --regid=postgres --clear-groups)
fi
pg() { (cd "$work" && "${as[@]}" "$bin/$1" -D "$work/data" "${@:2}" > "$work/out" 2>&1) || { cat "$work/out"; return 1; }; }
trap 'pg pg_ctl -m immediate stop || true; rm -rf "$work"' EXIT

if [ ! -f "$libs/.complete" ]; then
  mkdir -p "$libs"
  cat > "$work/pom.xml" << POM
<project><modelVersion>4.0.0</modelVersion><groupId>tools</groupId><artifactId>debezium-runtime</artifactId><version>1</version>
<dependencies>
<dependency><groupId>io.debezium</groupId><artifactId>debezium-embedded</artifactId><version>$version</version></dependency>
<dependency><groupId>io.debezium</groupId><artifactId>debezium-connector-postgres</artifactId><version>$version</version></dependency>
</dependencies></project>
POM
  mvn -q -B -f "$work/pom.xml" dependency:copy-dependencies -DoutputDirectory="$libs" > "$libs.log" 2>&1 || { cat "$libs.log" >&2; exit 1; }
  touch "$libs/.complete"
fi

pg initdb -U postgres -A trust --locale=C.UTF-8 -E UTF8 --no-sync
pg pg_ctl -w -l "$work/log" -o "-p $port -k $work -c fsync=off -c timezone=UTC -c wal_level=logical" start
echo "seed $seed, $changes changes"
go test ./node -run TestDebeziumConnector -count=1 \
  -debezium-jars "$libs" -debezium-port "$port" -debezium-changes "$changes" -debezium-seed "$seed"
