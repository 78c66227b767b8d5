#!/usr/bin/env bash
# Checks the controller's HTTP API against its OpenAPI document. Schemathesis sends valid and
# invalid input and validates the responses.
# usage: scripts/compat/openapi-check.sh DIR [PORT]
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$1 port=${2:-18260}
alluvium=${ALLUVIUM:-bin/alluvium}
mkdir -p "$dir"
venv=$(scripts/build/python-env.sh schemathesis 'schemathesis>=4.32,<5')

ALLUVIUM_ADMIN_PASSWORD=openapi "$alluvium" standalone --demo --data-dir "$dir/data" --controller-addr 127.0.0.1:$port --pg-addr 127.0.0.1:$((port + 1)) \
  --broker-addr 127.0.0.1:$((port + 2)) --controller-grpc-addr 127.0.0.1:$((port + 3)) --raft-addr 127.0.0.1:$((port + 4)) \
  --server-addr 127.0.0.1:$((port + 5)) --server-http-addr 127.0.0.1:$((port + 6)) > "$dir/log" 2>&1 &
demo=$!
trap 'kill "$demo" 2> /dev/null || true; wait "$demo" 2> /dev/null || true' EXIT
for _ in $(seq 200); do curl -fsS -o /dev/null "http://127.0.0.1:$port/health" 2> /dev/null && break; sleep 0.1; done

# The leader returns 503 until it has sampled the load.
for _ in $(seq 200); do curl -fsS -u admin:openapi -o /dev/null "http://127.0.0.1:$port/v1/scale" 2> /dev/null && break; sleep 0.2; done

# Use the names of existing objects, so that operations return data.
first() { curl -fsS -u admin:openapi "http://127.0.0.1:$port$1" | python3 -c "import json, sys; print($2)"; }
cat > "$dir/schemathesis.toml" << END
[parameters]
"path.table" = "web_transactions"
"path.schema" = "web_transactions"
"path.tenant" = "DefaultTenant"
"path.user" = "admin"
"path.version" = "1"
"path.instance" = "$(first /instances 'json.load(sys.stdin)["instances"][0]')"
"path.segment" = "$(first /segments/web_transactions 'json.load(sys.stdin)[0]["REALTIME"][0]')"
END

# Exclude user and log level changes, which would lock the run out or flood the log, and deletions,
# because other operations need the objects. Logical tables return 501 for undocumented methods,
# like other unsupported Pinot operations.
"$venv/bin/schemathesis" --config-file "$dir/schemathesis.toml" run "http://127.0.0.1:$port/openapi.json" --auth admin:openapi --seed 1 --max-examples "${EXAMPLES:-2}" \
  --phases examples,coverage,fuzzing --workers 2 --suppress-health-check all --request-timeout 30 --generation-database none \
  --exclude-path-regex '^/(users|loggers|logicalTables)' --exclude-method DELETE \
  --checks status_code_conformance,content_type_conformance,response_schema_conformance,not_a_server_error
