#!/usr/bin/env bash
# The console of a cluster of processes, in a browser: login, a bucket, drain, tasks, a frozen server, the
# death of the leader. usage: scripts/ci/console-check.sh DIR
set -euo pipefail
cd "$(dirname "$0")/../.."
export CLUSTER_DIR=$1 CLUSTER_BASE=${CLUSTER_BASE:-17400} CLUSTER_KAFKA=none CLUSTER_S3=s3-local ALLUVIUM_ADMIN_PASSWORD=console-check
trap 'scripts/services/cluster.sh down' EXIT
scripts/services/cluster.sh up > /dev/null
export UI_URL=http://127.0.0.1:$CLUSTER_BASE UI_PASSWORD=$ALLUVIUM_ADMIN_PASSWORD UI_CLUSTER=$CLUSTER_DIR/endpoints.json
# One after the other: the last one kills a controller.
failed=0
for file in login faults; do node --test "controller/ui/app/e2e/$file.test.mjs" || failed=1; done
exit $failed
