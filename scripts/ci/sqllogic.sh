#!/usr/bin/env bash
# sqllogic.sh [DIR [EVERY]]: runs the sqllogictest files in DIR (default: the project's) against a
# temporary standalone instance. With EVERY=n, runs only every nth file.
set -euo pipefail
cd "$(dirname "$0")/../.."

work=$(mktemp -d)
port=$((20000 + RANDOM % 10000))
cleanup() {
  [ -n "${server:-}" ] && kill "$server" 2> /dev/null && wait "$server" 2> /dev/null
  rm -rf "$work"
}
trap cleanup EXIT

bin/alluvium standalone --data-dir "$work/data" --admin-password secret --pg-addr "127.0.0.1:$port" \
  --broker-addr "127.0.0.1:$((port + 1))" --controller-addr "127.0.0.1:$((port + 2))" --controller-grpc-addr "127.0.0.1:$((port + 3))" \
  --raft-addr "127.0.0.1:$((port + 4))" --server-addr "127.0.0.1:$((port + 5))" --server-http-addr "127.0.0.1:$((port + 6))" \
  > "$work/log" 2>&1 &
server=$!
export ALLUVIUM_TEST_DSN="postgres://admin:secret@127.0.0.1:$port/alluvium?sslmode=disable&enforce_constraints=off"
for _ in $(seq 100); do
  grep -q "ready to serve" "$work/log" && break
  sleep 0.2
done
folder=${1:-testdata}
[ "$folder" = testdata ] || folder=$(realpath "$folder")
go test -tags integration,grpcnotrace -count=1 -timeout 12h -v -run TestCorpus ./test/sqllogic -args -corpus "$folder" -every "${2:-1}"
