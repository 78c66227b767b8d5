#!/usr/bin/env bash
# Tests against moto as a second S3 implementation, with SQS notifications, KMS keys and STS roles.
#   scripts/services/s3-moto.sh [PORT]
set -euo pipefail
cd "$(dirname "$0")/../.."
port=${1:-23950}
venv=${MOTO_VENV:-$(scripts/build/python-env.sh moto 'moto[server]==5.2.7')}
"$venv/bin/moto_server" -H 127.0.0.1 -p "$port" > /dev/null 2>&1 &
trap 'kill $!' EXIT
for _ in $(seq 600); do
  (exec 3<> "/dev/tcp/127.0.0.1/$port") 2> /dev/null && break
  sleep 0.2
done
ALLUVIUM_TEST_MOTO=http://127.0.0.1:$port go test -tags integration,grpcnotrace -count=1 -timeout 5m -run TestMoto ./node
