#!/usr/bin/env bash
# Tests OpenID Connect against Keycloak: console and shell logins in Chromium, and service tokens
# with curl and psql. Downloads Keycloak into .tools (150 MB). Needs JDK 25, Maven, and a binary
# with the console.
# usage: scripts/compat/keycloak-check.sh DIR
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$(realpath -m "$1") base=${IDENTITY_BASE:-17720} version=26.7.3
. scripts/services/identity-lib.sh
zip=.tools/keycloak/keycloak-quarkus-dist-$version.zip
[ -f $zip ] || mvn -q -B dependency:copy -Dartifact=org.keycloak:keycloak-quarkus-dist:$version:zip -DoutputDirectory=.tools/keycloak
python3 -m zipfile -e $zip "$dir"
home=$dir/keycloak-$version issuer=https://127.0.0.1:$((base + 7))/realms/example
chmod +x "$home/bin/kc.sh"

mapper() { echo "{\"name\": \"$1\", \"protocol\": \"openid-connect\", \"protocolMapper\": \"$2\", \"config\": {\"id.token.claim\": \"true\", \"access.token.claim\": \"true\", $3}}"; }
mappers="$(mapper groups oidc-group-membership-mapper '"claim.name": "groups", "full.path": "true"'),
  $(mapper tenant oidc-usermodel-attribute-mapper '"claim.name": "tenant", "user.attribute": "tenant"'),
  $(mapper audience oidc-audience-mapper '"included.client.audience": "alluvium"')"
person() { echo "{\"username\": \"$1\", \"enabled\": true, \"email\": \"$1@example.org\", \"firstName\": \"$1\", \"lastName\": \"$1\", \"groups\": [$2],
  \"attributes\": {\"tenant\": [\"acme\"]}, \"credentials\": [{\"type\": \"password\", \"value\": \"of-$1\"}]}"; }
mkdir -p "$home/data/import"
cat > "$home/data/import/example-realm.json" << END
{"realm": "example", "enabled": true, "groups": [{"name": "sales"}],
 "users": [$(person ann '"/sales"'), $(person bob ''),
  {"username": "service-account-reports", "enabled": true, "serviceAccountClientId": "reports", "groups": ["/sales"], "attributes": {"tenant": ["acme"]}}],
 "clients": [
  {"clientId": "alluvium", "publicClient": true, "redirectUris": ["$url/v1/login/oidc/callback"], "protocolMappers": [$mappers],
   "attributes": {"pkce.code.challenge.method": "S256", "oauth2.device.authorization.grant.enabled": "true"}},
  {"clientId": "reports", "secret": "of-reports", "serviceAccountsEnabled": true, "protocolMappers": [$mappers]},
  {"clientId": "stranger", "secret": "of-stranger", "serviceAccountsEnabled": true}]}
END
# Keycloak creates its tables in one transaction, which can exceed the default five-minute timeout
# under load.
JAVA_OPTS_APPEND="-XX:TieredStopAtLevel=1 -Dquarkus.transaction-manager.default-transaction-timeout=900" "$home/bin/kc.sh" start-dev --import-realm --http-host 127.0.0.1 --http-port $((base + 8)) --https-port $((base + 7)) \
  --https-certificate-file "$dir/certs/roles/tls.crt" --https-certificate-key-file "$dir/certs/roles/tls.key" > "$dir/keycloak.log" 2>&1 &
keycloak=$!
pids+=($keycloak)

cat > "$dir/identity.yaml" << END
oidc:
  issuer: $issuer
  ca: $ALLUVIUM_TLS_CA
  clientId: alluvium
  roles: {/sales: [shop]}
  attributes: {tenant: tenant}
END
standalone
PATIENCE=900 expect jwks_uri web "$issuer/.well-known/openid-configuration"

token_of() { web -u "$1:of-$1" -d grant_type=client_credentials "$issuer/protocol/openid-connect/token" | python3 -c 'import json, sys; print(json.load(sys.stdin)["access_token"])'; }
token=$(token_of reports)
expect oidc:service-account-reports=42 web -H "Authorization: Bearer $token" "$url/sql" -d "{\"sql\": \"$ask\"}"
expect oidc:service-account-reports=42 as token "$token" "$ask"
expect "not meant for this cluster" as token "$(token_of stranger)" "$ask"

UI_URL=$url OIDC_ISSUER=$issuer ASK=$ask ALLUVIUM=$alluvium ALLUVIUM_PORT=$pg node --test controller/ui/app/e2e/oidc.test.mjs

token=$(token_of reports)
kill $keycloak
wait $keycloak || true
expect oidc:service-account-reports=42 as token "$token" "$ask"
echo "Keycloak ok: $SECONDS s"
