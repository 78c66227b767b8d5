#!/usr/bin/env bash
# A whole cluster as local processes: 3 controllers, 2 brokers, 3 servers, a minion, a
# Kafka broker and an S3 server.
#
#   scripts/services/cluster.sh up            start everything, write endpoints.json
#   scripts/services/cluster.sh down          stop everything and delete its data
#   scripts/services/cluster.sh start NAME... start processes again (after a kill)
#   scripts/services/cluster.sh spawn NAME... like start, without waiting for readiness
#   scripts/services/cluster.sh add NAME      spawn another process; broker-10, broker-11 and minion-10 have free ports
#   scripts/services/cluster.sh remove NAME   remove a stopped process from endpoints.json
#   scripts/services/cluster.sh names         list the processes
#
# CLUSTER_DIR (default .cluster) holds data, logs and endpoints.json;
# CLUSTER_BASE (default 19000) is the first port. CLUSTER_KAFKA=none starts no
# Kafka broker. CLUSTER_LAYOUT=standalone starts all components in one process, with a
# directory as deep store. CLUSTER_S3 names the script that starts the S3 server: s3-local
# (default), or versitygw, whose first build takes minutes. CLUSTER_APART=1 (needs root) runs
# each process as a separate user and gives servers small disks, for fault injection.
# CLUSTER_DISK_MIB (default 512) is the size of those disks.
# CLUSTER_FLAGS_<role>, such as CLUSTER_FLAGS_broker, holds additional flags for a role.
# ALLUVIUM_ADMIN_PASSWORD is the password of user admin (default: admin-local).
set -euo pipefail
cd "$(dirname "$0")/../.."

dir=${CLUSTER_DIR:-.cluster}
base=${CLUSTER_BASE:-19000}
bin=${ALLUVIUM_BIN:-bin/alluvium}
export ALLUVIUM_ADMIN_PASSWORD=${ALLUVIUM_ADMIN_PASSWORD:-admin-local}
export ALLUVIUM_CLUSTER_SECRET_FILE=${ALLUVIUM_CLUSTER_SECRET_FILE:-$dir/cluster-secret}
host=127.0.0.1
kafka_port=$((base + 92)) s3_port=$((base + 70))
s3=scripts/services/${CLUSTER_S3:-s3-local}.sh
export AWS_ACCESS_KEY_ID=${AWS_ACCESS_KEY_ID:-alluvium} AWS_SECRET_ACCESS_KEY=${AWS_SECRET_ACCESS_KEY:-alluvium-secret}
export AWS_REGION=${AWS_REGION:-us-east-1}

# Each function prints one port of a role's instance number $1.
controller_http() { echo $((base + 10 * $1)); }
controller_raft() { echo $((base + 10 * $1 + 1)); }
controller_grpc() { echo $((base + 10 * $1 + 2)); }
broker_http() { echo $((base + 40 + 10 * $1)); }
broker_pg() { echo $((base + 40 + 10 * $1 + 1)); }
server_grpc() { echo $((base + 100 + 10 * $1)); }
server_http() { echo $((base + 100 + 10 * $1 + 1)); }
minion_http() { echo $((base + 80 + $1)); }

controllers() {
  local list=()
  for i in 0 1 2; do list+=("$host:$(controller_grpc $i)"); done
  (IFS=,; echo "${list[*]}")
}

# peers prints the Raft voters, each as ID=RAFT_ADDRESS=GRPC_ADDRESS.
peers() {
  local list=()
  for i in 0 1 2; do
    list+=("Controller_${host}_$(controller_http $i)=$host:$(controller_raft $i)=$host:$(controller_grpc $i)")
  done
  (IFS=,; echo "${list[*]}")
}

# define NAME writes the command line of a process to its directory.
define() {
  local name=$1; shift
  mkdir -p "$dir/$name"
  printf '%q ' "$@" > "$dir/$name/cmd"
}

# define_one defines a standalone process, using the ports of each role's first instance.
define_one() {
  define "standalone-0" "$bin" standalone --data-dir "$dir/standalone-0/data" --deep-store "file://$(cd "$dir" && pwd)/deep" \
    --controller-addr "$host:$(controller_http 0)" --raft-addr "$host:$(controller_raft 0)" \
    --controller-grpc-addr "$host:$(controller_grpc 0)" \
    --broker-addr "$host:$(broker_http 0)" --pg-addr "$host:$(broker_pg 0)" \
    --server-addr "$host:$(server_grpc 0)" --server-http-addr "$host:$(server_http 0)"
}

# define_process NAME defines a process of one role, such as broker-0.
define_process() {
  local name=$1 n=${1##*-} role=${1%-*} args flags
  local storage=(--data-dir "$dir/$name/data" --deep-store s3://alluvium/cluster --s3-endpoint "http://$host:$s3_port")
  case $role in
    controller) args=("${storage[@]}" --peers "$(peers)" --controller-addr "$host:$(controller_http "$n")"
      --raft-addr "$host:$(controller_raft "$n")" --controller-grpc-addr "$host:$(controller_grpc "$n")") ;;
    broker) args=(--controllers "$(controllers)" --broker-addr "$host:$(broker_http "$n")" --pg-addr "$host:$(broker_pg "$n")") ;;
    server) args=("${storage[@]}" --controllers "$(controllers)"
      --server-addr "$host:$(server_grpc "$n")" --server-http-addr "$host:$(server_http "$n")") ;;
    minion) args=("${storage[@]}" --controllers "$(controllers)" --minion-addr "$host:$(minion_http "$n")") ;;
  esac
  flags=CLUSTER_FLAGS_$role
  define "$name" "$bin" "$role" "${args[@]}" ${!flags:-}
}

define_all() {
  [ "${CLUSTER_LAYOUT:-}" != standalone ] || { define_one; return; }
  for name in controller-{0,1,2} broker-{0,1} server-{0,1,2}; do define_process "$name"; done
  define_process minion-0
}

# user NAME prints the user ID of a process when CLUSTER_APART is set.
user() {
  local n=${1##*-}
  case $1 in
    controller-*) echo $((42000 + n)) ;;
    broker-*) echo $((42010 + n)) ;;
    server-*) echo $((42020 + n)) ;;
    minion-*) echo $((42030 + n)) ;;
  esac
}

# apart prepares the data directory of a process that runs as a separate user.
apart() {
  local name=$1 data=$dir/$1/data
  mkdir -p "$data"
  case $name in
    server-*) mountpoint -q "$data" || mount -t tmpfs -o "size=${CLUSTER_DISK_MIB:-512}m" "alluvium-$name" "$data" ;;
  esac
  chown -R "$(user "$name")" "$data"
}

names() { for d in "$dir"/*/cmd; do basename "$(dirname "$d")"; done; }

start() {
  local name=$1 as=()
  if [ -n "${CLUSTER_APART:-}" ]; then
    apart "$name"
    as=(setpriv --reuid "$(user "$name")" --regid "$(user "$name")" --clear-groups)
    ALLUVIUM_CLUSTER_SECRET=$(cat "$ALLUVIUM_CLUSTER_SECRET_FILE") # other users cannot read the file
    export ALLUVIUM_CLUSTER_SECRET
  fi
  # Use setsid so that signals to this script's process group do not reach the cluster.
  ${CLUSTER_APART:+env -u ALLUVIUM_CLUSTER_SECRET_FILE} setsid "${as[@]}" bash -c "exec $(cat "$dir/$name/cmd")" >> "$dir/$name/log" 2>&1 < /dev/null &
  echo $! > "$dir/$name/pid"
}

# ready NAME waits until a process reports readiness.
ready() {
  local url why="is not ready after 30 seconds"
  url=$(health_url "$1")
  for _ in $(seq 300); do
    curl -fsS -o /dev/null "$url" 2> /dev/null && return 0
    kill -0 "$(cat "$dir/$1/pid")" 2> /dev/null || { why="has exited"; break; }
    sleep 0.1
  done
  echo "$1 $why ($url). Last lines of its log:" >&2
  tail -n 5 "$dir/$1/log" >&2
  return 1
}

health_url() {
  local n=${1##*-}
  case $1 in
    controller-* | standalone-*) echo "http://$host:$(controller_http "$n")/health/readiness" ;;
    broker-*) echo "http://$host:$(broker_http "$n")/health/readiness" ;;
    server-*) echo "http://$host:$(server_http "$n")/health/readiness" ;;
    minion-*) echo "http://$host:$(minion_http "$n")/health/readiness" ;;
  esac
}

process_json() {
  local name=$1 n=${1##*-} role=${1%-*} instance addresses
  case $role in
    controller) instance="Controller_${host}_$(controller_http "$n")"
      addresses="\"http\":\"$host:$(controller_http "$n")\",\"grpc\":\"$host:$(controller_grpc "$n")\",\"raft\":\"$host:$(controller_raft "$n")\"" ;;
    standalone) instance="Server_${host}_$(server_grpc 0)"
      addresses="\"http\":\"$host:$(controller_http 0)\",\"pg\":\"$host:$(broker_pg 0)\"" ;;
    broker) instance="Broker_${host}_$(broker_http "$n")"
      addresses="\"http\":\"$host:$(broker_http "$n")\",\"pg\":\"$host:$(broker_pg "$n")\"" ;;
    server) instance="Server_${host}_$(server_grpc "$n")"
      addresses="\"http\":\"$host:$(server_http "$n")\",\"grpc\":\"$host:$(server_grpc "$n")\"" ;;
    minion) instance="Minion_${host}_$(minion_http "$n")"
      addresses="\"http\":\"$host:$(minion_http "$n")\"" ;;
  esac
  printf '{"name":"%s","role":"%s","instance":"%s","pid":%s,"addresses":{%s}}' \
    "$name" "$role" "$instance" "$(cat "$dir/$name/pid")" "$addresses"
}

endpoints() {
  local first=1
  {
    printf '{"processes":['
    for name in $(names); do
      [ $first = 1 ] || printf ','
      first=0
      process_json "$name"
    done
    printf '],"kafka":"%s","s3":"%s"}\n' "$host:$kafka_port" "http://$host:$s3_port"
  } > "$dir/endpoints.json.tmp"
  mv "$dir/endpoints.json.tmp" "$dir/endpoints.json"
}

# say prints progress to stderr, leaving stdout for output that scripts parse.
say() { printf '%3ss  %s\n' "$SECONDS" "$1" >&2; }

# await_kafka PID waits for Kafka to start and periodically reports progress.
await_kafka() {
  for ((n = 1; ; n++)); do
    kill -0 "$1" 2> /dev/null || return 0
    [ $((n % 100)) != 0 ] || say "waiting for Kafka ($(du -sm .tools/kafka 2> /dev/null | cut -f1) MB are here)"
    sleep 0.1
  done
}

up() {
  [ -x "$bin" ] || { echo "$bin is missing: run make build" >&2; exit 1; }
  mkdir -p "$dir"
  [ -s "$dir/cluster-secret" ] || (umask 077 && head -c 32 /dev/urandom | od -An -tx1 | tr -d ' \n' > "$dir/cluster-secret")
  local kafka=
  if [ "${CLUSTER_KAFKA:-}" != none ]; then
    say "starting Kafka (Maven downloads 45 MB on first use)"
    scripts/services/kafka.sh start "$dir/kafka-broker" "$kafka_port" > "$dir/kafka.log" 2>&1 &
    kafka=$!
  fi
  if [ "${CLUSTER_LAYOUT:-}" != standalone ]; then
    say "starting the S3 server (built on first use)"
    "$s3" start "$dir/s3" "$s3_port" alluvium > "$dir/s3.log" 2>&1 || { cat "$dir/s3.log" >&2; exit 1; }
  fi
  define_all
  say "starting $(names | wc -l) cluster processes"
  for name in $(names); do start "$name"; done
  for name in $(names); do ready "$name"; done
  [ -z "$kafka" ] || { await_kafka "$kafka" && wait "$kafka"; } || { cat "$dir/kafka.log" >&2; exit 1; }
  endpoints
  say "ready: UI and API at http://$host:$(controller_http 0), psql at port $(broker_pg 0), user admin, password $ALLUVIUM_ADMIN_PASSWORD"
  cat "$dir/endpoints.json"
}

down() {
  [ -d "$dir" ] || return 0
  for f in "$dir"/*/pid; do
    [ -f "$f" ] && kill "$(cat "$f")" 2> /dev/null || true
  done
  for f in "$dir"/*/pid; do
    [ -f "$f" ] || continue
    for _ in $(seq 100); do kill -0 "$(cat "$f")" 2> /dev/null || break; sleep 0.1; done
    kill -9 "$(cat "$f")" 2> /dev/null || true
  done
  scripts/services/kafka.sh stop "$dir/kafka-broker" "$kafka_port" > /dev/null 2>&1 || true
  "$s3" stop "$dir/s3" "$s3_port" > /dev/null 2>&1 || true
  for d in "$dir"/server-*/data; do
    mountpoint -q "$d" && umount "$d"
  done
  rm -rf "$dir"
}

case ${1:-} in
  up) down; up ;;
  down) down ;;
  start) for name in "${@:2}"; do start "$name"; done; for name in "${@:2}"; do ready "$name"; done; endpoints ;;
  spawn) for name in "${@:2}"; do start "$name"; done; endpoints ;;
  add) define_process "$2"; start "$2"; endpoints ;;
  remove) rm "$dir/$2/cmd" "$dir/$2/pid"; endpoints ;;
  names) names ;;
  user) user "$2" ;;
  s3) "$s3" start "$dir/s3" "$s3_port" alluvium > /dev/null ;;
  *) sed -n '2,20p' "$0" >&2; exit 2 ;;
esac
