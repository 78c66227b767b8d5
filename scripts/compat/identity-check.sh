#!/usr/bin/env bash
# Tests authentication with OpenLDAP, certificates, tokens and the emergency access file, using
# psql, curl and the alluvium CLI.
# usage: scripts/compat/identity-check.sh DIR
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$(realpath -m "$1") base=${IDENTITY_BASE:-17700}
. scripts/services/identity-lib.sh
PATH=$PATH:/usr/sbin
ldap=127.0.0.1:$((base + 7)) suffix=dc=example,dc=org

mkdir -p "$dir/ldap"
cat > "$dir/slapd.conf" << END
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
TLSCertificateFile $dir/certs/roles/tls.crt
TLSCertificateKeyFile $dir/certs/roles/tls.key
security tls=1
allow bind_anon_dn
database mdb
suffix $suffix
directory $dir/ldap
access to attrs=userPassword by anonymous auth
access to * by dn.exact=cn=search,$suffix read
END
person() { printf 'dn: uid=%s,ou=people,%s\nobjectClass: inetOrgPerson\nuid: %s\ncn: %s\nsn: %s\no: acme\nuserPassword: of-%s\n\n' "$1" $suffix "$1" "$1" "$1" "$1"; }
slapadd -f "$dir/slapd.conf" << END
dn: $suffix
objectClass: domain

dn: cn=search,$suffix
objectClass: person
sn: search
userPassword: find

dn: ou=people,$suffix
objectClass: organizationalUnit

dn: cn=sales,$suffix
objectClass: groupOfNames
member: uid=ann,ou=people,$suffix

$(person ann; person bob)
END
# slapd allocates memory in proportion to the open file limit, which is a billion in some containers.
(ulimit -n 1024 && exec slapd -d 0 -f "$dir/slapd.conf" -h "ldap://$ldap") > "$dir/slapd.log" 2>&1 &
slapd=$!
pids+=($slapd)

echo find > "$dir/search-password"
cat > "$dir/identity.yaml" << END
certificates: {ca: $ALLUVIUM_TLS_CA}
ldap:
  url: ldap://$ldap
  ca: $ALLUVIUM_TLS_CA
  bindDn: cn=search,$suffix
  bindPasswordFile: $dir/search-password
  userBase: ou=people,$suffix
  groupBase: $suffix
  roles: {"cn=sales,$suffix": [shop]}
  attributes: {tenant: o}
END
standalone

expect ldap:ann=42 as ann of-ann "$ask"
expect ldap:ann=42 as ANN of-ann "$ask"
expect "authentication failed" as ann of-bob "$ask"
expect "authentication failed" as 'a*' of-ann "$ask"
expect "none of the groups of ldap:bob" as bob of-bob "$ask"
expect ldap:ann=42 web -u ann:of-ann "$url/sql" -d "{\"sql\": \"$ask\"}"
expect "missing or wrong" web -u ann: "$url/v1/session"

as admin "$ALLUVIUM_ADMIN_PASSWORD" "CREATE ROLE robot LOGIN IN ROLE alluvium_analyst" > /dev/null
"$alluvium" certs user robot --ca-dir "$dir/certs" > /dev/null
cert=$dir/certs/users/robot/tls.crt key=$dir/certs/users/robot/tls.key
PG_MORE="sslcert=$cert sslkey=$key" expect "I am robot" as robot "" "SELECT 'I am ' || current_user"
expect "I am robot" "$alluvium" sql --port $pg --user robot --client-cert "$cert" --client-key "$key" -c "SELECT 'I am ' || current_user"
expect orders "$alluvium" table list --client-cert "$cert" --client-key "$key"
expect "--tls-ca" env -u ALLUVIUM_TLS_CA "$alluvium" table list
expect "use https://" "$alluvium" table list --controller "http://localhost:$http"

token=$("$alluvium" token --role shop --subject acme --attribute tenant=acme)
expect token:acme=42 as token "$token" "$ask"
ALLUVIUM_TOKEN=$token expect token:acme=42 "$alluvium" sql --port $pg -c "$ask"
expect admin=1000 as token "$("$alluvium" token --filter "orders=tenant = 'other'")" "$ask"

kill $slapd
wait $slapd || true
expect "is unavailable" as bob of-bob "$ask"
password=$("$alluvium" emergency open --data-dir "$dir/data" 2> /dev/null)
expect emergency=1042 web -u "emergency:$password" "$url/sql" -d "{\"sql\": \"$ask\"}"
grep -q "break-glass access" "$dir/log" || fail "the break-glass login was not logged"
"$alluvium" emergency close --data-dir "$dir/data"
expect '"error"' web -u "emergency:$password" "$url/v1/session"
echo "logins ok: $SECONDS s"
