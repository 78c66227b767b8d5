package node

import (
	"context"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestPreparedStatementsFollowTheSearchPath(t *testing.T) {
	conn := connect(t, sharedNode(t))
	for _, tenant := range []string{"tenant_a", "tenant_b"} {
		script(t, conn, "CREATE SCHEMA "+tenant, "CREATE TABLE "+tenant+".t (v text)", "INSERT INTO "+tenant+".t VALUES ('"+tenant+"')")
	}
	script(t, conn, "SET search_path = tenant_a", "PREPARE q AS SELECT v FROM t ORDER BY v", "PREPARE i(text) AS INSERT INTO t VALUES ($1)",
		"PREPARE u AS UPDATE t SET v = v || '!'", "PREPARE d AS DELETE FROM t", "SET search_path = tenant_b", "EXECUTE i('new')", "EXECUTE u")
	expectAnswer(t, conn, "EXECUTE q", "new!, tenant_b!")
	script(t, conn, "EXECUTE d", "SET search_path = tenant_a")
	expectAnswer(t, conn, "EXECUTE q", "tenant_a")
	script(t, conn, "DROP SCHEMA tenant_a, tenant_b CASCADE")
}

func TestSequencesThatATransactionAlters(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn, "BEGIN", "CREATE SEQUENCE moved", "CREATE TABLE moved_ids (id int DEFAULT nextval('moved'), v int)",
		"INSERT INTO moved_ids (v) VALUES (1), (2)", "ALTER SEQUENCE moved OWNED BY moved_ids.id", "INSERT INTO moved_ids (v) VALUES (3)", "COMMIT",
		"INSERT INTO moved_ids (v) VALUES (4)")
	expectAnswer(t, conn, "SELECT id FROM moved_ids ORDER BY v", "1, 2, 3, 4")

	script(t, conn, "BEGIN", "TRUNCATE moved_ids RESTART IDENTITY", "INSERT INTO moved_ids (v) VALUES (1), (2)", "COMMIT", "INSERT INTO moved_ids (v) VALUES (3)")
	expectAnswer(t, conn, "SELECT id FROM moved_ids ORDER BY v", "1, 2, 3")

	script(t, conn, "BEGIN", "ALTER SEQUENCE moved RESTART WITH 100")
	expectAnswer(t, conn, "SELECT nextval('moved')", "100")
	script(t, conn, "SAVEPOINT s", "ALTER SEQUENCE moved RESTART WITH 7", "SELECT nextval('moved')", "ROLLBACK TO s")
	expectAnswer(t, conn, "SELECT nextval('moved')", "101")
	script(t, conn, "SELECT setval('moved', 500)", "ALTER SEQUENCE moved RENAME TO renamed")
	expectAnswer(t, conn, "SELECT nextval('renamed')", "501")
	script(t, conn, "COMMIT")
	expectAnswer(t, conn, "SELECT nextval('renamed')", "502")
	script(t, conn, "DROP TABLE moved_ids")
}

func TestFailedStatementSendsNoNotification(t *testing.T) {
	n := sharedNode(t)
	listener, sender := connect(t, n), connect(t, n)
	script(t, listener, "LISTEN outcomes")
	expectAnswer(t, sender, "SELECT pg_notify('outcomes', 'failed'), 1 / (random() * 0)::int", "ERROR 22012")
	script(t, sender, "CREATE TABLE notifying (a text)", "INSERT INTO notifying VALUES ('x')")
	expectAnswer(t, sender, "ALTER TABLE notifying ALTER a TYPE int USING CASE WHEN pg_notify('outcomes', 'nested') IS NOT NULL THEN 1 / (random() * 0)::int END",
		"ERROR 22012")
	script(t, sender, "DROP TABLE notifying", "SELECT pg_notify('outcomes', 'succeeded')")
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	if got, err := listener.WaitForNotification(ctx); err != nil || got.Payload != "succeeded" {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestSharedPlansDependOnHowTheTextWasParsed(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, `CREATE TABLE keyword_column ("user" text, at timestamp)`, "INSERT INTO keyword_column VALUES ('stored', '2024-01-31')",
		"SET dialect = pinot; SELECT user FROM keyword_column")
	script(t, b, "SET dialect = pinot")
	expectAnswer(t, b, "SELECT user FROM keyword_column", "stored")
	for range 2 { // only the first execution can be auto-parameterized
		expectAnswer(t, b, "SELECT count(*) FROM keyword_column WHERE at = '240131'", "0")
	}
	script(t, b, "RESET dialect", "DROP TABLE keyword_column")
}

func TestRolledBackRenameKeepsNoSequenceRange(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn, "CREATE SEQUENCE tentative", "SELECT nextval('tentative')", "BEGIN", "ALTER SEQUENCE tentative RENAME TO tentative2",
		"SELECT nextval('tentative2')", "ROLLBACK", "SELECT setval('tentative', 10)")
	expectAnswer(t, conn, "SELECT nextval('tentative')", "11")
	script(t, conn, "DROP SEQUENCE tentative")
}

func TestCursorDoesNotSeeLaterChanges(t *testing.T) {
	n := sharedNode(t)
	conn, other := connect(t, n), connect(t, n)
	for _, create := range []string{"CREATE TEMP TABLE", "CREATE TABLE"} {
		script(t, conn, create+" declared (v int)", "INSERT INTO declared VALUES (1), (2)", "CREATE TEMP VIEW declared_view AS TABLE declared",
			"BEGIN", "INSERT INTO declared VALUES (3)", "DECLARE held CURSOR WITH HOLD FOR TABLE declared ORDER BY v",
			"DECLARE plain NO SCROLL CURSOR FOR TABLE declared_view ORDER BY v", "DELETE FROM declared", "INSERT INTO declared VALUES (4)")
		expectAnswer(t, conn, "FETCH ALL plain", "1, 2, 3")
		script(t, conn, "COMMIT")
		expectAnswer(t, conn, "FETCH ALL held", "1, 2, 3")
		script(t, conn, "CLOSE held", "DROP VIEW declared_view", "DROP TABLE declared")
	}
	script(t, conn, "CREATE TABLE declared (v int)", "INSERT INTO declared VALUES (1)", "BEGIN", "DECLARE c CURSOR FOR TABLE declared")
	script(t, other, "DELETE FROM declared")
	expectAnswer(t, conn, "FETCH ALL c", "1")
	script(t, conn, "COMMIT", "INSERT INTO declared VALUES (1)", "BEGIN", "DECLARE c CURSOR FOR TABLE declared FOR UPDATE")
	script(t, other, "INSERT INTO declared VALUES (2)")
	expectAnswer(t, conn, "FETCH ALL c", "1")
	script(t, conn, "COMMIT", "BEGIN", "DECLARE c CURSOR FOR TABLE declared FOR UPDATE")
	script(t, other, "UPDATE declared SET v = 3 WHERE v = 2")
	expectAnswer(t, conn, "FETCH ALL c", "ERROR 40001") // the old version of a row cannot be locked
	script(t, conn, "ROLLBACK", "DROP TABLE declared")
}

func TestCursorOverTemporaryTableRunsAtFetch(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn, "CREATE TEMP TABLE divisors AS SELECT 0 AS v", "BEGIN", "DECLARE c CURSOR FOR SELECT 1 / v FROM divisors",
		"UPDATE divisors SET v = 1")
	expectAnswer(t, conn, "FETCH c", "ERROR 22012")
	script(t, conn, "ROLLBACK")
}

func TestPortalDoesNotSeeLaterChanges(t *testing.T) {
	n := sharedNode(t)
	conn, other := connect(t, n), connect(t, n)
	script(t, conn, "CREATE TABLE bound AS SELECT 1 AS v", "CREATE TEMP TABLE bound_temp AS SELECT 2 AS v", "BEGIN")
	bindPortal(t, conn, "early", "TABLE bound UNION ALL TABLE bound_temp ORDER BY v")
	script(t, other, "INSERT INTO bound VALUES (3)")
	script(t, conn, "SAVEPOINT s", "INSERT INTO bound VALUES (4)", "UPDATE bound_temp SET v = 5")
	expectAnswer(t, conn, "FETCH 1 early", "1")
	script(t, conn, "ROLLBACK TO s", "DELETE FROM bound_temp")
	expectAnswer(t, conn, "FETCH ALL early", "2")
	script(t, conn, "ROLLBACK", "DROP TABLE bound")
}

func TestResetAllKeepsTheRole(t *testing.T) {
	conn := connect(t, sharedNode(t))
	login := answer(conn, "SELECT current_user")
	script(t, conn, "CREATE ROLE pooled", "SET ROLE pooled", "RESET ALL")
	expectAnswer(t, conn, "SELECT current_user", "pooled")
	script(t, conn, "DISCARD ALL", "BEGIN", "SET LOCAL ROLE pooled", "RESET ALL")
	expectAnswer(t, conn, "SELECT current_user", "pooled")
	script(t, conn, "COMMIT")
	expectAnswer(t, conn, "SELECT current_user", login)
	script(t, conn, "DROP ROLE pooled")
}

func TestPositionOfTheTemporarySchema(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn, "CREATE TABLE shadowed AS SELECT 'permanent' AS kind", "SET search_path = pg_temp, public",
		"CREATE TEMP TABLE shadowed AS SELECT 'temporary' AS kind")
	expectAnswer(t, conn, "TABLE shadowed", "temporary")
	expectAnswer(t, conn, "CREATE TABLE meant_to_be_temporary (v int)", "ERROR 0A000")
	script(t, conn, "CREATE INDEX shadowed_kind ON public.shadowed (kind)", "CREATE INDEX shadowed_kind ON shadowed (kind)")
	script(t, conn, "SET search_path = public, pg_temp", "DROP INDEX shadowed_kind", "DROP INDEX pg_temp.shadowed_kind", "UPDATE shadowed SET kind = kind || '!'")
	expectAnswer(t, conn, "TABLE shadowed", "permanent!")
	script(t, conn, "DROP TABLE shadowed")
	expectAnswer(t, conn, "TABLE shadowed", "temporary")
}

func TestRollbackClosesAPortalThatSawItsWrites(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn, "CREATE TABLE bound_rows (v int)", "BEGIN")
	bindPortal(t, conn, "early", "WITH added AS (INSERT INTO bound_rows VALUES (1), (2) RETURNING v) TABLE added")
	expectAnswer(t, conn, "SELECT count(*) FROM bound_rows", "0")
	script(t, conn, "SAVEPOINT s", "FETCH 1 early", "ROLLBACK TO s")
	expectAnswer(t, conn, "FETCH ALL early", "ERROR 34000")
	script(t, conn, "ROLLBACK", "DROP TABLE bound_rows")
}

// bindPortal creates a named portal without executing it.
func bindPortal(t *testing.T, conn *pgx.Conn, name, query string) {
	t.Helper()
	wire := conn.PgConn().Frontend()
	wire.SendParse(&pgproto3.Parse{Query: query})
	wire.SendBind(&pgproto3.Bind{DestinationPortal: name})
	wire.SendSync(&pgproto3.Sync{})
	if err := wire.Flush(); err != nil {
		t.Fatal(err)
	}
	for ready := false; !ready; {
		msg, err := conn.PgConn().ReceiveMessage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		_, ready = msg.(*pgproto3.ReadyForQuery)
	}
}

func TestViewKeepsTheValuesOfItsTimeClauses(t *testing.T) {
	conn := connect(t, sharedNode(t))
	const period = ", PERIOD FOR valid (s, e), PRIMARY KEY (k, valid WITHOUT OVERLAPS))"
	script(t, conn, "CREATE SCHEMA clauses", "SET search_path = clauses",
		"CREATE TABLE days (k date, s date, e date"+period, "INSERT INTO days VALUES ('2024-02-01', '2024-02-01', '2024-02-02')",
		"CREATE TABLE hours (k int, s timestamptz, e timestamptz"+period, "INSERT INTO hours VALUES (1, '2024-01-31 15:00+00', '2024-01-31 16:00+00')",
		"CREATE VIEW of_days AS SELECT k FROM days", "CREATE VIEW of_both AS SELECT days.k FROM days, hours",
		"CREATE VIEW nested AS SELECT k FROM of_days FOR SYSTEM_TIME AS OF 'infinity'")
	for _, from := range []string{
		"of_days FOR VALID_TIME AS OF '01/02/2024'",
		"of_both FOR VALID_TIME FROM '01/02/2024' TO '02/02/2024'",
		"nested FOR VALID_TIME AS OF '01/02/2024'",
		"diff(days, VERSION 0, COMMITTED, VALID_TIME AS OF '01/02/2024', KEYS WHERE k = '01/02/2024')",
		"diff(hours, '13/01/2020', COMMITTED, VALID_TIME FROM '01/02/2024' TO '02/02/2024')",
		"diff(of_days, VERSION 0, COMMITTED, VALID_TIME AS OF '01/02/2024', KEYS WHERE k IN ('01/02/2024', '13/02/2024'))",
	} {
		script(t, conn, "SET timezone = 'Asia/Tokyo'", "SET datestyle = 'ISO, DMY'", "CREATE OR REPLACE VIEW stored AS SELECT count(*) FROM "+from,
			"RESET timezone", "RESET datestyle")
		if got := answer(conn, "TABLE stored"); got != "1" {
			t.Errorf("%s: got %s, want 1", from, got)
		}
	}
	script(t, conn, "DROP SCHEMA clauses CASCADE")
}

// A restarted sequence would repeat the numbers of rows that commit after the truncation.
func TestRestartIdentityBesideOpenInsert(t *testing.T) {
	n := sharedNode(t)
	conn, writer := connect(t, n), connect(t, n)
	script(t, conn, "CREATE TABLE restarted (id serial, v int)")
	for _, rows := range []string{"VALUES (1)", "SELECT generate_series(1, 20000)"} { // buffered and staged
		script(t, writer, "BEGIN", "INSERT INTO restarted (v) "+rows)
		script(t, conn, "TRUNCATE restarted RESTART IDENTITY", "INSERT INTO restarted (v) VALUES (2)")
		if _, err := writer.Exec(t.Context(), "COMMIT"); sqlState(err) != "40001" {
			t.Errorf("%s: got %v, want a serialization failure", rows, err)
		}
		script(t, writer, "INSERT INTO restarted (v) VALUES (3)")
		expectAnswer(t, conn, "SELECT id FROM restarted ORDER BY v", "1, 2")
	}

	// A truncation that restarts nothing is no conflict.
	script(t, writer, "BEGIN", "INSERT INTO restarted (v) VALUES (1)")
	script(t, conn, "TRUNCATE restarted")
	script(t, writer, "COMMIT")
	expectAnswer(t, conn, "SELECT id FROM restarted", "3")

	// An autocommit insert is repeated. The lock holds its commit back until the truncation has committed.
	script(t, conn, "BEGIN", "LOCK TABLE restarted")
	inserted := make(chan error)
	go func() {
		_, err := writer.Exec(t.Context(), "INSERT INTO restarted (v) VALUES (4)")
		inserted <- err
	}()
	testutil.Eventually(t, func() error {
		if got := answer(conn, "SELECT count(*) FROM pg_locks WHERE relation = 'restarted'::regclass AND NOT granted"); got != "1" {
			return fmt.Errorf("%s sessions are waiting", got)
		}
		return nil
	})
	script(t, conn, "TRUNCATE restarted RESTART IDENTITY", "COMMIT")
	if err := <-inserted; err != nil {
		t.Fatal(err)
	}
	expectAnswer(t, conn, "SELECT id FROM restarted", "1")
	script(t, conn, "DROP TABLE restarted")
}

// A held cursor is charged only for its rows, so it must not keep the rest of its query in memory.
func TestHeldCursorReleasesItsQuery(t *testing.T) {
	testutil.Slow(t)
	conn := connect(t, start(t, testConfig(t))) // not in parallel with other tests, because it measures the heap
	script(t, conn, "CREATE TABLE held_numbers AS SELECT generate_series(1, 2) n")
	const cursors, subqueryBytes = 20, 8 * 500_000
	before := testutil.LiveBytes()
	for i := range cursors {
		script(t, conn, fmt.Sprintf("DECLARE held%d CURSOR WITH HOLD FOR "+
			"SELECT n = ANY (ARRAY(SELECT generate_series(1, 500000::bigint + %[1]d))) FROM held_numbers", i))
	}
	if kept := testutil.LiveBytes() - before; kept > cursors*subqueryBytes/2 {
		t.Errorf("%d cursors keep %d bytes", cursors, kept)
	}
}
