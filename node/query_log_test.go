package node

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/auth"
)

func TestQueryLog(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	ac := newAuthCluster(t)
	adminURL := ac.pgURL("admin", testPassword, "")
	ac.awaitSQL(t, adminURL, whoAmI, "I am admin.")
	admin, client := dial(t, adminURL), tlsClient(ac.client(""))
	run(t, admin, `CREATE TABLE calls (tenant text); CREATE ROLE customer`, `INSERT INTO calls VALUES ('a'), ('a'), ('b')`,
		`GRANT SELECT ON calls TO customer; ALTER TABLE calls ENABLE ROW LEVEL SECURITY`,
		`CREATE POLICY own ON calls USING (tenant = user_attribute('tenant'))`,
		`CREATE FUNCTION mine() RETURNS SETOF text LANGUAGE sql AS 'TABLE calls' SET endpoint.published = on SET endpoint.cache_time = '1h'`)
	sign := ac.signingKey(t, "key")
	ac.awaitSQL(t, adminURL, "TABLE system.query_log", "42P01")
	ac.call(t, asAdmin, "POST /cluster/configs", `{"alluvium.query.log": "on"}`, "200")
	awaitAnswer(t, admin, "SELECT count(*) FROM (SELECT FROM system.query_log LIMIT 1) AS first", "1")

	// The tenants share a role and a subject. The third one's name must not spoil the batch.
	a, b := sign("a", ""), sign("b", `,"sub":"a"`)
	call := func(token string) {
		httpResponse(t, client, "GET", ac.nodes["broker"].URL("broker-addr")+"/v1/endpoints/mine", "Bearer "+token, "")
	}
	call(sign("c", `,"attributes":{"tenant":"c\t\n\\.\u0000"}`))
	call(a)
	call(a)
	call(b)
	const count = "SELECT count(*) FROM system.query_log WHERE endpoint = 'mine'"
	awaitAnswer(t, admin, count, "4")
	asA, asB := dial(t, ac.pgURL(auth.TokenUser, a, "")), dial(t, ac.pgURL(auth.TokenUser, b, ""))
	awaitAnswer(t, asA, count, "2")
	awaitAnswer(t, asA, count+" AND tenant = 'a' AND rows = 2 AND cached", "1")
	awaitAnswer(t, asA, count+" AND tenant = 'a' AND rows = 2 AND NOT cached AND values_read IS NULL AND duration_ms > 0", "1")

	// The check of a key reads hidden rows, so its counts would show whether another tenant has the value.
	run(t, admin, "CREATE TABLE emails (tenant text, email text, PRIMARY KEY (tenant, email))", "INSERT INTO emails VALUES ('b', 'x')",
		"ALTER TABLE emails ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON emails USING (tenant = user_attribute('tenant'))",
		"GRANT SELECT, INSERT ON emails TO PUBLIC")
	run(t, asA, "BEGIN", "INSERT INTO emails VALUES ('a', 'x')", "COMMIT")
	awaitAnswer(t, asA, "SELECT values_read, peak_bytes, cpu_ms FROM system.query_log WHERE query LIKE 'INSERT INTO emails%'", "NULL|NULL|NULL")

	// Knowing another caller's ID does not help, whether or not SET accepts it.
	_, _ = asB.Exec(t.Context(), "SET alluvium.caller_id = '"+one[string](t, asA, "SELECT min(caller_id) FROM system.query_log")+"'")
	awaitAnswer(t, asB, count, "1")
	for _, statement := range []string{
		"DELETE FROM system.query_log", "INSERT INTO system.query_log (started_at) VALUES (now())", "DROP TABLE system.query_log",
		"EXPLAIN ANALYZE TABLE system.query_log", "CREATE TABLE system.other (n int)",
	} {
		if _, err := asB.Exec(t.Context(), statement); sqlState(err) != "42501" {
			t.Errorf("%s: %v", statement, err)
		}
	}

	run(t, admin, "GRANT alluvium_analyst TO customer; GRANT OPERATE ON DATABASE alluvium TO customer")
	awaitAnswer(t, asB, count, "1")
	operator := ac.token(t, asAdmin, `{"roles":["alluvium_operator"]}`).Token
	awaitAnswer(t, dial(t, ac.pgURL(auth.TokenUser, operator, "")), count, "4")
}
