# Starts the demo in $dir, using seven ports starting at $base. The demo and the other processes in
# pids are stopped when the script exits.
export CONTROLLER=$base BROKER=$((base + 1)) PASSWORD=secret PYTHONDONTWRITEBYTECODE=1
mkdir -p "$dir"
ALLUVIUM_ADMIN_PASSWORD=$PASSWORD ${ALLUVIUM:-bin/alluvium} standalone --demo --data-dir "$dir/data" --copy-dir "$dir" --controller-addr 127.0.0.1:$base \
  --broker-addr 127.0.0.1:$((base + 1)) --pg-addr 127.0.0.1:$((base + 2)) --controller-grpc-addr 127.0.0.1:$((base + 3)) \
  --raft-addr 127.0.0.1:$((base + 4)) --server-addr 127.0.0.1:$((base + 5)) --server-http-addr 127.0.0.1:$((base + 6)) \
  >> "$dir/log" 2>&1 &
pids=($!)
trap 'kill "${pids[@]}" 2> /dev/null || true; wait "${pids[@]}" 2> /dev/null || true' EXIT

run() { "$@" || { tail -50 "$dir/log" >&2; exit 1; }; }
