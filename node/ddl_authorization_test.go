package node

import (
	"net/http"
	"testing"

	"github.com/jackc/pgx/v5"
)

// ownerFixture has an administrator and two sessions of eve, who may create tables but not read the table secret.
type ownerFixture struct {
	t                 *testing.T
	node              *Node
	admin, eve, again *pgx.Conn
}

func newOwnerFixture(t *testing.T) *ownerFixture {
	n := startSecuredNode(t, nil)
	admin := login(t, n, "admin")
	run(t, admin, "CREATE USER eve PASSWORD '"+testPassword+"'", "GRANT CREATE ON SCHEMA public TO eve", "CREATE TABLE secret AS SELECT 'word' AS s")
	return &ownerFixture{t: t, node: n, admin: admin, eve: login(t, n, "eve"), again: login(t, n, "eve")}
}

func (f *ownerFixture) expect(conn *pgx.Conn, sql, want string) {
	f.t.Helper()
	if got := answer(conn, sql); got != want {
		f.t.Errorf("%s: %s, want %s", sql, got, want)
	}
}

func TestOwnerOfATableCommentsOnItsIndex(t *testing.T) {
	t.Parallel()
	f := newOwnerFixture(t)
	run(t, f.eve, "CREATE TABLE own (a int)", "CREATE INDEX own_a ON own (a)", "COMMENT ON INDEX own_a IS 'old'", "COMMENT ON INDEX own_a IS 'new'")
	f.expect(f.eve, "SELECT obj_description('own_a'::regclass, 'pg_class')", "new")
	run(t, f.eve, "COMMENT ON INDEX own_a IS NULL", "COMMENT ON INDEX own_a IS 'last'", "DROP INDEX own_a")
	run(t, f.admin, "CREATE INDEX secret_s ON secret (s)")
	f.expect(f.eve, "COMMENT ON INDEX secret_s IS 'mine'", "ERROR 42501")
}

// A transaction's DDL must not commit once its names refer to other tables, or its objects have other owners.
func TestDDLCommitsOnlyWhatWasAuthorized(t *testing.T) {
	t.Parallel()
	f := newOwnerFixture(t)

	// The second run commits rows too, which takes another route to the controllers.
	run(t, f.eve, "CREATE TABLE log (a int)")
	for _, also := range []string{"SELECT", "INSERT INTO log VALUES (1)"} {
		run(t, f.eve, "CREATE TABLE report (a int)", "BEGIN", also, "DROP TABLE report")
		run(t, f.again, "ALTER TABLE report RENAME TO old_report")
		run(t, f.admin, "CREATE TABLE report AS SELECT 42 AS a")
		f.expect(f.eve, "COMMIT", "ERROR 40001")
		f.expect(f.admin, "SELECT a FROM report", "42")
		run(t, f.admin, "DROP TABLE report, old_report")
	}

	run(t, f.eve, "CREATE VIEW harmless AS SELECT 'x' AS s", "BEGIN", "CREATE OR REPLACE VIEW harmless AS SELECT s FROM secret")
	run(t, f.admin, "ALTER VIEW harmless OWNER TO admin")
	f.expect(f.eve, "COMMIT", "ERROR 40001")
	f.expect(f.admin, "SELECT s FROM harmless", "x")

	run(t, f.eve, "CREATE TABLE parent (id int PRIMARY KEY)", "CREATE TABLE child (id int)",
		"BEGIN", "ALTER TABLE child ADD FOREIGN KEY (id) REFERENCES parent NOT VALID")
	run(t, f.again, "ALTER TABLE parent RENAME TO old_parent")
	run(t, f.admin, "CREATE TABLE parent (id int PRIMARY KEY)")
	f.expect(f.eve, "COMMIT", "ERROR 40001")

	run(t, f.eve, "BEGIN", "CREATE TABLE second_child (id int REFERENCES old_parent)")
	run(t, f.again, "DROP TABLE old_parent")
	run(t, f.admin, "CREATE TABLE old_parent (id int PRIMARY KEY)")
	f.expect(f.eve, "COMMIT", "ERROR 40001")

	run(t, f.admin, "BEGIN", "DROP TABLE parent", "CREATE TABLE parent (id int PRIMARY KEY)", "CREATE TABLE third_child (id int REFERENCES parent)", "COMMIT")

	// A transaction's own changes of names and owners are no conflict.
	run(t, f.admin, "CREATE ROLE team", "GRANT team TO eve", "GRANT CREATE ON SCHEMA public TO team")
	run(t, f.eve, "BEGIN", "CREATE TABLE draft (a int PRIMARY KEY)", "CREATE TABLE note (a int REFERENCES draft)", "ALTER TABLE log OWNER TO team",
		"ALTER TABLE log ADD b int", "DROP TABLE log", "ALTER TABLE draft RENAME TO log", "DROP TABLE log CASCADE", "COMMIT")
}

// After a conflict, ALTER TABLE resolves its name again, and may find another user's table on the search path.
func TestRetriedAlterIsAuthorizedAgain(t *testing.T) {
	t.Parallel()
	f := newOwnerFixture(t)
	run(t, f.admin, "CREATE SCHEMA hr", "CREATE TABLE hr.pay AS SELECT 1 AS a", "ALTER TABLE hr.pay ENABLE ROW LEVEL SECURITY",
		"GRANT USAGE ON SCHEMA hr TO eve", "GRANT SELECT ON hr.pay TO eve")
	run(t, f.eve, "SET search_path = public, hr")
	for range 20 {
		run(t, f.again, "CREATE TABLE pay (a int)", "ALTER TABLE pay ENABLE ROW LEVEL SECURITY",
			"BEGIN", "ALTER TABLE pay FORCE ROW LEVEL SECURITY", "ALTER TABLE pay RENAME TO gone")
		committed := make(chan string)
		go func() { committed <- answer(f.again, "COMMIT") }()
		answer(f.eve, "ALTER TABLE pay DISABLE ROW LEVEL SECURITY")
		<-committed
		run(t, f.again, "DROP TABLE IF EXISTS pay, gone")
	}
	f.expect(f.eve, "SELECT count(*) FROM hr.pay", "0")
}

func TestNamesGrantNoPrivileges(t *testing.T) {
	t.Parallel()
	f := newOwnerFixture(t)
	run(t, f.admin, `CREATE SCHEMA "sales (eu)"`)
	f.expect(f.eve, `CREATE TABLE "sales (eu)".t (a int)`, "ERROR 42501")

	post := func(route, body string, want int) {
		t.Helper()
		if status, answer := callAs(t, f.node, "controller-addr", "admin", route, body); status != want {
			t.Errorf("%s: %d %s, want %d", route, status, answer, want)
		}
	}
	post("POST /schemas", `{"schemaName": "events", "dimensionFieldSpecs": [{"name": "a", "dataType": "INT"}]}`, http.StatusOK)
	f.expect(f.eve, "CREATE TABLE events (b text)", "ERROR 42P07")

	run(t, f.eve, "CREATE TABLE clicks (ts timestamp) WITH (time_column = ts)")
	post("POST /tables?validationTypesToSkip=ALL", `{"tableName": "clicks", "tableType": "REALTIME", "segmentsConfig": {"timeColumnName": "ts"},
		"tableIndexConfig": {"streamConfigs": {"streamType": "kafka", "stream.kafka.topic.name": "t", "stream.kafka.broker.list": "127.0.0.1:1"}}}`,
		http.StatusConflict)
}

// The controller must apply the privileges of a materialized view, and not those of its storage table.
func TestStorageOfAViewHasItsPrivileges(t *testing.T) {
	t.Parallel()
	f := newOwnerFixture(t)
	run(t, f.admin, "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO eve", "CREATE MATERIALIZED VIEW stored WITH (refresh = manual) AS SELECT s FROM secret")
	check := func(change string, want int) {
		t.Helper()
		run(t, f.admin, change)
		if status, body := callAs(t, f.node, "controller-addr", "eve", "GET /segments/stored", ""); status != want {
			t.Errorf("after %s: %d %s, want %d", change, status, body, want)
		}
	}
	check("REVOKE ALL ON stored FROM eve", http.StatusForbidden)
	check(`GRANT SELECT ON TENANT "DefaultTenant" TO eve`, http.StatusForbidden)
	check("GRANT SELECT ON stored TO eve", http.StatusOK)
}

const (
	createCalls = "CREATE TABLE calls (at timestamptz, units int) WITH (time_column = at, retention = '30 days')"
	createDaily = "CREATE MATERIALIZED VIEW daily WITH (retention = '20 years') AS SELECT time_bucket('1 day', at) AS day, sum(units) AS units FROM calls GROUP BY 1"
)

func TestFormerOwnerKeepsNoExpiredRows(t *testing.T) {
	t.Parallel()
	f := newOwnerFixture(t)
	run(t, f.eve, createCalls, createDaily)
	run(t, f.admin, "CREATE ROLE heir", "CREATE ROLE team", "GRANT team TO eve")
	f.expect(f.admin, "ALTER TABLE calls OWNER TO heir", "ERROR 2BP01")
	run(t, f.admin, "ALTER TABLE calls OWNER TO team")
	f.expect(f.admin, "REASSIGN OWNED BY team TO heir", "ERROR 2BP01")
	run(t, f.admin, "REASSIGN OWNED BY team, eve TO heir", "ALTER MATERIALIZED VIEW daily OWNER TO eve", "ALTER TABLE calls OWNER TO eve")
}

// A live view keeps receiving the groups of its table after the view's owner has left the role that owns the table.
func TestFormerOwnerCannotDownloadFrozenGroups(t *testing.T) {
	t.Parallel()
	f := newOwnerFixture(t)
	run(t, f.eve, createCalls, createDaily)
	run(t, f.admin, "CREATE ROLE team", "GRANT team TO eve", "ALTER TABLE calls OWNER TO team")
	for _, want := range []int{http.StatusOK, http.StatusForbidden} {
		if status, body := callAs(t, f.node, "controller-addr", "eve", "GET /segments/daily", ""); status != want {
			t.Errorf("%d %s, want %d", status, body, want)
		}
		run(t, f.admin, "REVOKE team FROM eve")
	}
}

func TestCursorEndsWithThePrivilegeOfAViewOwner(t *testing.T) {
	t.Parallel()
	f := newOwnerFixture(t)
	run(t, f.admin, "CREATE TABLE big AS SELECT i FROM generate_series(1, 100000) i", "GRANT SELECT ON big TO eve",
		"CREATE USER ann PASSWORD '"+testPassword+"'")
	run(t, f.eve, "CREATE VIEW shared AS SELECT i FROM big", "GRANT SELECT ON shared TO ann")
	ann := login(t, f.node, "ann")
	run(t, ann, "BEGIN", "DECLARE open CURSOR FOR SELECT i FROM shared", "FETCH open")
	run(t, f.admin, "GRANT SELECT ON secret TO eve")
	f.expect(ann, "MOVE 20000 IN open", "MOVE 20000")
	run(t, f.admin, "REVOKE SELECT ON big FROM eve")
	f.expect(ann, "FETCH open", "ERROR 42501")
}

func TestCursorEndsWithARolledBackGrant(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE readers", "GRANT SELECT ON vault TO readers",
		"CREATE ROLE deputies NOINHERIT ROLE eve", "GRANT readers TO deputies WITH ADMIN OPTION")
	for _, undo := range []string{"ROLLBACK TO s", "ROLLBACK"} {
		run(t, f.admin, "GRANT readers TO eve")
		run(t, f.eve, "DECLARE c CURSOR WITH HOLD FOR SELECT i FROM vault, generate_series(1, 2) i")
		run(t, f.admin, "REVOKE readers FROM eve")
		run(t, f.eve, "BEGIN", "SAVEPOINT s", "GRANT readers TO eve", "FETCH c", undo)
		f.expect(f.eve, "FETCH c", permissionDenied)
		run(t, f.eve, "ROLLBACK", "CLOSE c")
	}
}

func TestCursorEndsWithItsRelation(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE VIEW shared AS SELECT pin FROM vault", "GRANT SELECT ON vault, shared TO eve")
	run(t, f.eve, "CREATE TABLE eve.own AS SELECT 1 AS n", "DECLARE own CURSOR WITH HOLD FOR TABLE eve.own",
		"DECLARE shared CURSOR WITH HOLD FOR TABLE shared", "DECLARE vault CURSOR WITH HOLD FOR TABLE vault")
	run(t, f.admin, "DROP TABLE eve.own", "DROP VIEW shared", "REVOKE SELECT ON vault FROM eve", "DROP TABLE vault")
	f.expect(f.eve, "FETCH own", "1")
	f.expect(f.eve, "FETCH shared", permissionDenied)
	f.expect(f.eve, "FETCH vault", permissionDenied)
}

func TestDefaultPrivilegesEndWithTheirSchema(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE bob", "CREATE SCHEMA reports", "ALTER DEFAULT PRIVILEGES IN SCHEMA reports GRANT SELECT ON TABLES TO eve, bob",
		"DROP OWNED BY bob", "DROP ROLE bob")
	f.expect(f.admin, "SELECT defaclnamespace::regnamespace, defaclacl FROM pg_default_acl", "reports|{eve=r/admin}")
	run(t, f.admin, "DROP SCHEMA reports", "CREATE SCHEMA reports", "CREATE TABLE reports.t (n int)")
	f.expect(f.admin, "SELECT has_table_privilege('eve', 'reports.t', 'SELECT'), (SELECT count(*) FROM pg_default_acl)", "f|0")
}
