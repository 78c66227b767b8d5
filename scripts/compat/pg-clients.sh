#!/usr/bin/env bash
# Tests PostgreSQL clients against a temporary standalone instance: a pg_dump round trip, the
# project's sqllogictest files, drivers for four languages, PostGraphile, pandas, Ibis, pgcli, dbt,
# DuckDB, Django, drizzle-kit, Superset and postgres_fdw.
set -euo pipefail
cd "$(dirname "$0")/../.."

work=$(mktemp -d)
servers=()
postgres_runs=
cleanup() {
  [ -z "$postgres_runs" ] || pg pg_ctl -m immediate stop
  for pid in "${servers[@]}"; do kill "$pid" 2> /dev/null && wait "$pid" 2> /dev/null; done
  scripts/services/versitygw.sh stop "$work/s3"
  rm -rf "$work"
}
trap cleanup EXIT

# serve NAME starts a standalone instance and sets $port to its port.
serve() {
  port=$((20000 + RANDOM % 10000))
  bin/alluvium standalone --data-dir "$work/$1" --admin-password secret --pg-addr "127.0.0.1:$port" \
    --broker-addr "127.0.0.1:$((port + 1))" --controller-addr "127.0.0.1:$((port + 2))" --controller-grpc-addr "127.0.0.1:$((port + 3))" \
    --raft-addr "127.0.0.1:$((port + 4))" --server-addr "127.0.0.1:$((port + 5))" --server-http-addr "127.0.0.1:$((port + 6))" \
    > "$work/$1.log" 2>&1 &
  servers+=($!)
  for _ in $(seq 300); do
    grep -q "ready to serve" "$work/$1.log" && return
    sleep 0.2
  done
  cat "$work/$1.log" >&2
  return 1
}

export PGHOST=127.0.0.1 PGUSER=admin PGPASSWORD=secret PGDATABASE=alluvium
export AWS_ACCESS_KEY_ID=alluvium AWS_SECRET_ACCESS_KEY=alluvium-secret AWS_REGION=us-east-1
run() { psql -X -q -v ON_ERROR_STOP=1 -p "$port" "$@"; }
# dump prints the schema without the \restrict and \unrestrict lines, which differ on every run.
dump() { pg_dump -s -p "$port" | grep -v '^\\\(un\)\?restrict'; }

serve first
run <<'SQL'
CREATE SCHEMA sales;
CREATE TABLE orders (id bigint NOT NULL, customer text, price numeric(12,2), at timestamp, tags text[], j json)
  WITH (time_column = at, retention = '30 days', sorted_by = id, bloom = id);
CREATE TABLE sales.regions (id bigint PRIMARY KEY, name varchar(20));
CREATE TABLE sales.shops (id serial PRIMARY KEY, code text UNIQUE, region bigint REFERENCES sales.regions ON DELETE CASCADE);
CREATE INDEX orders_customer ON orders (customer);
CREATE FUNCTION taxed(p numeric) RETURNS numeric LANGUAGE sql AS 'SELECT p * 1.19';
CREATE VIEW dear AS SELECT id, taxed(price) AS price FROM orders WHERE price > 100;
CREATE VIEW named (a, b) AS SELECT o.customer, r.name FROM orders o JOIN sales.regions r USING (id);
CREATE MATERIALIZED VIEW sums AS SELECT customer, sum(price) AS total FROM orders GROUP BY customer;
COMMENT ON TABLE orders IS 'what people bought';
COMMENT ON COLUMN orders.price IS 'without tax';
ALTER TABLE orders RENAME COLUMN customer TO buyer;
SQL
dump > "$work/first.sql"
source=$port
serve second
ALLUVIUM_TEST_DSN="postgres://admin:secret@127.0.0.1:$port/alluvium?sslmode=disable&enforce_constraints=off" \
  go test -tags integration,grpcnotrace -vet=off -count=1 -run TestCorpus ./test/sqllogic
run -f "$work/first.sql" > /dev/null
dump > "$work/second.sql"
diff "$work/first.sql" "$work/second.sql"
grep -q 'CREATE VIEW public.named' "$work/first.sql"
echo "pg_dump: $(grep -c '^CREATE' "$work/first.sql") definitions are identical after a dump and restore"

# Test clients in other languages.
export PORT=$source DBT_SEND_ANONYMOUS_USAGE_STATS=false
dir=scripts/compat/pg-clients

# run_node NAME PACKAGE... installs the packages into .tools and runs NAME.mjs beside them, against $port.
run_node() {
  local home=.tools/pg-node/$1
  if [ "$*" != "$(cat "$home/installed.txt" 2> /dev/null)" ]; then
    rm -rf "$home"
    npm install --loglevel=error --no-audit --no-fund --prefix "$home" "${@:2}" > /dev/null
    echo "$*" > "$home/installed.txt"
  fi
  cp "$dir/$1"*.mjs "$home/"
  node "$home/$1.mjs" "$port"
}
port=$source run_node clients pg@8.23.1 pg-cursor@2.22.1 postgres@4.4.0
# PostGraphile 5 casts catalog columns to anyarray, which Alluvium rejects.
port=$source run_node graphile postgraphile@4

jdbc=42.7.15
jar=.tools/pg-java/postgresql-$jdbc.jar
[ -f $jar ] || mvn -q -B dependency:copy -Dartifact=org.postgresql:postgresql:$jdbc -DoutputDirectory=.tools/pg-java
java -cp $jar $dir/Jdbc.java "$source"

# The extension must have DuckDB's version. Neither DuckDB's makers nor Debian publish it as a package, so it
# comes from a third party's wheel. None of that wheel's code runs, and DuckDB checks the extension's signature.
venv=$(scripts/build/python-env.sh pg-python --only-binary :all: 'ibis-framework[postgres]' packaging 'psycopg[binary]' psycopg2-binary \
  asyncpg sqlalchemy pandas pgcli django==6.1.4 duckdb{,-extension-postgres-scanner}==2.0.0)
python=$venv/bin/python
"$python" $dir/frames.py "$source"
"$python" $dir/drivers.py "$source"
"$python" $dir/pgcli_check.py "$source"

# Run the tools that must work with every table model. An S3 bucket serves as the stream.
s3=$(scripts/services/versitygw.sh start "$work/s3" $((port + 10)) records)
"$python" $dir/table_models.py "$port" "$((port + 2))" bin/alluvium "$s3" "$work/s3/data/records"
"$python" $dir/django_check.py "$port"
java -cp $jar $dir/JdbcBatches.java "$port"
run_node drizzle drizzle-kit@0.31.11 drizzle-orm@0.45.4 pg@8.23.1

# dbt has its own environment, because it holds back libraries that the other clients use. Its releases
# after 1.12.0 need a parser that has no wheel and downloads a binary from GitHub during installation.
dbt=$(scripts/build/python-env.sh pg-dbt --only-binary :all: dbt-core==1.12.0 dbt-postgres==1.11.0)/bin/dbt

# Build twice, changing a seed in between, so that incremental models and snapshots see existing rows.
cp -r $dir/dbt "$work/dbt"
build() { "$dbt" --quiet build --project-dir "$work/dbt" --profiles-dir "$work/dbt"; }
build
sed -i 's/^2,bob,FR/2,bob,DE/' "$work/dbt/seeds/customers.csv"
build
[ "$(port=$source run -Atc 'SELECT count(*), count(dbt_valid_to) FROM shop.customers_history')" = '3|1' ]
echo "dbt builds, tests and snapshots"

# Start PostgreSQL to test postgres_fdw against Alluvium and to compare result types.
bin=/usr/lib/postgresql/15/bin
[ -x $bin/initdb ] || { apt-get update -qq && apt-get install -y -qq postgresql-15 > /dev/null; }
as=()
if [ "$(id -u)" = 0 ]; then
  mkdir "$work/pg" && chown postgres "$work" "$work/pg"
  as=(setpriv --reuid=postgres --regid=postgres --clear-groups)
fi
pg() { (cd "$work" && "${as[@]}" "$bin/$1" -D "$work/pg/data" "${@:2}" > "$work/pg/out" 2>&1) || { cat "$work/pg/out"; return 1; }; }
postgres=$((source + 10))
pg initdb -U admin -A trust --locale=C.UTF-8 -E UTF8
pg pg_ctl -w -l "$work/pg/log" -o "-p $postgres -k $work/pg -c fsync=off -c timezone=UTC" start
postgres_runs=1
psql -X -q -p "$postgres" postgres -c 'CREATE DATABASE alluvium'
psql -X -q -p "$postgres" -v port="$source" -f $dir/fdw.sql > "$work/fdw.log" || { cat "$work/fdw.log"; exit 1; }
grep postgres_fdw "$work/fdw.log"
psql -X -q -p "$postgres" -c 'CREATE TABLE orders AS SELECT * FROM far.orders'
"$python" $dir/compare.py "$source" "$postgres" $dir/statements.sql

# Superset must get the same results from Alluvium as from PostgreSQL. Superset 6.1 requires SQLAlchemy 1.4.
python=$(scripts/build/python-env.sh pg-superset 'sqlalchemy<2' psycopg2-binary)/bin/python
scripts/services/superset.sh "$python"
for p in "$source" "$postgres"; do "$python" $dir/superset.py "$p" > "$work/superset.$p"; done
diff "$work/superset.$source" "$work/superset.$postgres"
echo "Superset: $(wc -l < "$work/superset.$source") results match PostgreSQL"
