#!/usr/bin/env bash
# pg-regress.sh [CORPUS]: compares bin/alluvium with Debian's PostgreSQL 15 on the query-related
# files of PostgreSQL's regression suite. CORPUS is src/test/regress of the PostgreSQL 15 source.
# Without it, the files come from Debian's source package. The details are written to
# dist/pg-regress.txt.
set -euo pipefail
corpus=${1:+$(realpath "$1")}
cd "$(dirname "$0")/../.."
alluvium=${ALLUVIUM:-bin/alluvium} port=$((20000 + RANDOM % 10000))
bin=/usr/lib/postgresql/15/bin
[ -x "$bin/initdb" ] || { apt-get update -qq && apt-get install -y -qq postgresql-15 > /dev/null; }
python=$(scripts/build/python-env.sh pg-regress-python 'psycopg[binary]')/bin/python

work=$(mktemp -d)
as=()
if [ "$(id -u)" = 0 ]; then
  chown postgres "$work"
  as=(setpriv --reuid=postgres --regid=postgres --clear-groups)
fi
pg() { (cd "$work" && "${as[@]}" "$bin/$1" -D "$work/postgres" "${@:2}" > "$work/out" 2>&1) || { cat "$work/out"; return 1; }; }
cleanup() {
  if [ -n "${server:-}" ]; then
    kill "$server" && wait "$server" || true
  fi
  [ ! -f "$work/postgres/postmaster.pid" ] || pg pg_ctl -m immediate stop || true
  rm -rf "$work"
}
trap cleanup EXIT

if [ -z "$corpus" ]; then
  corpus=$PWD/.tools/pg-regress
  if [ ! -f "$corpus/sql/test_setup.sql" ]; then
    # A private source list leaves the machine's apt configuration unchanged. Any minor release
    # will do, so the list has only the base distribution, whose files are replaced least often.
    mkdir -p "$work/apt/lists/partial" "$corpus"
    apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) $(COMPONENT)' 'Origin: Debian' |
      grep -v -e -security -e -updates | sort -u > "$work/apt/sources.list"
    apt=(apt-get -qq -o "Dir::Etc::sourcelist=$work/apt/sources.list" -o Dir::Etc::sourceparts=-
      -o "Dir::State::lists=$work/apt/lists" -o "Dir::Cache=$work/apt")
    (cd "$work/apt" && "${apt[@]}" update && "${apt[@]}" source --download-only postgresql-15)
    tar -xf "$work"/apt/postgresql-15_*.orig.tar.bz2 -C "$corpus" --strip-components=4 --wildcards \
      '*/src/test/regress/sql' '*/src/test/regress/data'
  fi
fi

pg initdb -U postgres -A trust --locale=C -E UTF8
pg pg_ctl -w -l "$work/postgres.log" -o "-p $((port + 7)) -k $work -c fsync=off -c jit=off" start
"$alluvium" standalone --data-dir "$work/alluvium" --admin-password secret --pg-addr "127.0.0.1:$port" \
  --broker-addr "127.0.0.1:$((port + 1))" --controller-addr "127.0.0.1:$((port + 2))" --controller-grpc-addr "127.0.0.1:$((port + 3))" \
  --raft-addr "127.0.0.1:$((port + 4))" --server-addr "127.0.0.1:$((port + 5))" --server-http-addr "127.0.0.1:$((port + 6))" \
  > "$work/alluvium.log" 2>&1 &
server=$!
for _ in $(seq 300); do
  grep -q "ready to serve" "$work/alluvium.log" && break
  sleep 0.2
done

mkdir -p dist
"$python" scripts/compat/pg-regress/compare.py "$corpus" --details dist/pg-regress.txt --timeout "${PG_REGRESS_TIMEOUT:-30}" \
  --alluvium "host=127.0.0.1 port=$port user=admin password=secret dbname=alluvium" \
  --postgres "host=127.0.0.1 port=$((port + 7)) user=postgres dbname=postgres"
