package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/alluviumdb/alluvium/security/auth"
)

// signingKey creates a key for the role customer, and returns a function that signs a tenant's token with it.
func (ac *authCluster) signingKey(t *testing.T, name string) func(tenant, moreClaims string) string {
	t.Helper()
	var key struct{ Kid, Secret string }
	answer := ac.call(t, asAdmin, "POST /v1/roles/customer/signingKeys/"+name, "", `200 {"kid"`)
	if err := json.NewDecoder(strings.NewReader(strings.TrimPrefix(answer, "200 "))).Decode(&key); err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(key.Secret)}, new(jose.SignerOptions).WithHeader("kid", key.Kid))
	if err != nil {
		t.Fatal(err)
	}
	return func(tenant, moreClaims string) string {
		expiry := time.Now().Add(time.Hour).Unix()
		signed, err := signer.Sign(fmt.Appendf(nil, `{"sub":%q,"exp":%d,"attributes":{"tenant":%q}%s}`, tenant, expiry, tenant, moreClaims))
		if err != nil {
			t.Fatal(err)
		}
		token, err := signed.CompactSerialize()
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
}

func TestApplicationTokens(t *testing.T) {
	t.Parallel()
	ac := newAuthCluster(t)
	adminURL := ac.pgURL("admin", testPassword, "")
	ac.awaitSQL(t, adminURL, whoAmI, "I am admin.")
	admin, client := dial(t, adminURL), tlsClient(ac.client(""))
	const function = `(above int DEFAULT 0) RETURNS TABLE (s bigint) LANGUAGE sql AS 'SELECT sum(n) FROM calls WHERE n > above' SET endpoint.published = on`
	run(t, admin, `CREATE TABLE calls (tenant text, n int); CREATE ROLE customer`, `INSERT INTO calls VALUES ('a', 1), ('a', 2), ('b', 40)`,
		`GRANT SELECT ON calls TO customer; ALTER TABLE calls ENABLE ROW LEVEL SECURITY`,
		`CREATE POLICY own ON calls USING (tenant = user_attribute('tenant'))`,
		`CREATE FUNCTION cached`+function+` SET endpoint.cache_time = '1h'`, `CREATE FUNCTION live`+function)
	broker := ac.nodes["broker"].URL("broker-addr")
	expect := func(token, route, want string) {
		t.Helper()
		method, path, _ := strings.Cut(route, " ")
		awaitText(t, want, func() string {
			return httpResponse(t, client, method, broker+path, "Bearer "+token, "")
		})
	}
	const cached, live = "GET /v1/endpoints/cached", "GET /v1/endpoints/live"
	first, second := ac.signingKey(t, "first"), ac.signingKey(t, "second")
	a, b := first("a", ""), second("b", "")
	expect(a, cached, `{"s":3}`)
	expect(b, cached, `{"s":40}`)
	ac.call(t, "Bearer "+a, "POST /sql", whoAmIJSON, "I am app:customer:a.")
	ac.call(t, "Bearer "+a, "POST /v1/tokens", `{}`, "403")
	for _, login := range []string{"Bearer " + a, "Bearer " + ac.token(t, asAdmin, `{}`).Token, basicLogin("eve", "listed")} {
		ac.call(t, login, "POST /v1/roles/customer/signingKeys/third", "", `"code":403`)
	}
	ac.call(t, asAdmin, "POST /v1/roles/admin/signingKeys/k", "", "administrative privileges")

	run(t, admin, "GRANT AUDIT ON DATABASE alluvium TO customer")
	ac.call(t, asAdmin, "GET /v1/roles/customer", "", "AUDIT")
	ac.call(t, "Bearer "+a, "GET /v1/audit", "", `"code":403`)
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, a, ""), "SET ROLE customer", "42501")

	// A tenant with the same subject can neither see a's sessions nor cancel their statements.
	cancel := fmt.Sprintf("SELECT 'canceled: ' || pg_cancel_backend(%d)", dial(t, ac.pgURL(auth.TokenUser, a, "")).PgConn().PID())
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, first("b", `,"sub":"a"`), ""), "SELECT 'sees ' || count(*) || '.' FROM pg_stat_activity", "sees 1.")
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, first("b", `,"sub":"a"`), ""), cancel, "canceled: f")
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, a, ""), cancel, "canceled: t")

	// Both kinds of token can be restricted.
	const scope = `,"endpoints":{"cached":{"above":1}}`
	outOfScope := auth.ErrOutOfScope.Error()
	for _, token := range []string{first("a", scope), ac.token(t, asAdmin, `{"roles":["customer"],"attributes":{"tenant":"a"}`+scope+`}`).Token} {
		expect(token, cached, `{"s":2}`)
		expect(token, cached+"?above=0", "fixed by the token")
		for _, route := range []string{
			live, "GET /v1/endpoints/public.cached", cached + "/../live", "POST /v1/query", "POST /query/sql",
			"POST /v1/tables/calls/rows", "GET /v1/openapi.json", "GET /queries", "GET /responseStore",
		} {
			expect(token, route, outOfScope)
		}
		ac.call(t, "Bearer "+token, "POST /sql", whoAmIJSON, outOfScope)
		ac.awaitSQL(t, ac.pgURL(auth.TokenUser, token, ""), whoAmI, outOfScope)
	}
	expect(first("a", `,"endpoints":{"cached":{"abov":1}}`), cached, "has no parameter")

	run(t, admin, `CREATE FUNCTION fails(above int DEFAULT 0) RETURNS SETOF int LANGUAGE sql AS 'SELECT tenant::int FROM calls' SET endpoint.published = on`)
	expect(a, "GET /v1/endpoints/fails", "invalid input syntax")
	expect(first("a", `,"endpoints":{"fails":{"above":1}}`), "GET /v1/endpoints/fails", `"error":"the query failed","sqlstate":"22P02"`)

	// If a fixed parameter alone separates the tenants, scan counts would describe the rows of all of them.
	run(t, admin, "CREATE TABLE open AS TABLE calls", "GRANT SELECT ON open TO customer",
		`CREATE FUNCTION by_tenant(t text) RETURNS SETOF int LANGUAGE sql AS 'SELECT n FROM open WHERE tenant = t' SET endpoint.published = on`)
	rowsClient := &http.Client{Transport: acceptingTransport{client.Transport, "application/vnd.alluvium.rows"}}
	for token, want := range map[string]string{a: `"totalDocs":3`, first("a", `,"endpoints":{"by_tenant":{"t":"a"}}`): `"totalDocs":0`} {
		awaitText(t, want, func() string {
			return httpResponse(t, rowsClient, "GET", broker+"/v1/endpoints/by_tenant?t=a", "Bearer "+token, "")
		})
	}

	// Nor may the error of an invalid pattern show whether another tenant's row has reached it.
	run(t, admin, `CREATE FUNCTION search(t text, v int, pattern text) RETURNS SETOF int LANGUAGE sql SET endpoint.published = on
		AS 'SELECT n FROM open WHERE n = v AND tenant LIKE pattern AND lower(tenant) = t'`)
	searcher := first("a", `,"endpoints":{"search":{"t":"a"}}`)
	expect(searcher, "GET /v1/endpoints/search?v=2&pattern=a", `"rowCount":1`)
	expect(searcher, "GET /v1/endpoints/search?v=40&pattern=b%5C", "22025")
	expect(searcher, "GET /v1/endpoints/search?v=41&pattern=b%5C", "22025")

	// Only a direct filter or a policy hides rows from the caller's expressions.
	functions := 0
	for from, want := range map[string]string{
		"open WHERE tenant = ANY (t)":                                                       `"rowCount":1`,
		"open WHERE n IN (SELECT n FROM open WHERE tenant = ANY (t))":                       "does not filter every table",
		"calls WHERE n IN (SELECT n FROM open WHERE tenant = ANY (t))":                      `"rowCount":1`,
		"open WHERE EXISTS (TABLE calls) AND (tenant = ANY (t) OR n = v)":                   "does not filter every table",
		"calls WHERE EXISTS (TABLE open) AND tenant >= t[1]":                                "does not filter every table",
		"calls WHERE tenant >= t[1]":                                                        `"rowCount":1`,
		"open JOIN calls c USING (n) WHERE c.tenant = ANY (t)":                              "does not filter every table",
		"open WHERE coalesce(tenant, t[1]) = ANY (t)":                                       "does not filter every table",
		"calls c LEFT JOIN open o USING (n) WHERE (o.tenant = ANY (t) OR c.tenant IS NULL)": "does not filter every table",
		"(WITH unused AS (TABLE calls) TABLE open) o WHERE (tenant = ANY (t) OR n = v)":     "does not filter every table",
	} {
		functions++
		name := fmt.Sprint("find", functions)
		run(t, admin, "CREATE FUNCTION "+name+"(t text[], v int) RETURNS SETOF int LANGUAGE sql SET endpoint.published = on AS 'SELECT n FROM "+from+" AND n > v'")
		expect(first("a", `,"endpoints":{"`+name+`":{"t":["a"]}}`), "GET /v1/endpoints/"+name+"?v=1", want)
	}

	// A filter must not move to another table with its name.
	ac.call(t, asAdmin, "POST /v1/tokens", `{"filters":{".open":"true"}}`, "which is not a table")
	filtered := ac.pgURL(auth.TokenUser, ac.token(t, asAdmin, `{"roles":["customer"],"filters":{"open":"tenant = 'a'"}}`).Token, "")
	ac.awaitSQL(t, filtered, "SELECT 'sum ' || sum(n) FROM open", "sum 3")
	run(t, admin, "ALTER TABLE open RENAME TO former", "CREATE TABLE open (LIKE former)")
	ac.awaitSQL(t, filtered, "SELECT 'sum ' || sum(n) FROM former", "is now another table")

	run(t, admin, "ALTER ROLE customer SET result_cache = off")
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, a, ""), "SELECT 'cache ' || current_setting('result_cache')", "cache off")

	// A token opens only the dashboard that it names, and only if that dashboard lists its role.
	const panels = `"panels":[{"sql":"SELECT 'total ' || s FROM cached()"}]`
	ac.call(t, asAdmin, "PUT /v1/dashboards/private", `{`+panels+`}`, "200")
	ac.call(t, asAdmin, "PUT /v1/dashboards/usage", `{"embedRoles":["customer"],`+panels+`}`, "200")
	panel := func(token string) string { return "POST /v1/shared/" + token + "/panels/0" }
	embedding := first("a", `,"dashboard":"usage"`)
	ac.call(t, "", panel(embedding), "{}", `"total 3"`)
	ac.call(t, "", panel(first("b", `,"dashboard":"usage"`)), "{}", `"total 40"`)
	ac.call(t, "", panel(first("a", `,"dashboard":"private"`)), "{}", "embedRoles")
	ac.call(t, "", panel(a), "{}", "the link is invalid")
	expect(embedding, cached, "only in the URL of the dashboard")
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, embedding, ""), whoAmI, "only in the URL of the dashboard")
	expect(first("a", `,"dashboard":null`), cached, "must be the name of a dashboard")

	// Each subject has its own allowance, whichever key signs its token.
	ac.call(t, asAdmin, "POST /cluster/configs", `{"alluvium.quota.customers": "role=customer; each=user; queries=2/1d"}`, "200")
	expect(a, live, "53400")
	if got := httpResponse(t, client, "GET", broker+"/v1/endpoints/live", "Bearer "+second("a", ""), ""); !strings.HasPrefix(got, "429") {
		t.Errorf("a new token has a new allowance: %s", got)
	}
	expect(b, live, `{"s":40}`)

	// Revoking a key ends only its own tokens. Replacing the role keeps the keys, and dropping it does not.
	ofA, ofB := dial(t, ac.pgURL(auth.TokenUser, a, "")), dial(t, ac.pgURL(auth.TokenUser, b, ""))
	ac.call(t, asAdmin, "PUT /v1/roles/customer", `{"attributes":{"region":"north"}}`, "200")
	ac.call(t, asAdmin, "GET /v1/roles/customer", "", `"attributes":{"region":"north"}`)
	ac.call(t, asAdmin, "DELETE /v1/roles/customer/signingKeys/first", "", "200")
	endsWith(t, ofA, "revoked")
	ac.call(t, "", panel(embedding), "{}", "the link is invalid")
	expect(a, cached, "does not name a signing key")
	ac.awaitSQL(t, ac.pgURL(auth.TokenUser, b, ""), whoAmI, "I am app:customer:b.")
	run(t, admin, "DROP ROLE customer", "CREATE ROLE customer")
	endsWith(t, ofB, "revoked")
	renewed := ac.signingKey(t, "second")("b", "")
	expect(renewed, cached, "42501")
	expect(b, cached, "signature is wrong")
	run(t, admin, "ALTER ROLE customer VALID UNTIL '2020-01-01'")
	expect(renewed, cached, "expired")
	run(t, admin, "ALTER ROLE customer VALID UNTIL 'infinity'", "ALTER ROLE customer SET attribute.tenant = 'a'")
	expect(renewed, cached, "its role defines it")
	run(t, admin, "GRANT alluvium_admin TO customer")
	expect(renewed, cached, "suspended")
}

// acceptingTransport asks for one media type.
type acceptingTransport struct {
	http.RoundTripper
	mediaType string
}

func (a acceptingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Accept", a.mediaType)
	return a.RoundTripper.RoundTrip(r)
}
