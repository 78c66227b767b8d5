#!/usr/bin/env bash
# compare-postgres.sh [STATEMENTS] [SEED]: runs random statements on Alluvium and on a temporary
# instance of Debian's PostgreSQL 15, and prints differences with their seeds.
# compare-postgres.sh oracle DURATION: runs each optimizer oracle test for DURATION on fresh seeds.
set -euo pipefail
cd "$(dirname "$0")/../.."
count=${1:-100000} seed=${2:-$(date +%s)} port=${COMPARE_PORT:-18432}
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
pg initdb -U postgres -A trust --locale=C.UTF-8 -E UTF8
pg pg_ctl -w -l "$work/log" -o "-p $port -k $work -c fsync=off -c timezone=UTC" start
if [ "${1:-}" = oracle ]; then
  go test ./broker/internal/sqlcompare -run TestOracle -count=1 -timeout 0 -oracle-time "${2:?a duration}" \
    -postgres "host=127.0.0.1 port=$port user=postgres dbname=postgres"
  exit
fi
echo "roles, privileges and policies"
psql -qX -h 127.0.0.1 -p "$port" -U postgres -c 'CREATE USER admin SUPERUSER' -c 'CREATE DATABASE alluvium OWNER admin'
go test ./node -run TestPrivileges/postgres -count=1 -postgres "host=127.0.0.1 port=$port user=admin dbname=alluvium"
echo "ALTER TABLE, seed $seed"
go test ./node -run TestRandomAlters -count=1 -timeout 2h -alter-seed "$seed" -alter-tables 500 -postgres "host=127.0.0.1 port=$port user=postgres dbname=postgres"
echo "JSON paths, seed $seed"
go test ./broker/internal/sqlcompare -run TestJSONPaths -count=1 -seed "$seed" -postgres "host=127.0.0.1 port=$port user=postgres dbname=postgres"
echo "patterns, formats, jsonpath, JSON functions and intervals, seed $seed"
go test ./broker/internal/sqlcompare -run TestFunctionCalls -count=1 -timeout 2h \
  -seed "$seed" -count-of "$count" -postgres "host=127.0.0.1 port=$port user=postgres dbname=postgres"
echo "seed $seed, $count statements of each kind"
for kind in random windows joins; do
  go test ./broker/internal/sqlcompare -run TestRandom -count=1 -timeout 2h -only $kind \
    -seed "$seed" -count-of "$count" -postgres "host=127.0.0.1 port=$port user=postgres dbname=postgres"
done
