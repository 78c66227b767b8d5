#!/usr/bin/env bash
# Tests encryption at rest against moto's KMS and S3, including a crash and a restore. Also tests
# the transit engine of Vault or OpenBao, if one is in the PATH or named by VAULT.
#   scripts/ci/encryption.sh [PORT]
set -euo pipefail
cd "$(dirname "$0")/../.."
port=${1:-23960}
pids=()
trap 'kill "${pids[@]}"' EXIT

await() {
  for _ in $(seq 600); do
    curl -fs -o /dev/null "$@" && return
    sleep 0.2
  done
  return 1
}

venv=${MOTO_VENV:-$(scripts/build/python-env.sh moto 'moto[server]==5.2.7')}
"$venv/bin/moto_server" -H 127.0.0.1 -p "$port" > /dev/null 2>&1 &
pids+=($!)
export ALLUVIUM_TEST_MOTO=http://127.0.0.1:$port
await "$ALLUVIUM_TEST_MOTO/moto-api/"

vault=${VAULT:-$(command -v vault || command -v bao || true)}
if [ -n "$vault" ]; then
  "$vault" server -dev -dev-no-store-token -dev-root-token-id=root -dev-listen-address="127.0.0.1:$((port + 1))" > /dev/null 2>&1 &
  pids+=($!)
  export ALLUVIUM_TEST_VAULT=http://127.0.0.1:$((port + 1))
  await -H 'X-Vault-Token: root' "$ALLUVIUM_TEST_VAULT/v1/sys/mounts"
else
  echo "Skipping the transit engine tests: neither vault nor bao is installed." >&2
fi

export ALLUVIUM_TEST_BINARY=${ALLUVIUM_TEST_BINARY:-$PWD/bin/alluvium}
[ -x "$ALLUVIUM_TEST_BINARY" ] || make build
${GO:-go} test -tags integration,grpcnotrace -count=1 -timeout 10m -v -run 'TestMotoKMS|TestRealVault|TestEncryptedProcess' ./security/keyring ./node
