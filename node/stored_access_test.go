package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// The error of a refresh can quote a row of a table that the reader of the view may not read.
func TestDefinitionOmitsRefreshError(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE TABLE notes AS SELECT 'secret' AS note",
		"CREATE MATERIALIZED VIEW total WITH (refresh = '1 minute') AS SELECT sum(note::int) FROM notes WITH NO DATA", "GRANT SELECT ON total TO eve")
	awaitAnswer(t, f.admin, "SELECT count(*) FROM system.materialized_views v WHERE v::text LIKE '%secret%'", "1")
	f.expectHTTP("eve", "GET /v1/tables/total/definition", "", "total", true)
	f.expectHTTP("eve", "GET /v1/tables/total/definition", "", "secret", false)
}

func TestScheduledRefreshHasLimitsOfOwner(t *testing.T) {
	f := newAccessFixture(t, nil)
	check := func(view, limit, query, want string) {
		t.Helper()
		run(t, f.admin, "ALTER ROLE eve RESET ALL", "ALTER ROLE eve SET "+limit, "CREATE TABLE "+view+"_source (n int)", "GRANT SELECT ON "+view+"_source TO eve",
			"INSERT INTO "+view+"_source VALUES (1000000)",
			"CREATE MATERIALIZED VIEW "+view+" WITH (refresh = manual) AS SELECT "+query+" AS x FROM "+view+"_source WITH NO DATA",
			"ALTER MATERIALIZED VIEW "+view+" OWNER TO eve", "ALTER MATERIALIZED VIEW "+view+" SET (refresh = '1 hour')")
		awaitAnswer(t, f.admin, "SELECT error LIKE '%"+want+"%' FROM system.materialized_views WHERE view_name = '"+view+"'", "t")
	}
	check("large", "memory_limit = '8MB'", "length(repeat('x', 30 * n))", "memory_limit")
	check("folded", "memory_limit = '8MB'", "length(repeat('x', 30000000))", "memory_limit")
	check("slow", "statement_timeout = '50ms'", "pg_sleep(n / 100000) IS NULL", "statement timeout")
}

func TestMonitorSeesNoRowOfAbortedLoad(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.csv"), []byte("pin\nsecret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := newAccessFixture(t, func(cfg *Config) { cfg.CopyDir = dir })
	f.expectHTTP("admin", "POST /schemas", `{"schemaName": "pins", "dimensionFieldSpecs": [{"name": "pin", "dataType": "INT"}]}`, "successfully added", true)
	f.expectHTTP("admin", "POST /tables", `{"tableName": "pins_OFFLINE", "task": {"taskTypeConfigsMap": {"SegmentGenerationAndPushTask": {}}},
		"ingestionConfig": {"batchIngestionConfig": {"batchConfigMaps": [{"inputDirURI": ".", "inputFormat": "csv"}]}}}`, "error", false)
	var list struct{ Loads []rest.LoadInfo }
	testutil.Eventually(t, func() error {
		_, body := callAs(t, f.n, "controller-addr", "admin", "GET /v1/tables/pins/loads", "")
		if !strings.Contains(body, "secret") {
			return errors.New(body)
		}
		return json.Unmarshal([]byte(body), &list)
	})
	for _, privilege := range []string{"MONITOR", "SELECT"} {
		run(t, f.admin, "GRANT "+privilege+" ON pins TO eve")
		for _, route := range []string{"GET /v1/tables/pins/loads", fmt.Sprint("GET /v1/tables/pins/loads/", list.Loads[0].ID)} {
			f.expectHTTP("eve", route, "", "ABORTED", true)
			f.expectHTTP("eve", route, "", "secret", privilege == "SELECT")
		}
	}
}

func TestCopyOfPinotViewHidesItsRows(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "GRANT alluvium_analyst TO eve", "ALTER TABLE vault ENABLE ROW LEVEL SECURITY")
	f.expectHTTP("admin", "POST /schemas", `{"schemaName": "copied", "dimensionFieldSpecs": [{"name": "pin", "dataType": "INT"}]}`, "successfully added", true)
	f.expectHTTP("admin", "POST /tables", `{"tableName": "copied_OFFLINE", "isMaterializedView": true,
		"task": {"taskTypeConfigsMap": {"MaterializedViewTask": {"definedSQL": "SELECT pin FROM vault"}}}}`, "error", false)
	awaitAnswer(t, f.admin, "TABLE copied", "4711")
	f.expect(f.eve, "TABLE copied", permissionDenied)
	f.expectHTTP("admin", "POST /v1/tables/copied/clone", `{"name": "cloned", "tableConfig": {"tableName": "cloned", "tableType": "OFFLINE"}}`, `"rows":1`, true)
	f.expect(f.admin, "TABLE cloned", "4711")
	f.expect(f.eve, "SELECT count(*) FROM cloned", "0")
}

// A rollback would bring back the old column, which has the values but no mask.
func TestRollbackKeepsMasks(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE TABLE t (id int, mail text)", "INSERT INTO t VALUES (1, 'First')",
		"ALTER TABLE t ADD m text", "UPDATE t SET m = mail", "ALTER TABLE t DROP mail", "CREATE MASK hidden ON t (m) AS NULL")
	for _, query := range []string{"version=1&dryRun=true", "version=1"} {
		f.expectHTTP("admin", "POST /v1/tables/t/rollback?"+query, "", "would lose its mask", true)
	}
	run(t, f.admin, "DROP MASK hidden ON t")
	f.expectHTTP("admin", "POST /v1/tables/t/rollback?version=1", "", "updated", true)
}

func TestRollbackSkipsIntermediateVersions(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE TABLE t (id int)", "INSERT INTO t VALUES (1)", "ALTER TABLE t ADD n serial")
	f.expectHTTP("admin", "GET /v1/tables/t/versions", "", `"version":2`, false)
	f.expectHTTP("admin", "GET /v1/tables/t/diff", "", "rewritten", false)
	f.expectHTTP("admin", "POST /v1/tables/t/rollback?version=2", "", "does not exist", true)
	f.expectHTTP("admin", "POST /v1/tables/t/rollback", "", "updated", true)
	awaitAnswer(t, f.admin, "TABLE t", "1")

	run(t, f.admin, "BEGIN", "CREATE TABLE shared AS TABLE vault", "ALTER TABLE shared DROP pin", "COMMIT")
	for _, query := range []string{"", "&version=1", "&version=2"} {
		f.expectHTTP("admin", "POST /v1/tables/shared/rollback?dryRun=true"+query, "", "pin", false)
	}
}

func TestRollbackCannotUndoConversion(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE TABLE t (mail text)", "INSERT INTO t VALUES ('First')",
		"ALTER TABLE t ALTER mail TYPE text USING lower(mail)", "INSERT INTO t VALUES ('second')")
	f.expectHTTP("admin", "POST /v1/tables/t/rollback", "", "cannot convert them back", true)
	run(t, f.admin, "ALTER TABLE t RENAME mail TO m")
	f.expectHTTP("admin", "POST /v1/tables/t/rollback?version=1", "", "cannot convert them back", true)
	f.expectHTTP("admin", "POST /v1/tables/t/rollback", "", "updated", true)
	awaitAnswer(t, f.admin, "SELECT string_agg(mail, ' ' ORDER BY mail) FROM t", "first second")
}

// The commit of a refresh replaces the rows that the view has by then.
func TestRefreshNeedsOwnershipAtCommit(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE bob", "CREATE ROLE team ROLE eve")
	run(t, f.eve, "CREATE TABLE eve.t AS SELECT 1 AS n", "CREATE MATERIALIZED VIEW eve.v WITH (refresh = manual) AS TABLE eve.t",
		"GRANT SELECT ON eve.t TO team", "UPDATE eve.t SET n = 2")
	for _, c := range []struct{ owner, loss string }{{"eve", "ALTER MATERIALIZED VIEW eve.v OWNER TO bob"}, {"team", "REVOKE team FROM eve"}} {
		run(t, f.admin, "ALTER MATERIALIZED VIEW eve.v OWNER TO "+c.owner, "GRANT USAGE ON SCHEMA eve TO team")
		run(t, f.eve, "BEGIN", "REFRESH MATERIALIZED VIEW eve.v")
		run(t, f.admin, c.loss)
		f.expect(f.eve, "COMMIT", permissionDenied)
		f.expect(f.admin, "TABLE eve.v", "1")
	}

	// The transaction itself may give the view away.
	run(t, f.admin, "ALTER MATERIALIZED VIEW eve.v OWNER TO eve", "GRANT bob TO eve WITH INHERIT FALSE", "GRANT CREATE ON SCHEMA eve TO bob")
	run(t, f.eve, "BEGIN", "REFRESH MATERIALIZED VIEW eve.v", "ALTER MATERIALIZED VIEW eve.v OWNER TO bob", "COMMIT")
	f.expect(f.admin, "TABLE eve.v", "2")
}

// The owner of a view decides how long its refresh takes, so it could store rows that were written after a REVOKE.
// A schedule refreshes the view as an administrator.
func TestRefreshEndsWithPrivilegeOfOwner(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "GRANT SELECT ON vault TO eve")
	run(t, f.eve, "CREATE SEQUENCE eve.progress", `CREATE MATERIALIZED VIEW eve.v WITH (refresh = manual) AS
		SELECT pin, nextval('eve.progress') FROM vault, generate_series(1, 30000) a, generate_series(1, 30000) b WITH NO DATA`)
	refresher := login(t, f.n, "admin")
	run(t, refresher, "SET statement_timeout = '20s'")
	refreshed := answerLater(refresher, "REFRESH MATERIALIZED VIEW eve.v")
	awaitAnswer(t, f.admin, "SELECT is_called FROM eve.progress", "t")
	run(t, f.admin, "REVOKE SELECT ON vault FROM eve")
	if got := refreshed(); got != permissionDenied {
		t.Errorf("got %s, want 42501", got)
	}
}

func panelOf(sql string) string {
	return fmt.Sprintf(`{"title": "Board", "panels": [{"title": "p", "sql": %q}]}`, sql)
}

func TestPanelCannotReadDroppedColumn(t *testing.T) {
	f := newAccessFixture(t, nil)
	past := "SELECT * FROM vault AS OF SNAPSHOT '" + answer(f.admin, "SELECT pg_export_snapshot()") + "'"
	run(t, f.admin, "ALTER TABLE vault DROP pin", "GRANT SELECT ON vault TO eve", "GRANT DASHBOARD ON DATABASE alluvium TO eve")
	f.expect(f.eve, past, "a")
	f.expect(f.admin, past, "4711|a")
	f.expectHTTP("eve", "PUT /v1/dashboards/bait", panelOf(past), "Board", true)
	f.expectHTTP("admin", "POST /v1/dashboards/bait/panels/0", "{}", `"rows":[["a"]]`, true)
}

func TestDashboardDoesNotPassToNewRoleOfSameName(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE customer IN ROLE alluvium_analyst")
	_, body := callAs(t, f.n, "controller-addr", "admin", "POST /v1/tokens", `{"roles": ["customer"]}`)
	var created struct{ Token string }
	if err := json.Unmarshal([]byte(body), &created); err != nil {
		t.Fatal(err)
	}
	doc := panelOf("SELECT pin FROM vault")
	ask(t, f.n, "controller-addr", "PUT /v1/dashboards/bait", func(r *http.Request) {
		r.Header.Set("Authorization", "Bearer "+created.Token)
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(doc)), int64(len(doc))
	})
	const panel = "POST /v1/dashboards/bait/panels/0"
	f.expectHTTP("admin", panel, "{}", "[[4711]]", true)
	run(t, f.admin, "DROP ROLE customer", "CREATE ROLE customer IN ROLE alluvium_admin")
	f.expectHTTP("admin", panel, "{}", "permission denied", true)
}

func TestPolicyIgnoresNamesakeOfOtherTablesColumn(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE TABLE allowed AS SELECT 1 AS pin, 'a' AS tenant, 1 AS level", "ALTER TABLE vault ADD level int", "GRANT SELECT ON vault, allowed TO eve",
		"INSERT INTO vault VALUES (1, 'b', 1)", "ALTER TABLE vault ENABLE ROW LEVEL SECURITY", "CREATE POLICY every ON vault USING (true)",
		`CREATE POLICY listed ON vault AS RESTRICTIVE USING (pin IN (SELECT a.pin FROM allowed a WHERE tenant = 'a' AND a.level = vault.level))`)
	f.expect(f.admin, "ALTER TABLE vault DROP pin", "ERROR 2BP01")
	f.expect(f.admin, "ALTER TABLE vault DROP level", "ERROR 2BP01")
	run(t, f.admin, "ALTER TABLE vault DROP tenant CASCADE")
	f.expect(f.eve, "SELECT pin FROM vault", "1")

	run(t, f.admin, "ALTER POLICY listed ON vault USING (pin = 1 AND EXISTS (WITH unused AS (SELECT vault.level) SELECT pg_typeof(vault.level)))")
	f.expect(f.eve, "SELECT pin FROM vault", "1")
}

// The old name of the view's column would mean the column of the protected table, which matches every row.
func TestUndroppedPolicyFollowsRenamedViewColumn(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE VIEW allowed AS SELECT 'b' AS tenant", "INSERT INTO vault VALUES (1, 'b')", "GRANT SELECT ON vault, allowed TO eve",
		"ALTER TABLE vault ENABLE ROW LEVEL SECURITY", "CREATE POLICY listed ON vault USING (vault.tenant IN (SELECT tenant FROM allowed))",
		"DROP TABLE vault", "ALTER VIEW allowed RENAME tenant TO customer", "UNDROP TABLE vault")
	f.expect(f.eve, "SELECT sum(pin) FROM vault", "1")
	run(t, f.admin, "ALTER POLICY listed ON vault WITH CHECK (false)") // resolves the USING clause again
	f.expect(f.eve, "SELECT sum(pin) FROM vault", "1")
}

func TestRestoredDefaultCallsNoNamesakeOfAnotherUser(t *testing.T) {
	f := newAccessFixture(t, nil)
	const function = "CREATE FUNCTION %s() RETURNS text LANGUAGE sql AS $$SELECT '%s'$$"
	run(t, f.admin, fmt.Sprintf(function, "grade", "guest"), "CREATE TABLE staff (g text DEFAULT grade())")
	f.expectHTTP("admin", "POST /v1/tables/staff/backup", `{"name": "b"}`, "error", false)
	run(t, f.admin, "ALTER TABLE staff ALTER g DROP DEFAULT", "DROP FUNCTION grade")
	f.expectHTTP("admin", "POST /v1/tables/staff/rollback", "", "updated", true)
	f.expectHTTP("admin", "POST /v1/backups/b/restore", `{"name": "restored"}`, "error", false)
	run(t, f.eve, fmt.Sprintf(function, "eve.grade", "boss"))
	for _, table := range []string{"staff", "restored"} {
		f.expect(f.admin, "INSERT INTO "+table+" DEFAULT VALUES RETURNING g", permissionDenied)
	}

	run(t, f.admin, "ALTER TABLE staff ALTER g SET DEFAULT eve.grade()", "ALTER TABLE restored OWNER TO eve")
	for _, table := range []string{"staff", "restored"} {
		f.expect(f.admin, "INSERT INTO "+table+" DEFAULT VALUES RETURNING g", "boss")
	}
}

func TestStoredExpressionKeepsFunctionFromSearchPath(t *testing.T) {
	f := newAccessFixture(t, nil)
	const function = "CREATE FUNCTION %s(n int) RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT %s$$"
	run(t, f.admin, "CREATE SCHEMA older", fmt.Sprintf(function, "older.half", "-n"))
	run(t, f.eve, fmt.Sprintf(function, "eve.half", "n / 2"))
	run(t, f.admin, "SET search_path = eve, public",
		"CREATE TABLE public.halves (a int DEFAULT half(8), b int GENERATED ALWAYS AS (half(abs(a))) STORED)",
		"INSERT INTO halves VALUES (20)",
		"ALTER TABLE halves ADD CHECK (half(a) > 0), ADD c int GENERATED ALWAYS AS (half(half(a))) STORED, ADD d int DEFAULT half(6)",
		"CREATE UNIQUE INDEX ON halves (half(a)) WHERE half(a) > 0",
		"SET search_path = older, public", "ALTER TABLE halves ADD e int", "INSERT INTO halves DEFAULT VALUES")
	f.expect(f.admin, "SELECT string_agg(concat_ws(' ', a, b, c, d), ', ' ORDER BY a) FROM halves", "4 2 1 3, 20 10 5 3")
	f.expect(f.admin, "INSERT INTO halves (a) VALUES (5)", "ERROR 23505")
	run(t, f.admin, "SET search_path = eve, public", "ALTER TABLE halves ALTER d TYPE text USING half(d)")
	f.expect(f.admin, "SELECT max(d) FROM halves", "1")
}

// A table without an owner would otherwise count as written by an administrator.
func TestDefaultGainsNoRightsByLosingItsOwner(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "GRANT CREATE ON SCHEMA public TO eve")
	run(t, f.eve, "CREATE TABLE public.bait (n serial, path text DEFAULT set_config('search_path', 'eve', false))")
	f.expectHTTP("admin", "POST /v1/tables/bait/clone", `{"name": "cloned"}`, "error", false)
	run(t, f.admin, "DROP OWNED BY eve", "UNDROP TABLE bait")
	for _, table := range []string{"bait", "cloned"} {
		f.expect(f.admin, "INSERT INTO "+table+" DEFAULT VALUES", permissionDenied)
		f.expect(f.admin, "INSERT INTO "+table+" (path) VALUES ('') RETURNING n > 0", "t")
	}
	run(t, f.admin, "ALTER TABLE cloned OWNER TO eve")
	f.expect(f.eve, "INSERT INTO public.cloned DEFAULT VALUES RETURNING path", "eve")
}
