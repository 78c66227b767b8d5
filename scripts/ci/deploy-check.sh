#!/usr/bin/env bash
# Tests deploy/ without AWS, Kubernetes or Docker. Synthesizes and tests the CDK stack, renders and
# validates the Helm chart, and starts the roles as each deployment method would
# (test/deploytest). Needs bin/alluvium. Arguments go to `go test`.
set -euo pipefail
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
step() { printf -- '-- %s (%ss)\n' "$1" "$SECONDS"; }

step "Helm chart"
helm=$(scripts/build/deploy-tool.sh helm)
validate=$(scripts/build/deploy-tool.sh kubectl-validate)
needed=image.repository=alluvium,image.tag=test,deepStore=s3://bucket/prefix
"$helm" lint --quiet --strict --kube-version 1.27 deploy/helm/alluvium --set $needed
render() { "$helm" template shop deploy/helm/alluvium --kube-version 1.27 --set $needed "$@"; }
mkdir "$work/chart"
render > "$work/chart/usual.yaml"
render --values test/deploytest/testdata/values.yaml > "$work/chart/other.yaml"
render --set tls.secret=certs,identitySecret=identity > "$work/chart/tls.yaml"
KUBECONFIG=/dev/null "$validate" --version 1.27 "$work/chart"
if render --set server.replica=4 &> /dev/null; then
  echo "the chart accepted an unknown value" >&2
  exit 1
fi

step "CDK stack"
(
  cd deploy/aws
  [ node_modules/.package-lock.json -nt package-lock.json ] || npm ci --no-audit --no-fund --loglevel=error
  npm test --silent
  AWS_EC2_METADATA_DISABLED=true npx cdk synth --quiet --no-notices --no-lookups --strict -c binary=../../bin/alluvium --output "$work/cdk"
)

step "alert rules"
promtool=$(scripts/build/external-tool.sh promtool)
prometheus=$(scripts/build/external-tool.sh prometheus)
"$promtool" check rules --lint-fatal deploy/prometheus/alerts.yml
"$promtool" test rules deploy/prometheus/alerts_test.yml

step "roles"
ALLUVIUM_TEST_TEMPLATE=$work/cdk/Alluvium.template.json ALLUVIUM_TEST_HELM=$helm ALLUVIUM_TEST_PROMETHEUS=$prometheus \
  go test -tags integration,grpcnotrace -vet=off -count=1 -timeout 12m ./test/deploytest "$@"
step "done"
