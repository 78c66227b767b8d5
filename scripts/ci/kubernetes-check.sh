#!/usr/bin/env bash
# Installs, upgrades and rolls back the Helm chart on a real Kubernetes control plane. Needs bin/alluvium.
set -euo pipefail
cd "$(dirname "$0")/../.."
ALLUVIUM_TEST_HELM=$(scripts/build/deploy-tool.sh helm)
ALLUVIUM_TEST_ETCD=$(scripts/build/external-tool.sh etcd)
ALLUVIUM_TEST_KUBE_APISERVER=$(scripts/build/external-tool.sh kube-apiserver)
ALLUVIUM_TEST_KUBE_CONTROLLER_MANAGER=$(scripts/build/external-tool.sh kube-controller-manager)
export ALLUVIUM_TEST_HELM ALLUVIUM_TEST_ETCD ALLUVIUM_TEST_KUBE_APISERVER ALLUVIUM_TEST_KUBE_CONTROLLER_MANAGER
${GO:-go} test -tags integration,grpcnotrace -count=1 -timeout 12m -v -run TestChartOnKubernetes ./test/deploytest
