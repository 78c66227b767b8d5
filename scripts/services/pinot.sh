#!/usr/bin/env bash
# A real Apache Pinot cluster: ZooKeeper, a controller, a broker and a server, each in its own JVM.
#   scripts/services/pinot.sh start DIR PORT    returns when the cluster is ready
#   scripts/services/pinot.sh stop DIR
# The controller listens on PORT and the broker on PORT+1. The next seven ports are used as well.
# DIR holds the data, which survives a restart, and ROLE.pid and ROLE.log for each process.
# The jars come from Maven into .tools/pinot, unless PINOT_CLASSPATH names an installed Pinot and
# the plugins below. Needs JDK 25 and Maven.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
version=1.6.1
libs=$root/.tools/pinot/$version
classpath=${PINOT_CLASSPATH:-$libs/*}

install() {
  [ -n "${PINOT_CLASSPATH:-}" ] || [ -f "$libs/.complete" ] && return
  local name dependencies=
  for name in controller broker server kafka-3.0 json csv segment-uploader-default yammer; do
    dependencies+="<dependency><groupId>org.apache.pinot</groupId><artifactId>pinot-$name</artifactId><version>$version</version></dependency>"
  done
  mkdir -p "$libs"
  # Importing Pinot's POM selects the library versions that Pinot was released with.
  cat > "$libs.xml" << EOF
<project><modelVersion>4.0.0</modelVersion><groupId>tools</groupId><artifactId>pinot-runtime</artifactId><version>1</version>
<dependencyManagement><dependencies><dependency><groupId>org.apache.pinot</groupId><artifactId>pinot</artifactId>
<version>$version</version><type>pom</type><scope>import</scope></dependency></dependencies></dependencyManagement>
<dependencies>$dependencies</dependencies></project>
EOF
  if ! mvn -q -B -f "$libs.xml" dependency:copy-dependencies -DoutputDirectory="$libs" >&2; then
    echo "Maven could not download Pinot $version; set PINOT_CLASSPATH to use an installed Pinot" >&2
    exit 1
  fi
  touch "$libs/.complete"
}

# http_listener prints the settings of a loopback listener, given their prefix and the port.
http_listener() { printf "$1.access.protocols%s\n" =http .http.host=127.0.0.1 ".http.port=$2"; }

configure() {
  local common="pinot.cluster.name=pinot
pinot.zk.server=127.0.0.1:$((port + 2))"
  cat > "$dir/zookeeper.conf" << EOF
dataDir=$dir/zookeeper
clientPortAddress=127.0.0.1
clientPort=$((port + 2))
admin.enableServer=false
EOF
  cat > "$dir/controller.conf" << EOF
$common
$(http_listener controller "$port")
controller.host=127.0.0.1
controller.vip.port=$port
controller.data.dir=$dir/deep
controller.local.temp.dir=$dir/tmp/controller
EOF
  cat > "$dir/broker.conf" << EOF
$common
$(http_listener pinot.broker.client $((port + 1)))
pinot.broker.hostname=127.0.0.1
pinot.query.runner.port=$((port + 3))
pinot.broker.timeoutMs=60000
pinot.broker.delayShutdownTimeMs=0
EOF
  # By default, a starting server checks only every 10 seconds whether it has loaded its segments.
  cat > "$dir/server.conf" << EOF
$common
$(http_listener pinot.server.adminapi $((port + 4)))
pinot.server.netty.host=127.0.0.1
pinot.server.netty.port=$((port + 5))
pinot.server.grpc.port=$((port + 6))
pinot.query.server.port=$((port + 7))
pinot.query.runner.port=$((port + 8))
pinot.server.instance.dataDir=$dir/server/index
pinot.server.instance.segmentTarDir=$dir/server/tar
pinot.server.query.executor.timeout=60000
pinot.server.startup.serviceStatusCheckIntervalMs=200
pinot.server.shutdown.enableQueryCheck=false
EOF
  printf '%s\n' appender.out.type=Console appender.out.name=out 'rootLogger=warn, out' > "$dir/log4j2.properties"
}

running() { [ -f "$dir/$1.pid" ] && kill -0 "$(cat "$dir/$1.pid")" 2> /dev/null; }

listening() { (exec 3<> "/dev/tcp/127.0.0.1/$1") 2> /dev/null; }

healthy() { listening "$1" && curl -fs -m 10 -o /dev/null "http://127.0.0.1:$1/health"; }

# launch starts a role, given its name, its maximum heap size, and the remaining arguments of java.
launch() {
  setsid nohup java -Xms256m "-Xmx$2" -XX:+UseG1GC -XX:+ExitOnOutOfMemoryError \
    --add-opens=java.base/{java.nio,java.lang,java.lang.reflect,java.util,sun.nio.ch,jdk.internal.misc}=ALL-UNNAMED \
    -Dio.netty.tryReflectionSetAccessible=true -Duser.timezone=UTC -Djava.io.tmpdir="$dir/tmp" \
    -Dlog4j2.configurationFile="$dir/log4j2.properties" \
    -cp "$dir/classes:$classpath" "${@:3}" "$dir/$1.conf" > "$dir/$1.log" 2>&1 < /dev/null &
  echo $! > "$dir/$1.pid"
}

# await repeats a check of a role until it succeeds. If the role does not start, it stops the cluster.
await() {
  while running "$1" && [ $SECONDS -lt 900 ]; do
    "${@:2}" && return
    sleep 0.2
  done
  echo "Pinot's $1 did not start:" >&2
  tail -30 "$dir/$1.log" >&2
  stop
  exit 1
}

start() {
  listening "$port" && { echo "port $port is already in use" >&2; exit 1; }
  install
  mkdir -p "$dir/tmp"
  configure
  [ -f "$dir/classes/StartRole.class" ] || javac -proc:none -cp "$classpath" -d "$dir/classes" "$root/scripts/services/pinot/StartRole.java"
  launch zookeeper 512m org.apache.zookeeper.server.ZooKeeperServerMain
  await zookeeper listening $((port + 2))
  # The controller needs this much heap only while /ingestFromFile builds segments.
  launch controller 4g StartRole org.apache.pinot.controller.ControllerStarter
  # The other roles cannot join until a controller has created the cluster.
  [ -d "$dir/server" ] || await controller healthy "$port"
  launch broker 1g StartRole org.apache.pinot.broker.broker.helix.HelixBrokerStarter
  launch server 4g -Xms1g StartRole org.apache.pinot.server.starter.helix.HelixServerStarter
  await controller healthy "$port"
  await broker healthy $((port + 1))
  await server healthy $((port + 4))
}

stop() {
  local role
  for role in broker server controller zookeeper; do
    running $role && kill "$(cat "$dir/$role.pid")"
    for _ in $(seq 300); do running $role || break; sleep 0.1; done
    running $role && kill -9 "$(cat "$dir/$role.pid")"
    rm -f "$dir/$role.pid"
  done
}

case ${1:-}:$# in
  start:3) dir=$(realpath -m "$2") port=$3; start ;;
  stop:2) dir=$2; stop ;;
  *) sed -n '2,8p' "$0" >&2; exit 2 ;;
esac
