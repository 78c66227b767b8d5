package node

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestEndpointsIsolateTenants calls a cached endpoint as the page of another origin would. It has its
// own node, because the DDL of other tests would empty the cache.
func TestEndpointsIsolateTenants(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	admin := connect(t, n)
	run(t, admin, `CREATE TABLE calls (tenant text, n int); CREATE TABLE active (tenant text); CREATE ROLE customer`,
		`INSERT INTO calls VALUES ('a', 1), ('a', 2), ('b', 40); INSERT INTO active VALUES ('a')`,
		`GRANT SELECT ON calls, active TO customer; ALTER TABLE calls ENABLE ROW LEVEL SECURITY`,
		`CREATE POLICY own ON calls USING (tenant = user_attribute('tenant'))`,
		`CREATE FUNCTION total() RETURNS bigint LANGUAGE sql SET endpoint.published = on SET endpoint.cache_time = '1h' AS 'SELECT sum(n) FROM calls'`,
		`REVOKE EXECUTE ON FUNCTION total FROM PUBLIC; GRANT EXECUTE ON FUNCTION total TO customer`)
	post := func(path, body string) string {
		t.Helper()
		status, got := callAs(t, n, "controller-addr", "admin", "POST "+path, body)
		if status != http.StatusOK {
			t.Fatalf("%s: %d %s", path, status, got)
		}
		return got
	}
	// All tokens have the same subject and role, so that only their attributes and filters tell them apart.
	bearer := func(tenant, filters string) string {
		var made struct{ Token string }
		request := fmt.Sprintf(`{"subject": "app", "roles": ["customer"], "attributes": {"tenant": %q}, "filters": {%s}}`, tenant, filters)
		if err := json.Unmarshal([]byte(post("/v1/tokens", request)), &made); err != nil {
			t.Fatal(err)
		}
		return "Bearer " + made.Token
	}
	check := func(path, login string, want ...string) error {
		r, _ := http.NewRequest("GET", "http://"+n.Addr("broker-addr")+path, nil)
		r.Header = http.Header{"Authorization": {login}, "Origin": {"https://shop.example"}}
		res, err := httpClient.Do(r)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		got := fmt.Sprintf("%s, cache %s, for %s: %s", res.Status, res.Header.Get("Alluvium-Cache"), res.Header.Get("Access-Control-Allow-Origin"), body)
		for _, part := range want {
			if !strings.Contains(got, part) {
				return fmt.Errorf("got %s, want %q", got, want)
			}
		}
		return err
	}
	expect := func(path, login string, want ...string) {
		t.Helper()
		if err := check(path, login, append(want, "for https://shop.example")...); err != nil {
			t.Error(err)
		}
	}
	const total, openAPI = "/v1/endpoints/total", "/v1/openapi.json"
	a, b, filtered := bearer("a", ""), bearer("b", ""), bearer("a", `"calls": "n = 2"`)
	await := func(want string) {
		t.Helper()
		testutil.Eventually(t, func() error { return check(total, a, want) })
	}
	await("cache hit")
	for range 2 {
		expect(total, b, `{"total":40}`)
		expect(total, filtered, `{"total":2}`)
		expect(total, a, `{"total":3}`)
	}
	expect(total, "Bearer wrong", "401")
	expect(total, basicLogin("admin", testPassword), "403", "bearer token")
	expect(openAPI, a, total)

	run(t, admin, "REVOKE EXECUTE ON FUNCTION total FROM customer")
	expect(total, a, "403", "42501")
	expect(openAPI, a, `"paths":{}`)
	run(t, admin, "GRANT EXECUTE ON FUNCTION total TO customer")
	await("cache hit")
	run(t, admin, "ALTER POLICY own ON calls USING (n = 1)")
	expect(total, a, `{"total":1}`)

	run(t, admin, "ALTER POLICY own ON calls USING (tenant IN (SELECT tenant FROM active))")
	expect(total, a, `{"total":3}`, "cache bypass")
	run(t, admin, "DELETE FROM active")
	expect(total, a, `{"total":null}`)

	run(t, admin, "ALTER POLICY own ON calls USING (true)")
	await("cache hit")
	post("/v1/tables/calls/purge", `{"where": "tenant = 'a'"}`)
	await(`{"total":40}`)
	run(t, admin, "CREATE TABLE people (id int PRIMARY KEY) WITH SYSTEM VERSIONING", "INSERT INTO people VALUES (1), (2)", "GRANT SELECT ON people TO customer",
		`CREATE OR REPLACE FUNCTION total() RETURNS bigint LANGUAGE sql SET endpoint.published = on SET endpoint.cache_time = '1h'
			AS 'SELECT count(*) FROM people'`)
	await("cache hit")
	run(t, admin, "ERASE FROM people WHERE id = 1")
	await(`{"total":1}`)
	await("cache hit")
	post("/cluster/configs", `{"alluvium.audit.events": "all"}`)
	await("cache bypass")
	post("/cluster/configs", `{"alluvium.http.allowed_origins": "https://other.example"}`)
	await("allowed_origins")
}

func TestPanelsUseEndpointCache(t *testing.T) {
	t.Parallel()
	ac := newAuthCluster(t)
	adminURL := ac.pgURL("admin", testPassword, "")
	ac.awaitSQL(t, adminURL, whoAmI, "I am admin.")
	admin := dial(t, adminURL)
	ac.call(t, asAdmin, "PUT /v1/dashboards/d", `{"filters":[{"name":"above","value":"0"}],"panels":[
		{"sql":"SELECT * FROM total({above})"}, {"sql":"SELECT (SELECT sum(n) FROM calls) FROM total(0)"}]}`, "200")
	run(t, admin, `CREATE TABLE calls (tenant text, n int); CREATE ROLE customer`, `INSERT INTO calls VALUES ('a', 1), ('a', 2), ('b', 40)`,
		`GRANT SELECT ON calls TO customer; ALTER TABLE calls ENABLE ROW LEVEL SECURITY`,
		`CREATE POLICY own ON calls USING (tenant = user_attribute('tenant'))`,
		`CREATE FUNCTION total(above int) RETURNS TABLE (s bigint) LANGUAGE sql AS 'SELECT sum(n) FROM calls WHERE n > above'
			SET endpoint.published = on SET endpoint.cache_time = '1h'`)
	panelsOf := func(tenant string) string {
		token := ac.token(t, asAdmin, `{"roles":["customer"],"subject":"s","attributes":{"tenant":"`+tenant+`"},"dashboard":"d"}`).Token
		return "POST /v1/shared/" + token + "/panels/"
	}
	a, b := panelsOf("a"), panelsOf("b")
	ac.call(t, "", a+"0", "{}", "[3]")
	ac.call(t, "", a+"1", "{}", "[3]")
	run(t, admin, "INSERT INTO calls VALUES ('a', 100)")
	ac.call(t, "", a+"1", "{}", "[103]")
	ac.call(t, "", a+"0", "{}", "[3]")
	ac.call(t, "", a+"0", `{"filters":{"above":"1"}}`, "[102]")
	ac.call(t, "", b+"0", "{}", "[40]")
	run(t, admin, "REVOKE EXECUTE ON FUNCTION total FROM PUBLIC")
	ac.call(t, "", a+"0", "{}", "permission denied")
}
