#!/usr/bin/env bash
# Tests Trino's Pinot connector against the demo. Requires micromamba, which downloads conda-forge's
# Trino into .tools (1 GB). Its latest build there is 434, which requires JDK 17 and comes with it.
# usage: scripts/compat/trino-check.sh DIR
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$(realpath -m "$1") base=${PINOT_BASE:-18300} env=$PWD/.tools/trino
if [ ! -d "$env/opt/trino-server" ]; then
  command -v micromamba > /dev/null || { echo "micromamba is required to install Trino" >&2; exit 1; }
  micromamba create -y -q -p "$env" -c conda-forge trino-server=434
fi
. scripts/compat/pinot-clients/demo.sh
export TRINO=$((base + 7))

mkdir -p "$dir"/trino/{etc/catalog,plugin}
ln -sf "$env"/opt/trino-server/plugin/{pinot,memory} "$dir/trino/plugin/" # the other plugins would take minutes to load
echo connector.name=memory > "$dir/trino/etc/catalog/memory.properties"
cat > "$dir/trino/etc/config.properties" << END
node.environment=check
node.internal-address=127.0.0.1
node.bind-ip=127.0.0.1
http-server.http.port=$TRINO
discovery.uri=http://127.0.0.1:$TRINO
END
# catalog NAME USER writes the properties file of a Trino catalog for the Pinot connector.
catalog() {
  cat > "$dir/trino/etc/catalog/$1.properties" << END
connector.name=pinot
pinot.controller-urls=127.0.0.1:$CONTROLLER
pinot.forbid-segment-queries=true
pinot.prefer-broker-queries=true
pinot.metadata-expiry=1s
END
  for role in controller broker; do
    printf "pinot.$role.authentication.%s\n" type=PASSWORD "user=$2" "password=$PASSWORD" >> "$dir/trino/etc/catalog/$1.properties"
  done
}
catalog pinot admin
catalog limited reader
catalog stranger nobody
(cd "$dir/trino" && exec "$env/bin/java" -Xmx1500m -XX:TieredStopAtLevel=1 -Duser.timezone=UTC -Djdk.attach.allowAttachSelf=true -Dconfig=etc/config.properties \
  -cp "$env/opt/trino-server/lib/*" io.trino.server.TrinoServer) > "$dir/trino.log" 2>&1 &
pids+=($!)

run python3 scripts/compat/pinot-clients/cluster.py
run python3 scripts/compat/pinot-clients/trino_connector.py
