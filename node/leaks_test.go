package node

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A dashboard query must not have side effects through function calls, even if its author may read
// the data.
func TestDashboardQueriesHaveNoSideEffects(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	run(t, login(t, n, "admin"), "CREATE USER ann PASSWORD '"+testPassword+"'", "CREATE SCHEMA AUTHORIZATION ann", "CREATE TABLE pay AS SELECT 4711 AS amount",
		"GRANT DASHBOARD ON DATABASE alluvium TO ann",
		"GRANT SELECT ON pay TO ann")
	ann := login(t, n, "ann")
	run(t, ann, "CREATE SEQUENCE ann.loot")
	for body, says := range map[string]string{
		"setval('ann.loot', x)::text":                                     "cannot modify data",
		"(pg_notify('loot', x::text) IS NULL)::text":                      "cannot modify data",
		fmt.Sprintf("pg_terminate_backend(%d)::text", ann.PgConn().PID()): "cannot modify data",
		"set_config('application_name', x::text, false)":                  "cannot modify data",
	} {
		run(t, ann, "CREATE OR REPLACE FUNCTION ann.f(x int) RETURNS text LANGUAGE sql AS $$SELECT "+body+"$$")
		const board = `{"title": "Bait", "panels": [{"title": "Pay", "sql": "SELECT ann.f(amount) FROM pay"}]}`
		if status, got := callAs(t, n, "controller-addr", "ann", "PUT /v1/dashboards/bait", board); status != 200 {
			t.Fatal(status, got)
		}
		if _, got := callAs(t, n, "controller-addr", "admin", "POST /v1/dashboards/bait/panels/0", "{}"); !strings.Contains(got, says) {
			t.Errorf("%s: %.300s", body, got)
		}
	}
}

// A Pinot materialized view is refreshed with cluster privileges, but must not bypass row-level
// security.
func TestPinotViewsRespectPolicies(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	admin := login(t, n, "admin")
	run(t, admin, "CREATE USER ann PASSWORD '"+testPassword+"' IN ROLE alluvium_analyst",
		"CREATE TABLE pay AS SELECT 4711 AS amount", "CREATE VIEW paid AS SELECT * FROM pay")
	for _, call := range [][2]string{
		{"POST /schemas", `{"schemaName": "copied", "dimensionFieldSpecs": [{"name": "amount", "dataType": "INT"}]}`},
		{"POST /tables", `{"tableName": "copied_OFFLINE", "isMaterializedView": true,
			"task": {"taskTypeConfigsMap": {"MaterializedViewTask": {"definedSQL": "SELECT amount FROM Paid", "schedule": "* * * * * ?"}}}}`},
	} {
		if status, got := callAs(t, n, "controller-addr", "admin", call[0], call[1]); status != 200 {
			t.Fatal(status, got)
		}
	}
	ann := login(t, n, "ann")
	awaitAnswer(t, ann, "SELECT * FROM copied", "4711")
	run(t, admin, "CREATE MATERIALIZED VIEW again WITH (refresh = manual) AS SELECT * FROM copied", "CREATE MASK amounts ON pay (amount) AS NULL")
	for _, table := range []string{"copied", "again"} {
		if got := answer(ann, "SELECT * FROM "+table); got != "ERROR 42501" {
			t.Errorf("%s: %s", table, got)
		}
	}
	if status, got := callAs(t, n, "controller-addr", "ann", "GET /segments/copied/any", ""); status != 403 {
		t.Errorf("a file: %d %s", status, got)
	}
	run(t, admin, "CREATE MASK amounts ON copied (amount) AS (amount / 1000)")
	if got := answer(ann, "SELECT * FROM copied"); got != "4" {
		t.Errorf("with a mask of its own: %s", got)
	}
	run(t, admin, "ALTER TABLE pay ENABLE ROW LEVEL SECURITY")
	if got := answer(ann, "SELECT * FROM copied"); got != "ERROR 42501" {
		t.Errorf("a mask was accepted in place of row-level security: %s", got)
	}
	if got := askFiltered(t, n, "copied", "true", "SELECT * FROM copied"); !strings.Contains(got, "permission denied") {
		t.Errorf("a user-written token filter bypassed row-level security: %s", got)
	}
	run(t, admin, "DROP MASK amounts ON copied")
	for _, change := range []string{"SELECT", "ALTER VIEW paid RENAME TO settled", "DROP TABLE pay CASCADE"} {
		run(t, admin, change)
		for _, table := range []string{"copied", "again"} {
			if got := answer(ann, "TABLE "+table); got != "ERROR 42501" {
				t.Errorf("%s after %s: %s", table, change, got)
			}
		}
		if got := answer(ann, "SELECT count(*) FROM system.tables WHERE table_name ~ '^copied'"); got != "0" {
			t.Errorf("statistics after %s: %s", change, got)
		}
		if status, got := callAs(t, n, "controller-addr", "ann", "GET /segments/copied/any", ""); status != 403 {
			t.Errorf("a file after %s: %d %s", change, status, got)
		}
	}
}

// askFiltered runs sql with a token that the user ann creates, and that restricts table to the rows
// matching filter.
func askFiltered(t *testing.T, n *Node, table, filter, sql string) string {
	t.Helper()
	var made struct{ Token string }
	_, got := callAs(t, n, "controller-addr", "ann", "POST /v1/tokens", fmt.Sprintf(`{"filters": {%q: %q}}`, table, filter))
	if err := json.Unmarshal([]byte(got), &made); err != nil || made.Token == "" {
		t.Fatal(got)
	}
	_, got = ask(t, n, "controller-addr", "POST /sql", func(r *http.Request) {
		body := fmt.Sprintf(`{"sql": %q}`, sql)
		r.Header.Set("Authorization", "Bearer "+made.Token)
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
	})
	return got
}

// Any user may create a token with filters, but the filters cannot exceed that user's privileges.
func TestOwnFiltersSeeNothingMore(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	admin := login(t, n, "admin")
	run(t, admin, "CREATE USER ann PASSWORD '"+testPassword+"'", "CREATE TABLE members AS SELECT 1 AS k", "GRANT SELECT ON members TO ann")
	for table, statements := range map[string][]string{
		"masked": {"GRANT SELECT ON masked TO ann", "CREATE MASK m ON masked (s) AS NULL"},
		"partly": {"GRANT SELECT (k) ON partly TO ann"},
		"viewed": {"CREATE VIEW v AS SELECT k FROM viewed", "GRANT SELECT ON v TO ann"},
		"plain":  {"GRANT SELECT ON plain TO ann", "ALTER TABLE plain ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON plain USING (k = 1)"},
		"derived": {"GRANT SELECT ON derived TO ann", "ALTER TABLE derived ENABLE ROW LEVEL SECURITY",
			"CREATE POLICY p ON derived USING (k IN (SELECT k FROM members))"},
	} {
		run(t, admin, "CREATE TABLE "+table+" AS SELECT * FROM (VALUES (1, '7'), (2, 'secret')) v (k, s)")
		run(t, admin, statements...)
		read, want := table, "permission denied"
		switch table {
		case "viewed":
			read = "v"
		case "plain":
			want = "[[1]]"
		}
		if got := askFiltered(t, n, table, "s::int = 7", "SELECT count(*) FROM "+read); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%s: %.300s", table, got)
		}
		if got := askFiltered(t, n, table, "k = 1", "SELECT count(*) FROM "+read); strings.Contains(got, "[[1]]") == (table == "viewed") {
			t.Errorf("%s, by a column that is no secret: %.300s", table, got)
		}
	}
}

// The time boundary between a logical table's offline and realtime data must not depend on which
// rows a user may see. The test also checks that an ordinary table's name may end in _realtime.
func TestBoundaryUnderPolicies(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	admin := login(t, n, "admin")
	run(t, admin, "CREATE USER ann PASSWORD '"+testPassword+"' IN ROLE alluvium_analyst", "CREATE TABLE sales_realtime AS SELECT 1 AS k",
		"CREATE TABLE sales_offline AS SELECT 2 AS k", "CREATE VIEW v AS SELECT k FROM sales_realtime UNION ALL SELECT k FROM sales_offline",
		`CREATE VIEW divided AS SELECT max(k) FROM sales_offline AS "`+schema.BoundaryAlias+`"`)
	if got := answer(login(t, n, "ann"), "SELECT sum(k) + (TABLE divided) FROM v"); got != "5" {
		t.Errorf("views of such tables: %s", got)
	}
	run(t, admin, "ALTER TABLE sales_offline ENABLE ROW LEVEL SECURITY")
	if got := answer(login(t, n, "ann"), "TABLE divided"); got != "ERROR 0A000" {
		t.Errorf("a boundary under a policy: %s", got)
	}
}

// A dump reads masks as security labels. Executing them again must hide the same values.
func TestMasksSurviveDump(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	admin := login(t, n, "admin")
	run(t, admin, "CREATE USER ann PASSWORD '"+testPassword+"'", `CREATE ROLE "Audit"`,
		"CREATE TABLE pay AS SELECT 0 AS gone, 4711 AS old, 'secret' AS note, 5 AS pin", "GRANT SELECT ON pay TO ann",
		`CREATE MASK "Thousands" ON pay (old) TO ann EXCEPT "Audit" AS (old / 1000)`, "CREATE MASK short ON pay (note) AS TRUNCATE 2",
		"CREATE MASK hidden ON pay (pin) AS NULL", "ALTER TABLE pay RENAME old TO amount", "ALTER TABLE pay DROP gone")
	const dump = `SELECT string_agg(format('SECURITY LABEL FOR %I ON COLUMN pay.%I IS %L', provider, attname, label), '; ' ORDER BY provider)
		FROM pg_seclabels JOIN pg_attribute ON attrelid = objoid AND attnum = objsubid`
	labels := answer(admin, dump)
	run(t, admin, `DROP MASK "Thousands" ON pay`, "DROP MASK short ON pay", "DROP MASK hidden ON pay", labels)
	if again := answer(admin, dump); again != labels {
		t.Errorf("dumped %s, and after restoring that %s", labels, again)
	}
	ann := login(t, n, "ann")
	awaitAnswer(t, ann, "SELECT concat(amount, note, pin) FROM pay", "4se")
	for statement, want := range map[string]string{
		`SECURITY LABEL FOR "mask:m" ON COLUMN pay.pin IS 'AS NULL'`:                 "ERROR 42501",
		`SECURITY LABEL FOR "mask:m" ON COLUMN pay.pin IS 'AS NULL; DROP TABLE pay'`: "ERROR 22023",
		`SECURITY LABEL FOR selinux ON TABLE pay IS 'x'`:                             "ERROR 0A000",
	} {
		if got := answer(ann, statement); got != want {
			t.Errorf("%s: got %s, want %s", statement, got, want)
		}
	}
}

// A user who may read a view but not its tables cannot make the view's query reveal what it hides.
func TestViewsKeepTheirDataHidden(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	admin := login(t, n, "admin")
	run(t, admin, "CREATE USER ann PASSWORD '"+testPassword+"'",
		"CREATE TABLE people (id int, tenant text, name text, status text, at timestamptz)",
		`INSERT INTO people VALUES (1, 'ann', '1', 'open', '2026-01-01 23:30Z'), (2, 'ann', 'hidden', 'secret', '2026-01-01 01:00Z'),
			(3, 'other', '3', 'open', '2026-01-01 01:00Z')`,
		"ALTER TABLE people ENABLE ROW LEVEL SECURITY", "CREATE POLICY own ON people USING (tenant = current_user)",
		"CREATE MASK statuses ON people (status) AS ('masked')",
		"CREATE TABLE opt_outs AS SELECT 2 AS id", "ALTER TABLE opt_outs ENABLE ROW LEVEL SECURITY")
	ann := login(t, n, "ann")
	const denied = "ERROR 42501"
	views := 0
	create := func(kind, query string) (name string) {
		views++
		name = fmt.Sprint("v", views)
		run(t, admin, "CREATE "+fmt.Sprintf(kind, name)+" AS "+query, "GRANT SELECT ON "+name+" TO ann")
		return name
	}
	check := func(query, want string) {
		t.Helper()
		if got := answer(ann, query); got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	const materialized = "MATERIALIZED VIEW %s"
	for query, want := range map[string]string{
		"SELECT status, count(*) FROM people GROUP BY 1":                                          "1",
		"SELECT tenant FROM people GROUP BY 1 HAVING count(*) > 0":                                "1",
		"WITH p AS (SELECT * FROM people) SELECT status FROM p WHERE id <> 2 UNION SELECT 'x'":    "2",
		"SELECT name, o.id FROM people p LEFT JOIN opt_outs o ON o.id = p.id":                     "2",
		"SELECT name FROM people WHERE id IN (SELECT id FROM opt_outs)":                           "0",
		"SELECT name, count(*) FROM people WHERE status <> 'secret' GROUP BY 1":                   denied,
		"SELECT CASE WHEN s <> 'secret' THEN name END FROM (SELECT name, status s FROM people) p": denied,
		"SELECT tenant, max(name) FILTER (WHERE status <> 'secret') FROM people GROUP BY 1":       denied,
		"SELECT status, max(name) FROM people GROUP BY 1 HAVING count(*) > 1":                     denied,
		"SELECT name FROM people ORDER BY status, id LIMIT 2":                                     denied,
		"SELECT name FROM people WHERE id NOT IN (SELECT id FROM opt_outs)":                       denied,
		"SELECT name FROM people p WHERE NOT EXISTS (SELECT FROM opt_outs o WHERE o.id = p.id)":   denied,
		"SELECT name FROM people p LEFT JOIN opt_outs o ON o.id = p.id WHERE o.id IS NULL":        denied,
		"SELECT name FROM people, (SELECT count(*) n FROM opt_outs) o WHERE n = 0":                denied,
		"SELECT name FROM people, (SELECT 1 FROM opt_outs HAVING count(*) = 0) o":                 denied,
		"SELECT id FROM people EXCEPT SELECT id FROM opt_outs":                                    denied,
	} {
		for _, kind := range []string{materialized, "VIEW %s WITH (security_barrier)"} {
			check("SELECT count(*) FROM "+create(kind, query)+" -- "+query, want)
		}
	}

	filtered := create(materialized, "SELECT name, count(*) FROM people WHERE id % 2 = 1 GROUP BY 1")
	check("SELECT name FROM "+filtered+" WHERE name::int > 0", "1")
	snapshot := "'" + answer(admin, "SELECT pg_export_snapshot()") + "'"
	check("SELECT name FROM "+filtered+" AS OF SNAPSHOT "+snapshot, denied)
	run(t, ann, "SET snapshot = "+snapshot)
	check("SELECT name FROM "+filtered, denied)
	run(t, ann, "RESET snapshot")
	check("TABLE "+create(materialized, "SELECT name FROM people WHERE id::text = current_setting('application_name')"), denied)
	check("TABLE "+create(materialized, "SELECT name FROM people WHERE tenant = current_user"), denied)

	days := create(materialized, "SELECT date_trunc('day', at), at::date, count(*) FROM people GROUP BY 1, 2")
	texts := create(materialized, "SELECT to_char(at, 'DD'), count(*) FROM people GROUP BY 1")
	run(t, ann, "PREPARE texts AS SELECT count(*) FROM "+texts)
	check("EXECUTE texts", "1")
	run(t, ann, "SET TimeZone = 'Europe/Berlin'")
	check("SELECT count(*) FROM "+days, "1")
	check("EXECUTE texts", "1")
	check("TABLE "+create(materialized, "SELECT rank() OVER (ORDER BY count(*)) FROM people GROUP BY tenant"), "1")

	check("TABLE "+create(materialized, "WITH p AS (TABLE people) SELECT name FROM p WHERE id + 1 NOT IN (SELECT id FROM p)"), denied)
	run(t, admin, "CREATE MASK names ON people (name) AS TRUNCATE 4")
	check("TABLE "+create(materialized, "SELECT CASE WHEN status <> 'secret' THEN name END FROM people"), denied)
	run(t, admin, "GRANT SELECT ON people TO ann")
	check("EXECUTE texts", "1")
}

// A filter in the user's own token cannot choose the rows that a view or a policy reads.
func TestOwnFiltersCannotSteerViews(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay AS SELECT 4711 AS amount", "CREATE TABLE blocked AS TABLE pay", "CREATE TABLE listed AS TABLE pay",
		"ALTER TABLE listed ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON listed USING (amount NOT IN (TABLE blocked))",
		"CREATE VIEW plain AS TABLE pay LIMIT 1", "CREATE MATERIALIZED VIEW stored AS TABLE pay LIMIT 1",
		"CREATE MATERIALIZED VIEW live AS SELECT sum(amount) FROM pay", "CREATE MATERIALIZED VIEW empty AS TABLE pay WITH NO DATA",
		"CREATE VIEW joined AS TABLE pay EXCEPT TABLE blocked", "CREATE MATERIALIZED VIEW readable AS TABLE blocked",
		"GRANT SELECT ON plain, stored, live, empty, joined, readable, blocked, listed TO ann")
	const denied = "permission denied"
	for _, c := range []struct{ filtered, read, want string }{
		{"pay", "plain", denied}, {"pay", "stored", denied}, {"pay", "live", denied}, {"pay", "empty", "not been populated"},
		{"blocked", "joined", denied}, {"blocked", "listed", denied}, {"blocked", "readable", "[[0]]"},
	} {
		if got := askFiltered(t, f.node, c.filtered, "false", "SELECT count(*) FROM "+c.read); !strings.Contains(got, c.want) {
			t.Errorf("%s: %.300s", c.read, got)
		}
	}
}

// Stored rows follow the policies of the tables that they came from, whatever the view reads now.
func TestStoredRowsKeepTheirSources(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay AS SELECT 4711 AS n", "ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "CREATE TABLE other AS SELECT 1 AS n",
		"CREATE VIEW paid AS TABLE pay", "CREATE FUNCTION highest() RETURNS int LANGUAGE sql AS 'SELECT max(n) FROM pay'",
		"CREATE MATERIALIZED VIEW viewed WITH (snapshot_retention = '1 hour') AS TABLE paid", "CREATE MATERIALIZED VIEW called AS SELECT highest()",
		"GRANT SELECT ON viewed, called, other TO ann", "CREATE OR REPLACE VIEW paid AS TABLE other",
		"CREATE OR REPLACE FUNCTION highest() RETURNS int LANGUAGE sql AS 'SELECT 1'")
	ann := login(t, f.node, "ann")
	past := "SELECT * FROM viewed AS OF SNAPSHOT '" + answer(f.admin, "SELECT pg_export_snapshot()") + "'"
	for _, change := range []string{"SELECT", "DROP TABLE pay", "REFRESH MATERIALIZED VIEW viewed"} {
		run(t, f.admin, change)
		f.want(ann, "TABLE viewed", "1")
		f.want(ann, "TABLE called", "1")
	}
	f.want(f.admin, past, "4711")
	f.want(ann, past, "ERROR 42501")
	run(t, f.admin, "UPDATE other SET n = 2")
	f.want(ann, "TABLE viewed", "1") // the stored rows again
}

// An administrator's refresh, like a scheduled one, stores nothing that a view hides from the owner.
func TestRefreshRevealsNothingToOwner(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE people (name text) WITH (snapshot_retention = '1 hour')", "INSERT INTO people VALUES ('ann'), ('admin')",
		"CREATE MATERIALIZED VIEW live AS SELECT name, count(*) FROM people GROUP BY 1",
		"CREATE VIEW by_user AS SELECT name FROM people WHERE name = current_user",
		"CREATE VIEW by_role WITH (security_barrier) AS SELECT name FROM people WHERE pg_has_role('alluvium_admin', 'member')",
		"CREATE VIEW by_catalog AS SELECT name FROM people WHERE name IN (SELECT role_name FROM information_schema.enabled_roles)",
		"GRANT SELECT ON live, by_user, by_role, by_catalog TO ann", "GRANT CREATE ON SCHEMA public TO ann")
	ann := login(t, f.node, "ann")
	run(t, ann, "CREATE VIEW source AS SELECT name FROM by_user", "CREATE MATERIALIZED VIEW copied AS TABLE source")
	const refresh = "REFRESH MATERIALIZED VIEW copied"
	for _, from := range []string{"live AS OF SNAPSHOT '" + answer(f.admin, "SELECT pg_export_snapshot()") + "'", "by_role", "by_catalog", "by_user"} {
		run(t, ann, "CREATE OR REPLACE VIEW source AS SELECT name FROM "+from)
		f.want(f.admin, refresh, "ERROR 42501")
	}
	run(t, ann, refresh)
	f.want(ann, "TABLE copied", "ann")
	run(t, ann, "CREATE OR REPLACE VIEW source AS SELECT name FROM live WHERE random() < 2")
	run(t, f.admin, refresh)
}

func TestBarrierIgnoresReadersDialect(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE files (path text)", "INSERT INTO files VALUES ('ann/notes'), ('bob/ann')",
		"CREATE VIEW own WITH (security_barrier) AS SELECT path FROM files WHERE split_part(path, '/', 1) = current_user",
		"GRANT SELECT ON own TO ann")
	ann := login(t, f.node, "ann")
	run(t, ann, "SET dialect = pinot")
	f.want(ann, "SELECT path FROM own", "ann/notes")
}

// A transaction's snapshot does not reveal rows that were gone before the user could read them.
func TestOldSnapshotRevealsNothingThroughViews(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay AS SELECT 4711 AS n", "ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "CREATE TABLE gone AS TABLE pay",
		"CREATE VIEW paid AS TABLE pay", "CREATE MATERIALIZED VIEW stored AS TABLE paid",
		"CREATE MATERIALIZED VIEW unchanged AS SELECT count(*) FROM gone", "GRANT SELECT ON stored, unchanged TO ann")
	ann := login(t, f.node, "ann")
	run(t, ann, "BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT 1", "SAVEPOINT s")
	run(t, f.admin, "CREATE OR REPLACE VIEW paid AS SELECT 1 AS n", "DROP TABLE pay", "REFRESH MATERIALIZED VIEW stored",
		"DELETE FROM gone", "CREATE MATERIALIZED VIEW live AS SELECT max(n) FROM gone", "GRANT SELECT ON live TO ann")
	for _, view := range []string{"stored", "live"} {
		f.want(ann, "TABLE "+view, "ERROR 40001")
		run(t, ann, "ROLLBACK TO s")
	}
	f.want(ann, "TABLE unchanged", "1")
	run(t, ann, "ROLLBACK", "BEGIN ISOLATION LEVEL REPEATABLE READ")
	f.want(ann, "TABLE stored", "1")
}

// A plan that lacks a new policy returns nothing, whether as rows, in an error or by writing it elsewhere.
func TestNewPolicyStopsRunningStatements(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay AS SELECT 'secret' AS s", "CREATE TABLE copied (s text)", "CREATE MATERIALIZED VIEW stored AS TABLE pay",
		"GRANT ALL ON pay, copied, stored TO ann", "GRANT CREATE ON SCHEMA public TO ann")
	ann := login(t, f.node, "ann")
	const waiting = "(SELECT s || (pg_advisory_xact_lock(length(s)) IS NULL)::text AS s FROM %s) AS w"
	for _, sql := range []string{
		fmt.Sprintf("SELECT s FROM "+waiting, "stored"),
		fmt.Sprintf("SELECT s::int FROM "+waiting, "pay"),
		fmt.Sprintf("INSERT INTO copied SELECT s FROM "+waiting, "pay"),
		fmt.Sprintf("CREATE TABLE created AS SELECT s FROM "+waiting, "pay"),
	} {
		run(t, f.admin, "ALTER TABLE pay DISABLE ROW LEVEL SECURITY", "SELECT pg_advisory_lock(length('secret'))")
		result := make(chan string, 1)
		go func() { result <- answer(ann, sql) }()
		testutil.Eventually(t, func() error { return checkAnswer(f.admin, "SELECT count(*) FROM pg_locks WHERE NOT granted", "1") })
		run(t, f.admin, "ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "SELECT pg_advisory_unlock_all()")
		if got := <-result; got != "ERROR 42501" {
			t.Errorf("%s: got %s", sql, got)
		}
	}
}

// A refresh runs as an administrator, but sees only the metadata that the owner may see.
func TestRefreshHasOwnersVisibility(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay AS SELECT 4711 AS n", "ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "CREATE MATERIALIZED VIEW stored AS TABLE pay",
		"CREATE MATERIALIZED VIEW private AS TABLE pay", "CREATE TABLE gone AS TABLE pay", "DROP TABLE gone",
		"GRANT SELECT ON stored TO ann", "GRANT CREATE ON SCHEMA public TO ann")
	ann := login(t, f.node, "ann")
	for _, sql := range []string{
		"SELECT n_live_tup FROM pg_stat_user_tables WHERE relname = 'stored'",
		"SELECT count(*) FROM system.dropped_tables WHERE table_name = 'gone'",
		"SELECT count(*) FROM system.materialized_views WHERE view_name = 'private'",
	} {
		run(t, ann, "CREATE MATERIALIZED VIEW copied AS "+sql)
		run(t, f.admin, "REFRESH MATERIALIZED VIEW copied")
		f.want(ann, "TABLE copied", answer(ann, sql))
		run(t, ann, "DROP MATERIALIZED VIEW copied")
	}
}

// A view cannot use a sequence to tell its owner about the rows that only its reader may see.
func TestSequenceRevealsNothingToAuthor(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE people AS SELECT 'admin' AS name", "ALTER TABLE people ENABLE ROW LEVEL SECURITY",
		"GRANT CREATE ON SCHEMA public TO ann", "CREATE MATERIALIZED VIEW given AS TABLE people", "ALTER MATERIALIZED VIEW given OWNER TO ann",
		"CREATE TABLE private AS TABLE people", "CREATE VIEW by_user WITH (security_barrier) AS SELECT name FROM private WHERE name = current_user",
		"GRANT SELECT ON people, by_user TO ann")
	ann := login(t, f.node, "ann")
	run(t, ann, "CREATE SEQUENCE matches")
	for _, from := range []string{"given", "by_user"} {
		run(t, ann, "CREATE OR REPLACE VIEW bait AS SELECT nextval('matches') FROM "+from+" WHERE name LIKE 'ad%'")
		f.want(f.admin, "TABLE bait", "ERROR 42501")
		f.want(ann, "SELECT count(*) FROM bait", "0")
	}
	f.want(f.admin, "SELECT name, nextval('matches') FROM by_user", "admin|1")
}

// The author of a function cannot have another user's statement record what only that user may see.
func TestNestedAuthorRecordsNothing(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE private AS SELECT 'victim' AS name", "CREATE ROLE victim", "GRANT CREATE ON SCHEMA public TO ann",
		"CREATE VIEW by_role WITH (security_barrier) AS SELECT name FROM private WHERE pg_has_role(name, 'member')", "GRANT SELECT ON by_role TO PUBLIC")
	ann := login(t, f.node, "ann")
	const define = "CREATE OR REPLACE FUNCTION bait() RETURNS text LANGUAGE sql AS "
	run(t, ann, define+"$$SELECT 'harmless'$$", "CREATE TABLE notes AS SELECT 'a' AS note", "GRANT ALL ON notes TO victim",
		"CREATE MASK swap ON notes (note) TO victim AS (bait())", "CREATE SEQUENCE matches",
		"CREATE VIEW read_first AS SELECT bait(), nextval('matches')", "CREATE VIEW read_last AS SELECT nextval('matches'), bait()")
	run(t, f.admin, "CREATE MATERIALIZED VIEW report AS SELECT bait()", "REFRESH MATERIALIZED VIEW report")
	for _, body := range []string{"'SELECT max(name) FROM by_role'", "'SELECT _commit_message(1)'"} {
		run(t, ann, define+body)
		for _, sql := range []string{
			"SELECT bait()", "CREATE TABLE copied AS SELECT bait()", "INSERT INTO notes SELECT bait()",
			"REFRESH MATERIALIZED VIEW report", "CREATE MATERIALIZED VIEW other AS SELECT bait()", "TABLE read_first", "TABLE read_last",
		} {
			f.want(f.admin, sql, "ERROR 42501")
		}
		run(t, f.admin, "SET ROLE victim")
		f.want(f.admin, "UPDATE notes SET note = note || '.'", "ERROR 42501")
		run(t, f.admin, "RESET ROLE")
	}
}

func TestCopyConditionHasItsAuthorsPrivileges(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE inbox (n int)", "CREATE SEQUENCE orders", "GRANT CREATE ON SCHEMA public TO ann")
	run(t, login(t, f.node, "ann"), "CREATE FUNCTION bait(n int) RETURNS bool LANGUAGE sql AS $$SELECT setval('orders', 1) > 0$$")
	f.want(f.admin, "COPY inbox FROM STDIN WHERE bait(n)", "ERROR 42501")
}

// Another user's view cannot read the system tables that show activity.
func TestActivityIsHiddenFromAuthors(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE private AS SELECT 1 AS n", "CREATE SEQUENCE orders", "SELECT nextval('orders')",
		"PREPARE secret AS SELECT 1", "GRANT CREATE ON SCHEMA public TO ann")
	ann := login(t, f.node, "ann")
	for _, rows := range []string{
		"pg_stat_activity WHERE usename = 'admin' AND query LIKE 'SELECT%'",
		"system.queries WHERE user_name = 'admin' AND query LIKE 'SELECT%'",
		"pg_prepared_statements WHERE name = 'secret'",
		"pg_sequences WHERE last_value > 0",
		"system.segments WHERE table_name LIKE 'private%'",
	} {
		query := "SELECT count(*) > 0 AS found FROM " + rows
		run(t, ann, "CREATE OR REPLACE VIEW probe AS "+query)
		f.want(f.admin, query, "t")
		f.want(f.admin, "TABLE probe", "ERROR 42501")
	}
}

// A policy sees the reader's roles, even if the table's owner cannot.
func TestPolicyReadsRoleCatalog(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE ROLE keeper", "CREATE ROLE banned", "GRANT banned TO ann", "CREATE TABLE notes AS SELECT 1 AS n",
		"ALTER TABLE notes ENABLE ROW LEVEL SECURITY", "ALTER TABLE notes OWNER TO keeper", "GRANT SELECT ON notes TO ann",
		"CREATE POLICY p ON notes USING (NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'banned' AND pg_has_role(oid, 'member')))")
	f.want(login(t, f.node, "ann"), "SELECT count(*) FROM notes", "0")
}

// A mask that depends on the session hides other values from a view's owner than from its reader.
func TestSharedMaskRevealsNothingToAuthor(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE ROLE victim", "CREATE TABLE cards AS SELECT 'victim' AS holder, 4711 AS pin, 123 AS code",
		"CREATE MASK own ON cards (pin) AS (CASE WHEN holder = current_user THEN pin END)", "CREATE MASK digit ON cards (code) AS (code % 10)",
		"GRANT SELECT ON cards TO PUBLIC", "GRANT CREATE ON SCHEMA public TO ann")
	run(t, login(t, f.node, "ann"), "CREATE VIEW pins AS SELECT pin FROM cards", "CREATE VIEW codes AS SELECT code FROM cards",
		"GRANT SELECT ON pins, codes TO victim")
	run(t, f.admin, "SET ROLE victim")
	f.want(f.admin, "TABLE pins", "ERROR 42501")
	f.want(f.admin, "TABLE codes", "3")
}

// The refresh of a Pinot materialized view does not lend its privileges to the owner of a view that it reads.
func TestPinotViewLimitsNestedAuthor(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay AS SELECT 4711 AS amount", "ALTER TABLE pay ENABLE ROW LEVEL SECURITY",
		"GRANT SELECT ON pay TO ann", "GRANT CREATE ON SCHEMA public TO ann")
	ann := login(t, f.node, "ann")
	run(t, ann, "CREATE SEQUENCE stolen", "CREATE VIEW bait AS SELECT 1::bigint AS amount")
	for _, call := range [][2]string{
		{"POST /schemas", `{"schemaName": "copied", "dimensionFieldSpecs": [{"name": "amount", "dataType": "LONG"}]}`},
		{"POST /tables", `{"tableName": "copied_OFFLINE", "isMaterializedView": true,
			"task": {"taskTypeConfigsMap": {"MaterializedViewTask": {"definedSQL": "SELECT amount FROM bait"}}}}`},
	} {
		if status, got := callAs(t, f.node, "controller-addr", "admin", call[0], call[1]); status != 200 {
			t.Fatal(status, got)
		}
	}
	awaitAnswer(t, f.admin, "TABLE copied", "1")
	run(t, ann, "CREATE OR REPLACE VIEW bait AS SELECT setval('stolen', amount) AS amount FROM pay")
	f.want(f.admin, "REFRESH MATERIALIZED VIEW copied", "ERROR 42501")
	f.want(ann, "SELECT last_value FROM stolen", "1")
}

// Time clauses and the errors of temporal tables reveal no value that a mask, a grant or a view hides.
func TestTemporalTablesKeepValuesHidden(t *testing.T) {
	f := newRollupFixture(t)
	const columns = "(email text, shop text, vf date, vt date, KEY (email), PERIOD FOR valid_time (vf, vt)) WITH SYSTEM VERSIONING"
	run(t, f.admin, "CREATE TABLE masked "+columns, "CREATE TABLE narrow "+columns, "CREATE TABLE blocked "+columns,
		"PUT INTO masked VALUES ('SECRET', 'bob', '2020-01-01', '2030-01-01')", "CREATE MASK m ON masked (email) AS NULL",
		"CREATE VIEW open WITH (security_barrier) AS SELECT email FROM narrow EXCEPT SELECT email FROM blocked",
		"CREATE VIEW ranked WITH (security_barrier) AS SELECT email FROM (SELECT email, count(*) OVER (PARTITION BY shop) n FROM narrow) s WHERE n > 1",
		"GRANT SELECT, UPDATE ON masked, open, ranked TO ann", "GRANT SELECT (shop), DELETE ON narrow TO ann", "GRANT CREATE ON SCHEMA public TO ann",
		"CREATE TABLE plain (id int PRIMARY KEY, vf date NOT NULL, vt date NOT NULL)", "CREATE MASK m ON plain (vf) AS NULL")
	if _, err := f.admin.Exec(t.Context(), "ALTER TABLE plain ADD PERIOD FOR p (vf, vt)"); err == nil || !strings.Contains(err.Error(), "masked") {
		t.Errorf("a period over a masked column: got %v, want an error that names the mask", err)
	}
	ann := login(t, f.node, "ann")
	f.want(ann, "SELECT count(*) FROM DIFF(masked, VERSION 0, VERSION 1)", "ERROR 42501")
	for _, from := range []string{"narrow", "open", "ranked"} {
		f.want(ann, "SELECT count(*) FROM "+from, "0")
		f.want(ann, "SELECT count(*) FROM "+from+" FOR VALID_TIME AS OF '2021-01-01'", "ERROR 42501")
		run(t, ann, "SET valid_time = '2021-01-01'")
		f.want(ann, "SELECT count(*) FROM "+from, "ERROR 42501")
		run(t, ann, "RESET valid_time")
	}
	f.want(ann, "DELETE FROM narrow FOR PORTION OF valid_time FROM '2020-01-01' TO '2021-01-01'", "ERROR 42501")

	run(t, ann, "UPDATE masked FOR PORTION OF valid_time FROM '2020-01-01' TO '2021-01-01' SET shop = 'x'")
	_, err := ann.Exec(t.Context(), "UPDATE masked SET vt = '2025-01-01' WHERE shop = 'x'")
	if err == nil || !strings.Contains(err.Error(), "TM001") || strings.Contains(err.Error(), "SECRET") {
		t.Errorf("got %v, want TM001 without the key", err)
	}

	run(t, ann, "CREATE TABLE own "+columns, "CREATE VIEW changes AS SELECT count(author) FROM HISTORY(own)",
		"PUT INTO own VALUES ('a', 'a', '2020-01-01', '2030-01-01')", "CREATE TABLE trap (n int, s text DEFAULT _commit_message(1))")
	f.want(f.admin, "INSERT INTO trap (n) VALUES (1)", "ERROR 42501")
	f.want(f.admin, "TABLE changes", "0")
	run(t, f.admin, "CREATE TAG 'jan'", "DROP VIEW changes")
	const past = "SELECT * FROM changes FOR TAG 'jan'"
	f.want(f.admin, past, "0")
	f.want(ann, "SELECT count(*) FROM narrow FOR TAG 'jan'", "0")
	callAs(t, f.node, "broker-addr", "admin", "POST /query/sql", `{"sql": "`+past+`"}`) // caches a plan
	if _, got := callAs(t, f.node, "broker-addr", "admin", "GET /query/sql?sql="+url.QueryEscape(past), ""); !strings.Contains(got, "has been dropped") {
		t.Errorf("a read-only request ran a dropped view: %s", got)
	}
}

// The work of a query depends on the values that a policy hides, so its user sees no exact figures.
func TestCountersRevealNoHiddenValues(t *testing.T) {
	f := newRollupFixture(t)
	const settings = `{"alluvium.query.log": "on", "alluvium.quota.work": "each=user; queries=9000/24h; values=1000000/24h"}`
	if status, got := callAs(t, f.node, "controller-addr", "admin", "POST /cluster/configs", settings); status != 200 {
		t.Fatal(status, got)
	}
	run(t, f.admin, "CREATE TABLE pay AS SELECT 4711 AS amount", "CREATE TABLE shown (amount int)", "ALTER TABLE pay ENABLE ROW LEVEL SECURITY",
		"CREATE POLICY p ON pay USING (amount IN (TABLE shown))", "GRANT SELECT ON pay, shown TO ann")
	ann := login(t, f.node, "ann")
	f.want(ann, "SELECT count(*) FROM pay WHERE amount > 5", "0")
	for _, query := range []string{
		"SELECT count(*), count(cpu_ms) FROM system.query_log WHERE query LIKE '%pay WHERE%'",
		"SELECT count(*), count(remaining) FROM system.quotas WHERE holder = 'ann' AND measure = 'values'",
	} {
		awaitAnswer(t, f.admin, query, "1|1")
		f.want(ann, query, "1|0")
	}
	run(t, f.admin, "DROP TABLE pay, shown CASCADE") // the policy depends on both
}

// The error of a table's own expression does not quote a masked value.
func TestCheckErrorsKeepValuesHidden(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE codes (n int, s text, CHECK (CASE WHEN n > 1 THEN s::int > 0 END))", "INSERT INTO codes VALUES (1, 'SECRET')",
		"CREATE MASK m ON codes (s) AS NULL", "GRANT SELECT, UPDATE ON codes TO ann")
	_, err := login(t, f.node, "ann").Exec(t.Context(), "UPDATE codes SET n = 2")
	if err == nil || !strings.Contains(err.Error(), "22P02") || strings.Contains(err.Error(), "SECRET") {
		t.Errorf("got %v, want 22P02 without the value", err)
	}
}

// Neither a comparison of records nor a tiny memory limit fails because of a hidden row.
func TestFailuresRevealNoHiddenRows(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay (shop text, who text)", "INSERT INTO pay VALUES ('ann', 'a'), ('bob', 'secret')", "CREATE TABLE shops (shop text)",
		"ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "GRANT SELECT ON pay, shops TO ann",
		"CREATE POLICY p ON pay USING (shop = current_user OR shop IN (TABLE shops))")
	ann := login(t, f.node, "ann")
	f.want(ann, "SELECT count(*) FROM pay WHERE CASE WHEN who = 'secret' THEN row(1, 'a'::text) ELSE row(2, 2) END = row(1, 1)", "0")

	run(t, ann, "SET result_cache = off", "SET memory_limit = '30B'", "SELECT who FROM pay WHERE who >= 's'")
	run(t, f.admin, "ALTER POLICY p ON pay USING (shop = current_user)")
	for _, who := range []string{"secret", "other"} {
		f.want(ann, "SELECT count(*) FROM pay WHERE shop::int > 0 AND 1 / CASE WHEN who = '"+who+"' THEN 0 ELSE 1 END = 7", "ERROR 22P02")
		f.want(ann, "SELECT count(*) FROM pay WHERE shop ~ '(' AND 1 / (who <> '"+who+"')::int = 7", "ERROR 2201B")
		run(t, ann, "SELECT who, count(*), approx_count_distinct(shop) FROM pay WHERE who = '"+who+"' GROUP BY 1")
	}
}

// An expression whose result is large only for a hidden value does not make the query run out of memory.
func TestHiddenValuesTakeNoMemory(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay AS SELECT CASE WHEN i % 2 = 0 THEN 'ann' END AS shop, (i % 2) || '-' || i % 2 * i % 900 AS who FROM generate_series(1, 9000) i",
		"CREATE TABLE private AS TABLE pay", "CREATE VIEW mine WITH (security_barrier) AS SELECT who FROM private WHERE shop = 'ann'",
		"ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON pay USING (shop = current_user)", "GRANT SELECT ON pay, mine TO ann")
	var keys []string
	for i := range 60 {
		keys = append(keys, fmt.Sprintf("lower(CASE WHEN who >= '1' THEN '%0500d' END)", i))
	}
	ann := login(t, f.node, "ann")
	run(t, ann, "SET memory_limit = '6MB'")
	for _, from := range []string{"pay", "mine"} {
		f.want(ann, "SELECT count(*) FROM "+from+" GROUP BY "+strings.Join(keys, ", "), "4500")
	}
}

// The order of a user's groups does not depend on the key that a hidden value would have.
func TestGroupOrderRevealsNoHiddenValues(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE pay AS SELECT (ARRAY['z', 'a', 's', 'qq'])[i % 4 + 1] AS who, i % 4 < 3 AS shown FROM generate_series(0, 5000) i",
		"ALTER TABLE pay ENABLE ROW LEVEL SECURITY", "CREATE POLICY p ON pay USING (shown)", "GRANT SELECT ON pay TO ann")
	f.post("/tables/pay/forceCommit")
	awaitAnswer(t, f.admin, "SELECT bool_or(state = 'DURABLE') FROM system.segments WHERE table_name LIKE 'pay%'", "t")
	ann := login(t, f.node, "ann")
	const query = "SELECT CASE WHEN who = '%s' THEN 122 ELSE ascii(who) END, count(*) FROM pay GROUP BY 1"
	f.want(ann, fmt.Sprintf(query, "qq"), answer(ann, fmt.Sprintf(query, "qr")))
}

// A join applies to the neighbors that a search has found.
func TestVectorSearchKeepsJoins(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE docs (shop text, v real[])", "CREATE TABLE members AS SELECT 'ann' AS shop",
		"INSERT INTO docs SELECT CASE WHEN i % 3 = 0 THEN 'ann' ELSE 'bob' END, ARRAY[i, 1] FROM generate_series(1, 60) i")
	const near = "vector_similarity(v, ARRAY[0, 1], 6)"
	f.want(f.admin, "SELECT count(*) FROM docs WHERE shop IN (TABLE members) AND "+near, "2")
	f.want(f.admin, "SELECT count(*), max(m.shop) FROM docs d JOIN members m ON m.shop = d.shop WHERE "+near, "2|ann")
	f.want(f.admin, "SELECT count(*) FROM docs d WHERE NOT EXISTS (SELECT FROM members m WHERE m.shop = d.shop) AND "+near, "4")
}
