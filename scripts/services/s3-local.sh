#!/usr/bin/env bash
# A small S3 server backed by a directory, for clusters on this machine. It is built in
# seconds; scripts/services/versitygw.sh starts the complete one that the tests use.
#   scripts/services/s3-local.sh start DIR PORT [BUCKET]   prints its URL when it is ready
#   scripts/services/s3-local.sh stop DIR PORT
# It listens on loopback and requires no credentials.
set -euo pipefail
cd "$(dirname "$0")/../.."
bin=$PWD/.tools/bin/gofakes3

# running succeeds if a previously started process is alive.
running() { [ -f "$1/pid" ] && kill -0 "$(cat "$1/pid")" 2> /dev/null; }

listening() { (exec 3<> "/dev/tcp/127.0.0.1/$1") 2> /dev/null; }

# install builds the version that go.mod names for the tests.
install() {
  [ -x "$bin" ] && return
  local version
  version=$(go list -m -f '{{.Version}}' github.com/johannesboyne/gofakes3)
  GOBIN=$(dirname "$bin") go install "github.com/johannesboyne/gofakes3/cmd/gofakes3@$version"
}

start() {
  local dir=$1 port=$2 bucket=${3:-alluvium}
  mkdir -p "$dir/data"
  dir=$(cd "$dir" && pwd)
  running "$dir" && { echo "http://127.0.0.1:$port"; return; }
  listening "$port" && { echo "port $port is already in use" >&2; exit 1; }
  install
  setsid nohup "$bin" -host "127.0.0.1:$port" -quiet -backend fs -fs.path "$dir/data" -fs.create -initialbucket "$bucket" \
    > "$dir/log" 2>&1 < /dev/null &
  echo $! > "$dir/pid"
  for _ in $(seq 100); do
    running "$dir" || break
    listening "$port" && { echo "http://127.0.0.1:$port"; return; }
    sleep 0.1
  done
  cat "$dir/log" >&2
  exit 1
}

case ${1:-} in
  start) start "$2" "$3" "${4:-}" ;;
  stop) running "$2" && kill "$(cat "$2/pid")"; rm -f "$2/pid" ;;
  *) sed -n '2,6p' "$0" >&2; exit 2 ;;
esac
