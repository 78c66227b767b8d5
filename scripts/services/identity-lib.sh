# Shared setup for authentication tests: a standalone instance with certificates. Callers set dir
# and base, the first of ten ports.
alluvium=${ALLUVIUM:-bin/alluvium}
http=$base pg=$((base + 1))
url=https://localhost:$http
export ALLUVIUM_ADMIN_PASSWORD=identity-check ALLUVIUM_TLS_CA=$dir/certs/ca.crt ALLUVIUM_CONTROLLER=$url
mkdir -p "$dir"
"$alluvium" certs create --ca-dir "$dir/certs" > /dev/null

pids=()
stop() { for pid in "${pids[@]}"; do kill "$pid" 2> /dev/null || true; done; wait; }
trap stop EXIT
fail() { echo "FAIL: $*" >&2; tail -n 30 "$dir"/*log >&2; exit 1; }

# expect TEXT COMMAND… retries a command until its output contains TEXT.
expect() {
  local want=$1 got end=$((SECONDS + ${PATIENCE:-60}))
  shift
  until got=$("$@" 2>&1 || true); [[ $got == *"$want"* ]]; do
    [ $SECONDS -lt $end ] || fail "$*: got \"$got\", want \"$want\""
    sleep 0.1
  done
}

web() { curl -sS --cacert "$ALLUVIUM_TLS_CA" "$@"; }

# as USER PASSWORD SQL runs a query with psql.
as() {
  PGPASSWORD=$2 psql -XwAt "host=localhost port=$pg dbname=alluvium user=$1 sslmode=verify-full sslrootcert=$ALLUVIUM_TLS_CA ${PG_MORE:-}" -c "$3"
}

# standalone starts all roles with $dir/identity.yaml and creates a table with per-tenant row-level security.
standalone() {
  "$alluvium" standalone --data-dir "$dir/data" --cluster-certs "$dir/certs/roles" --identity-file "$dir/identity.yaml" \
    --controller-addr 127.0.0.1:$http --pg-addr 127.0.0.1:$pg --broker-addr 127.0.0.1:$((base + 2)) --controller-grpc-addr 127.0.0.1:$((base + 3)) \
    --raft-addr 127.0.0.1:$((base + 4)) --server-addr 127.0.0.1:$((base + 5)) --server-http-addr 127.0.0.1:$((base + 6)) > "$dir/log" 2>&1 &
  pids+=($!)
  "$alluvium" health --wait 60s "$url" "https://localhost:$((base + 2))" "https://localhost:$((base + 6))"
  local sql
  for sql in "CREATE TABLE orders (tenant text, amount int)" "INSERT INTO orders VALUES ('acme', 42), ('other', 1000)" \
    "CREATE ROLE shop" "GRANT SELECT ON orders TO shop" "ALTER TABLE orders ENABLE ROW LEVEL SECURITY" \
    "CREATE POLICY own ON orders TO shop USING (tenant = user_attribute('tenant'))"; do
    as admin "$ALLUVIUM_ADMIN_PASSWORD" "$sql" > /dev/null || fail "$sql"
  done
}

# Returns <name>=42 if the user sees only acme's rows.
ask="SELECT current_user || '=' || sum(amount) FROM orders"
