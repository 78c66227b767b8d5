#!/usr/bin/env bash
# Browser tests of the console on a multi-process cluster: login, S3, drain, tasks, a frozen server
# and leader failure.
# usage: scripts/ci/console-check.sh DIR
set -euo pipefail
cd "$(dirname "$0")/../.."
export CLUSTER_DIR=$1 CLUSTER_BASE=${CLUSTER_BASE:-17400} CLUSTER_KAFKA=none CLUSTER_S3=s3-local ALLUVIUM_ADMIN_PASSWORD=console-check
trap 'scripts/services/cluster.sh down' EXIT
scripts/services/cluster.sh up > /dev/null
export UI_URL=http://127.0.0.1:$CLUSTER_BASE UI_PASSWORD=$ALLUVIUM_ADMIN_PASSWORD UI_CLUSTER=$CLUSTER_DIR/endpoints.json
# Run sequentially, because the last test kills a controller.
failed=0
for file in login faults; do node --test "controller/ui/app/e2e/$file.test.mjs" || failed=1; done
exit $failed
