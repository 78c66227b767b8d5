#!/usr/bin/env bash
# Enables TLS with rolling restarts in a cluster of three controllers, two servers and two brokers.
# Writes and reads a row after each restart.
# usage: scripts/ci/tls-check.sh DIR
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$(realpath -m "$1") base=${IDENTITY_BASE:-17740}
. scripts/services/identity-lib.sh
export ALLUVIUM_CLUSTER_SECRET=the-secret-of-the-check-of-tls

# Process i uses the ports starting at base + 3i. The first is HTTP.
roles=(controller controller controller server server broker broker)
at() { echo 127.0.0.1:$((base + 3 * $1 + ${2:-0})); }
peers=$(for i in 0 1 2; do echo "Controller_$(at $i | tr : _)=$(at $i 1)=$(at $i 2)"; done | paste -sd,)
controllers=$(at 0 2),$(at 1 2),$(at 2 2)

start() {
  local i=$1 flags=(--data-dir "$dir/$1" --deep-store "file://$dir/deep")
  shift
  case ${roles[i]} in
    controller) flags+=(--controller-addr "$(at "$i")" --raft-addr "$(at "$i" 1)" --controller-grpc-addr "$(at "$i" 2)" --peers "$peers") ;;
    server) flags+=(--server-http-addr "$(at "$i")" --server-addr "$(at "$i" 1)" --controllers "$controllers") ;;
    broker) flags=(--broker-addr "$(at "$i")" --pg-addr "$(at "$i" 1)" --controllers "$controllers") ;;
  esac
  "$alluvium" "${roles[i]}" "${flags[@]}" "$@" >> "$dir/$i.log" 2>&1 &
  pids[i]=$!
}
ready() { "$alluvium" health --wait 60s "http://$(at "$1")" || fail "process $1 is not ready"; }
sql() { PGPASSWORD=$ALLUVIUM_ADMIN_PASSWORD psql -XwAt -h 127.0.0.1 -p $((base + 3 * $1 + 1)) -U admin alluvium -c "$2"; }

for i in "${!roles[@]}"; do start "$i"; done
for i in "${!roles[@]}"; do ready "$i"; done
expect "CREATE TABLE" sql 5 "CREATE TABLE IF NOT EXISTS t (a int) WITH (replication = 2)"
rows=0
for mode in allow prefer require; do
  for i in "${!roles[@]}"; do
    kill "${pids[i]}"
    wait "${pids[i]}"
    start "$i" --cluster-certs "$dir/certs/roles" --cluster-tls $mode
    ready "$i"
    rows=$((rows + 1))
    expect "INSERT 0 1" sql 5 "INSERT INTO t VALUES ($rows)"
    expect "rows=$rows" sql 6 "SELECT 'rows=' || count(DISTINCT a) FROM t"
  done
done
for i in 0 1 2; do expect "[[$rows]]" web -u "admin:$ALLUVIUM_ADMIN_PASSWORD" "https://$(at $i)/sql" -d '{"sql": "SELECT count(DISTINCT a) FROM t"}'; done
PGSSLMODE=disable expect "requires TLS" sql 5 "SELECT 1"
! grep -hE "rejected (plaintext )?connection" "$dir"/*.log || fail "components rejected connections from each other during the rollout"

serial() { openssl s_client -connect "$(at 0)" < /dev/null 2> /dev/null | openssl x509 -noout -serial; }
"$alluvium" certs create --ca-dir "$dir/certs" > /dev/null
expect "$(openssl x509 -in "$dir/certs/roles/tls.crt" -noout -serial)" serial
echo "TLS ok: $SECONDS s"
