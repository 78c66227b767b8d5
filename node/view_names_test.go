package node

import (
	"net/http"
	"strings"
	"testing"
)

func TestViewsAreListedByName(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	run(t, login(t, n, "admin"), "CREATE USER ann PASSWORD '"+testPassword+"'",
		"CREATE TABLE orders (shop text)", "INSERT INTO orders VALUES ('a')",
		"CREATE VIEW shops AS SELECT shop FROM orders",
		"CREATE MATERIALIZED VIEW counts AS SELECT shop, count(*) FROM orders GROUP BY 1",
		"CREATE MATERIALIZED VIEW draft AS SELECT shop FROM orders", "ALTER MATERIALIZED VIEW draft RENAME TO copied",
		"REFRESH MATERIALIZED VIEW copied")
	await := func(path, want string) (body string) {
		t.Helper()
		awaitText(t, want, func() string {
			_, body = ask(t, n, "controller-addr", "GET "+path, func(r *http.Request) { r.SetBasicAuth("admin", testPassword) })
			return body
		})
		return body
	}
	for _, c := range [][2]string{
		{"/v1/tables", `"name":"copied","kind":"materialized view","type":"OFFLINE"`},
		{"/v1/tables", `"name":"counts","kind":"materialized view","type":""`},
		{"/v1/tables", `"name":"shops","kind":"view"`},
		{"/tables", `["copied","orders"]`},
		{"/tables/copied", `"tableName":"copied"`},
		{"/schemas", `"copied"`},
		{"/v1/tables/copied/segments", `__`},
		{"/metrics", `table="copied"`},
		{"/v1/events?table=copied", `"subject":"copied"`},
	} {
		if body := await(c[0], c[1]); strings.Contains(body, "~") {
			t.Errorf("%s shows an internal name: %s", c[0], body)
		}
	}

	_, refusal := callAs(t, n, "controller-addr", "admin", "POST /v1/tables/copied/loads", `{"key":"k","mode":"append"}`)
	if !strings.Contains(refusal, "cannot load rows into materialized view") {
		t.Errorf("a load into the view got %s", refusal)
	}

	// The view's name must not bypass the privilege check on its storage table.
	run(t, login(t, n, "admin"), "GRANT MONITOR ON DATABASE alluvium TO ann", "GRANT SELECT ON orders TO ann",
		"ALTER TABLE orders ENABLE ROW LEVEL SECURITY")
	status, body := ask(t, n, "controller-addr", "GET /v1/tables/copied/segments", func(r *http.Request) { r.SetBasicAuth("ann", testPassword) })
	if status != http.StatusForbidden {
		t.Errorf("a user whom a policy restricts got %d %s", status, body)
	}
}
