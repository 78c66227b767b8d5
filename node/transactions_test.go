package node

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// expectAnswer sends one Query message and compares its rows, tags or error with want.
func expectAnswer(t *testing.T, conn *pgx.Conn, sql, want string) {
	t.Helper()
	if got := strings.ReplaceAll(answer(conn, sql), "\n", ", "); got != want {
		t.Errorf("%s: %s, want %s", sql, got, want)
	}
}

// runPipeline sends statements with a single Sync and returns the SQLSTATE.
func runPipeline(conn *pgx.Conn, statements ...string) string {
	var batch pgconn.Batch
	for _, sql := range statements {
		batch.ExecParams(sql, nil, nil, nil, nil)
	}
	_, err := conn.PgConn().ExecBatch(context.Background(), &batch).ReadAll()
	return sqlState(err)
}

func TestImplicitTransactions(t *testing.T) {
	conn := connect(t, sharedNode(t))
	scripted(t, conn, `
CREATE TABLE implicit (id int PRIMARY KEY); INSERT INTO implicit VALUES (1)
TRUNCATE implicit; INSERT INTO implicit VALUES (9), (9) -- 23505
INSERT INTO implicit VALUES (2); COMMIT; INSERT INTO implicit VALUES (9); SELECT 1/0 -- 22012
INSERT INTO implicit VALUES (9); BEGIN; INSERT INTO implicit VALUES (8)
ROLLBACK
INSERT INTO implicit VALUES (9); ROLLBACK; INSERT INTO implicit VALUES (3)
SET TRANSACTION READ ONLY; DELETE FROM implicit -- 25006
SELECT 1; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE -- 25001
SELECT 1; SAVEPOINT a -- 25P01
SELECT 1; COMMIT AND CHAIN -- 25P01
SELECT 1; VACUUM -- 25001
LOCK TABLE implicit IN ACCESS SHARE MODE; SELECT 1
SET LOCAL search_path = nowhere; DELETE FROM implicit -- 42P01
SET TimeZone = 'Asia/Tokyo'; SELECT 1/0 -- 22012`)
	for _, c := range []struct {
		statements []string
		want       string
	}{
		{[]string{"INSERT INTO implicit VALUES (9)", "INSERT INTO implicit VALUES (1)"}, "23505"},
		{[]string{"SET LOCAL search_path = nowhere", "DELETE FROM implicit"}, "42P01"},
		{[]string{"VACUUM", "INSERT INTO implicit VALUES (4)", "INSERT INTO implicit VALUES (5)"}, ""},
	} {
		if got := runPipeline(conn, c.statements...); got != c.want || conn.PgConn().TxStatus() != 'I' {
			t.Errorf("%q: %q, status %c; want %q", c.statements, got, conn.PgConn().TxStatus(), c.want)
		}
	}
	expectAnswer(t, conn, "SELECT id FROM implicit ORDER BY id", "1, 2, 3, 4, 5")
	expectAnswer(t, conn, "SELECT set_config('TimeZone', 'Asia/Tokyo', true)", "Asia/Tokyo")
	expectAnswer(t, conn, "SHOW TimeZone", "UTC")
	if zone := conn.PgConn().ParameterStatus("TimeZone"); zone != "UTC" {
		t.Errorf("the client's time zone is %s", zone)
	}
}

func TestTagInTransaction(t *testing.T) {
	scripted(t, connect(t, sharedNode(t)), `
CREATE TABLE tagged (k int, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING
PUT INTO tagged VALUES (1, '2024-01-01', NULL); CREATE TAG 'pending' ON tagged -- 25001
PUT INTO tagged VALUES (1, '2024-01-01', NULL); COMMIT; CREATE TAG 'pending' ON tagged
TRUNCATE tagged; CREATE TAG 'empty' -- 25001
PUT INTO tagged VALUES (2, '2024-01-01', NULL); CREATE TAG 'earlier' AT TAG 'pending'
DROP TAG 'earlier'; DROP TAG 'pending'; DROP TABLE tagged`)
}

// A table has a provisional name until the transaction that creates it commits. Afterwards,
// system.consumers must show the final name.
func TestConsumerOfTableCreatedInTransaction(t *testing.T) {
	conn := connect(t, sharedNode(t))
	scripted(t, conn, "CREATE TABLE provisional (id int); INSERT INTO provisional VALUES (1); SELECT * FROM provisional")
	testutil.Eventually(t, func() error {
		if got := answer(conn, "SELECT DISTINCT table_name FROM system.consumers WHERE table_name LIKE 'provisional%'"); got != "provisional" {
			return fmt.Errorf("system.consumers lists %q", got)
		}
		return nil
	})
}

func TestInternalQueries(t *testing.T) {
	conn := connect(t, sharedNode(t))
	scripted(t, conn, `
CREATE SCHEMA inner_q
CREATE FUNCTION doubled(x int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT x * 2'
CREATE TABLE inner_q.kv (k int PRIMARY KEY, v int CHECK (doubled(v) < 100))
INSERT INTO inner_q.kv VALUES (1, 50) -- 23514
BEGIN
INSERT INTO inner_q.kv VALUES (1, 7)`)
	expectAnswer(t, conn,
		"INSERT INTO inner_q.kv VALUES (2, 1) RETURNING kv.k, inner_q.kv.v, (SELECT doubled(o.v) FROM inner_q.kv o WHERE o.k = kv.v)", "2|1|14")
	if plan := answer(conn, "EXPLAIN ANALYZE SELECT * FROM inner_q.kv"); !strings.Contains(plan, "Rows: 2") {
		t.Errorf("EXPLAIN ANALYZE misses the transaction's rows:\n%s", plan)
	}
	expectAnswer(t, conn, "INSERT INTO inner_q.kv VALUES (1, 4) ON CONFLICT (k) DO UPDATE SET v = doubled(excluded.v) RETURNING v", "8")
	expectAnswer(t, conn, "WITH d AS (DELETE FROM inner_q.kv WHERE k = 1 RETURNING doubled(v) AS v) SELECT doubled(v) FROM d", "32")
}

func TestSerializable(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE ser_read (id int PRIMARY KEY)", "CREATE TABLE ser_write (id int)")
	const swap = "ALTER TABLE ser_read RENAME TO ser_old; ALTER TABLE ser_other RENAME TO ser_read; ALTER TABLE ser_old RENAME TO ser_other"
	for _, c := range []struct{ read, concurrent, want string }{
		{"SELECT * FROM ser_read", "INSERT INTO ser_read VALUES (1), (2), (3)", "40001"},
		{"SELECT * FROM ser_read WHERE id = 9", "INSERT INTO ser_read VALUES (9)", "40001"},
		{"SELECT count(*) FROM ser_read", "DELETE FROM ser_read WHERE id = 1", "40001"},
		{"INSERT INTO ser_read VALUES (2) ON CONFLICT DO NOTHING", "DELETE FROM ser_read WHERE id = 2", "40001"},
		{"DELETE FROM ser_read WHERE id = 3", "INSERT INTO ser_write VALUES (1)", ""},
		{"SELECT * FROM ser_read", "TRUNCATE ser_read", "40001"},
		{"SELECT * FROM ser_read", "SELECT 1", ""},
		{"SELECT * FROM ser_read; ALTER TABLE ser_read RENAME TO ser_own; SELECT * FROM ser_own; ALTER TABLE ser_own RENAME TO ser_read", "SELECT 1", ""},
		{"CREATE TABLE ser_other (id int PRIMARY KEY); SELECT * FROM ser_other", "SELECT 1", ""},
		{"SELECT * FROM ser_read", swap, "40001"},
	} {
		script(t, a, "BEGIN ISOLATION LEVEL SERIALIZABLE", c.read, "INSERT INTO ser_write VALUES (1)")
		script(t, b, c.concurrent)
		if _, err := a.Exec(t.Context(), "COMMIT"); sqlState(err) != c.want {
			t.Errorf("%s, concurrently with %s: %v, want %q", c.read, c.concurrent, err, c.want)
		}
	}
	script(t, a, "BEGIN ISOLATION LEVEL SERIALIZABLE", "SELECT * FROM ser_read")
	script(t, b, swap)
	scripted(t, a, "SELECT * FROM ser_read -- 40001\nROLLBACK")
	script(t, a, "BEGIN ISOLATION LEVEL SERIALIZABLE", "SELECT * FROM ser_read")
	script(t, b, "INSERT INTO ser_read VALUES (1)")
	expectAnswer(t, a, "COMMIT AND CHAIN; SHOW transaction_isolation", "COMMIT, serializable")
}

func TestSerializableForgetsRolledBackTable(t *testing.T) {
	script(t, connect(t, sharedNode(t)), "BEGIN ISOLATION LEVEL SERIALIZABLE", "SAVEPOINT s",
		"CREATE TABLE tried (k int PRIMARY KEY)", "INSERT INTO tried VALUES (1)", "INSERT INTO tried VALUES (1) ON CONFLICT DO NOTHING",
		"TABLE tried", "ROLLBACK TO s", "CREATE TABLE tried (k text)", "COMMIT", "DROP TABLE tried")
}

func TestReadCommittedAfterConflict(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE lost (id int PRIMARY KEY, v int); INSERT INTO lost VALUES (1, 0), (2, 0), (3, 0)")
	const count, failure = "SELECT count(*) FROM lost", "ERROR 40001"
	for _, c := range []struct{ own, concurrent, next, want string }{
		{"UPDATE lost SET v = 1 WHERE id = 1", "UPDATE lost SET v = 2 WHERE id = 1", count, failure},
		{"DELETE FROM lost WHERE id = 1", "UPDATE lost SET v = 3 WHERE id = 1", "INSERT INTO lost VALUES (1, 0)", failure},
		{"DELETE FROM lost WHERE id = 1", "UPDATE lost SET v = 4 WHERE id = 1", "WITH d AS (DELETE FROM lost RETURNING id) SELECT * FROM d", failure},
		{"INSERT INTO lost VALUES (4, 0)", "INSERT INTO lost VALUES (4, 1)", count, failure},
		{"INSERT INTO lost VALUES (5, 0)", "UPDATE lost SET id = 5 WHERE id = 4", count, failure},
		{"UPDATE lost SET v = 1 WHERE id = 1", "UPDATE lost SET v = 2 WHERE id = 2", count, "4"},
		{"INSERT INTO lost VALUES (6, 0); UPDATE lost SET v = 1 WHERE id = 6", "DELETE FROM lost WHERE id = 3; INSERT INTO lost VALUES (7, 0)", count, "5"},
		{"EXPLAIN ANALYZE UPDATE lost SET v = 1 WHERE id = 1", "UPDATE lost SET v = 2 WHERE id = 1", count, failure},
		{"EXPLAIN ANALYZE DELETE FROM lost WHERE id = 1", "UPDATE lost SET v = 2 WHERE id = 2", count, "3"},
		{"COPY (DELETE FROM lost WHERE id = 1 RETURNING id) TO STDOUT", "UPDATE lost SET v = 2 WHERE id = 1", count, failure},
		{"COPY (DELETE FROM lost WHERE id = 1 RETURNING id) TO STDOUT", "UPDATE lost SET v = 2 WHERE id = 2", count, "3"},
		{"SAVEPOINT s; DELETE FROM lost WHERE id = 1; ROLLBACK TO s", "UPDATE lost SET v = 5 WHERE id = 1", count, "4"},
	} {
		script(t, a, "BEGIN", c.own)
		script(t, b, c.concurrent)
		if got := answer(a, c.next); got != c.want {
			t.Errorf("%s after %s, concurrently with %s: %s, want %s", c.next, c.own, c.concurrent, got, c.want)
		}
		script(t, a, "ROLLBACK")
	}

	// A conflict check that passed earlier in the transaction must not hide a later conflict.
	script(t, a, "BEGIN", "DELETE FROM lost WHERE id = 1")
	script(t, b, "UPDATE lost SET v = 6 WHERE id = 2")
	expectAnswer(t, a, count, "3")
	script(t, b, "UPDATE lost SET v = 6 WHERE id = 1")
	expectAnswer(t, a, count, failure)
}

func TestSkippedKeyMustBeInSnapshot(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE first_wins (id int PRIMARY KEY) WITH (mode = dedup)", "INSERT INTO first_wins VALUES (1)",
		"BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT * FROM first_wins")
	script(t, b, "INSERT INTO first_wins VALUES (2)")
	expectAnswer(t, a, "INSERT INTO first_wins VALUES (1), (3); INSERT INTO first_wins VALUES (3)", "INSERT 0 1, INSERT 0 0")
	scripted(t, a, `
WITH i AS (INSERT INTO first_wins VALUES (4)) INSERT INTO first_wins VALUES (4)
SAVEPOINT s
INSERT INTO first_wins VALUES (2) -- 40001
ROLLBACK TO s
INSERT INTO first_wins VALUES (1), (2) ON CONFLICT DO NOTHING -- 40001`)
}

// A transaction that inserts a key which another session has deleted since the snapshot sees two
// rows for that key. An upsert must not update both.
func TestUpsertOfKeyDeletedAfterSnapshot(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE reinserted (id int PRIMARY KEY, v int)", "INSERT INTO reinserted VALUES (1, 0)",
		"BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT * FROM reinserted")
	script(t, b, "DELETE FROM reinserted")
	const upsert = "INSERT INTO reinserted VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET v = excluded.v"
	mustAnswer(t, a, upsert, "INSERT 0 1")
	mustAnswer(t, a, upsert, "ERROR 40001")
	script(t, a, "ROLLBACK")
}

func TestLockingSubqueries(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	const next = "SELECT id FROM queue WHERE worker IS NULL ORDER BY id LIMIT 1 FOR UPDATE"
	scripted(t, a, `
CREATE TABLE queue (id int, worker text); CREATE TABLE queue_log (id int); INSERT INTO queue VALUES (1), (2), (3), (4)
INSERT INTO queue_log `+next+` -- 0A000
INSERT INTO queue_log VALUES ((`+next+`)) -- 0A000
UPDATE queue SET id = (`+next+`) -- 0A000
DELETE FROM queue RETURNING (`+next+`) -- 0A000
DELETE FROM queue q WHERE EXISTS (SELECT FROM queue WHERE id = q.id FOR UPDATE) -- 0A000
DELETE FROM queue WHERE id IN (SELECT * FROM (`+next+`) s) -- 0A000
MERGE INTO queue_log l USING (`+next+`) s ON l.id = s.id WHEN MATCHED THEN DELETE -- 0A000
CREATE TABLE queue_copy AS `+next+` -- 0A000
PREPARE copy_next AS INSERT INTO queue_log `+next+`; EXECUTE copy_next -- 0A000
DELETE FROM queue WHERE id IN (SELECT misspelled FROM queue FOR UPDATE) -- 42703`)
	for _, locking := range []string{
		"UPDATE queue SET worker = 'a' WHERE id IN (" + next + " SKIP LOCKED)",
		"DELETE FROM queue_log USING (" + next + ") n WHERE n.id = queue_log.id",
		"WITH n AS (" + next + ") INSERT INTO queue_log SELECT id FROM n",
		"WITH u AS (UPDATE queue SET worker = 'a' WHERE id = ANY (ARRAY(" + next + ")) RETURNING id) SELECT * FROM u",
	} {
		script(t, a, "BEGIN", locking)
		scripted(t, b, `
DELETE FROM queue WHERE id = (`+next+` NOWAIT) -- 55P03
DELETE FROM queue WHERE id = (`+next+` SKIP LOCKED) -- 40001`)
		script(t, a, "ROLLBACK")
	}
	expectAnswer(t, a, "UPDATE queue SET worker = 'a' WHERE id = ("+next+") RETURNING id", "1")
	// Session a's UPDATE has autocommitted, so its row lock no longer affects session b.
	expectAnswer(t, b, "DELETE FROM queue WHERE id = 1", "DELETE 1")
	var id int
	err := b.QueryRow(t.Context(),
		"UPDATE queue SET worker = $1 WHERE id IN (SELECT id FROM queue WHERE id > $2 ORDER BY id LIMIT $3 FOR UPDATE SKIP LOCKED) RETURNING id",
		"b", 2, 1).Scan(&id)
	if id != 3 || err != nil {
		t.Errorf("claimed job %d (%v), want 3", id, err)
	}
}

func TestAdvisoryLocks(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	expectAnswer(t, a, "SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(1), pg_try_advisory_lock_shared(2), pg_try_advisory_xact_lock(3)", "t|t|t|t")
	expectAnswer(t, b,
		"SELECT pg_try_advisory_lock(1), pg_try_advisory_lock(0, 1), pg_try_advisory_lock(2), pg_try_advisory_lock_shared(2), pg_try_advisory_lock(3)",
		"f|t|f|t|t")
	expectAnswer(t, a, "SELECT pg_advisory_unlock(1), pg_advisory_unlock(2), pg_advisory_unlock(3)", "t|f|f")
	scripted(t, b, `
SET LOCAL lock_timeout = 1; SELECT pg_advisory_lock(1) -- 55P03
SET LOCAL statement_timeout = 20; SELECT pg_advisory_lock(1) -- 57014
DISCARD ALL`)
	script(t, a, "BEGIN", "SELECT pg_advisory_xact_lock(3)", "SAVEPOINT s", "SELECT pg_advisory_xact_lock(4)", "ROLLBACK TO s")
	expectAnswer(t, b, "SELECT pg_try_advisory_xact_lock(3), pg_try_advisory_xact_lock(4)", "f|t")
	script(t, a, "COMMIT")
	expectAnswer(t, b, "SELECT pg_try_advisory_xact_lock(3)", "t")
	if err := a.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	script(t, b, "SELECT pg_advisory_lock(1)")
}

func TestLocksAreListed(t *testing.T) {
	n := sharedNode(t)
	a, b, observer := connect(t, n), connect(t, n), connect(t, n)
	locksOf := func(conn *pgx.Conn) string {
		return fmt.Sprintf(`SELECT coalesce(string_agg(concat_ws(' ', locktype, relation::regclass, classid, objid, objsubid, mode, granted,
			waitstart IS NULL), '; ' ORDER BY locktype, objid, mode), 'none') FROM pg_locks WHERE pid = %d`, conn.PgConn().PID())
	}
	scripted(t, a, `
CREATE TABLE listed (id int PRIMARY KEY)
INSERT INTO listed VALUES (1), (2)
SELECT pg_advisory_lock(-4294967295), pg_advisory_lock(-4294967295)
BEGIN
SELECT pg_advisory_xact_lock_shared(7302, 2)
LOCK listed IN SHARE MODE
SELECT * FROM listed WHERE id = 1 FOR UPDATE
SELECT * FROM listed WHERE id = 2 FOR SHARE`)
	const sessionLock = "advisory 4294967295 1 1 ExclusiveLock t t"
	expectAnswer(t, observer, locksOf(a), sessionLock+"; advisory 7302 2 2 ShareLock t t; relation listed RowShareLock t t; relation listed ShareLock t t")

	scripted(t, b, "SET LOCAL lock_timeout = 1; SELECT pg_advisory_lock(7302, 2) -- 55P03")
	expectAnswer(t, observer, locksOf(b), "none")
	granted := answerLater(b, "SELECT pg_advisory_lock(7302, 2)")
	awaitAnswer(t, observer, locksOf(b), "advisory 7302 2 2 ExclusiveLock f f")
	script(t, a, "COMMIT")
	granted()
	expectAnswer(t, observer, locksOf(a), sessionLock)
	expectAnswer(t, observer, locksOf(b), "advisory 7302 2 2 ExclusiveLock t t")
	script(t, b, "SELECT pg_advisory_unlock_all()")
	expectAnswer(t, observer, locksOf(b), "none")
}

func TestRowLocks(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	scripted(t, a, `
CREATE TABLE locked (id int PRIMARY KEY, v int)
CREATE TABLE locked_child (id int REFERENCES locked)
CREATE VIEW locked_view AS SELECT * FROM locked
INSERT INTO locked VALUES (1, 0), (2, 0), (3, 0)
SELECT 1; SELECT * FROM locked_view FOR UPDATE -- 0A000
SELECT 1; SELECT * FROM (SELECT * FROM locked FOR UPDATE) s -- 0A000
BEGIN
SELECT * FROM locked WHERE id = 1 FOR UPDATE
SELECT * FROM locked WHERE id = 2 FOR SHARE`)
	scripted(t, b, `
UPDATE locked SET v = 9 WHERE id = 1 -- 40001
DELETE FROM locked WHERE id = 2 -- 40001
TRUNCATE locked, locked_child -- 40001
INSERT INTO locked_child VALUES (1) -- 40001
INSERT INTO locked_child VALUES (2)
UPDATE locked SET v = 9 WHERE id = 3
SELECT 1; SELECT * FROM locked WHERE id = 2 FOR SHARE
SELECT 1; SELECT * FROM locked WHERE id = 2 FOR UPDATE NOWAIT -- 55P03
SELECT 1; SELECT * FROM locked WHERE id = 1 FOR UPDATE SKIP LOCKED -- 40001
SET LOCAL lock_timeout = 1; SELECT * FROM locked WHERE id = 1 FOR SHARE -- 55P03`)
	script(t, a, "UPDATE locked SET v = 1 WHERE id = 1", "COMMIT")
	expectAnswer(t, b, "SELECT v FROM locked ORDER BY id FOR UPDATE NOWAIT; DELETE FROM locked WHERE id = 1", "1, 0, 9, DELETE 1")
}

func TestRowLocksInAutocommit(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	scripted(t, a, `
CREATE TABLE seats (id int PRIMARY KEY, v int)
CREATE TABLE seat_prices (id int PRIMARY KEY) WITH SYSTEM VERSIONING
INSERT INTO seats VALUES (1, 0), (2, 0)
SELECT * FROM (SELECT * FROM seats FOR UPDATE) s -- 0A000
EXPLAIN SELECT * FROM seats FOR UPDATE
EXPLAIN ANALYZE SELECT * FROM seats FOR UPDATE -- 0A000
EXPLAIN ANALYZE SELECT * FROM (SELECT * FROM seats FOR UPDATE) s -- 0A000
BEGIN
SELECT * FROM seats WHERE id = 1 FOR UPDATE
SELECT * FROM seat_prices FOR UPDATE`)
	scripted(t, b, `
SELECT * FROM seats FOR UPDATE NOWAIT -- 55P03
SELECT * FROM seats FOR UPDATE SKIP LOCKED -- 40001
SELECT * FROM seat_prices FOR UPDATE NOWAIT -- 55P03
SET lock_timeout = 1
SELECT * FROM seats FOR SHARE -- 55P03
SELECT * FROM seats WHERE id = 2 FOR UPDATE`)
	// The last query has left neither a lock nor a read set behind.
	script(t, a, "DELETE FROM seats WHERE id = 2", "COMMIT")
	script(t, b, "UPDATE seats SET v = 1", "SELECT * FROM seat_prices FOR UPDATE")
	script(t, a, "SELECT * FROM seat_prices FOR UPDATE NOWAIT")
}

func TestTransactionsOverHTTP(t *testing.T) {
	n := sharedNode(t)
	conn := connect(t, n)
	script(t, conn, "CREATE TABLE over_http (id int)")
	const lines = "application/vnd.alluvium.rows"
	request := func(sql, accept string, readOnly bool, want string) {
		t.Helper()
		body, err := json.Marshal(map[string]string{"sql": sql, "queryOptions": "dialect=postgres"})
		if err != nil {
			t.Fatal(err)
		}
		_, got := ask(t, n, "controller-addr", "POST /sql", func(r *http.Request) {
			r.SetBasicAuth("admin", testPassword)
			r.Header.Set("Accept", accept)
			if readOnly {
				r.Header.Set(api.ReadsOnlyHeader, "1")
			}
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(string(body))), int64(len(body))
		})
		if !strings.Contains(got, want) {
			t.Errorf("%s as %s: %s, want %s", sql, accept, got, want)
		}
	}
	for _, accept := range []string{"application/json", "text/csv", lines} {
		for _, sql := range []string{"BEGIN", "ROLLBACK", "SET TimeZone = 'UTC'", "INSERT INTO over_http VALUES (100); BEGIN", "SELECT pg_advisory_lock(200)"} {
			request(sql, accept, false, "not supported")
		}
		request("INSERT INTO over_http VALUES (100); SELECT 1/0", accept, false, "division by zero")
		request("INSERT INTO over_http VALUES (1); SELECT 'ok'", accept, false, "ok")
		for _, sql := range []string{"INSERT INTO over_http VALUES (100)", "EXPLAIN ANALYZE DELETE FROM over_http", "DROP TABLE over_http"} {
			request(sql, accept, true, "read-only")
		}
	}
	request("BEGIN; INSERT INTO over_http VALUES (10); COMMIT", lines, false, `"writes":true`)
	expectAnswer(t, conn, "SELECT sum(id) FROM over_http", "13")
	request("SELECT * FROM generate_series(1, 12)", "application/json", false, `"numRowsResultSet":12`)
}

// Only one block of each version carries the schema, which the other buckets need too.
func TestUncommittedSchemasInSeveralBuckets(t *testing.T) {
	conn := connect(t, sharedNode(t))
	run(t, conn, "CREATE TABLE altered_buckets (k int, KEY (k)) WITH SYSTEM VERSIONING WITH (buckets = 8)",
		"BEGIN", "ALTER TABLE altered_buckets ADD a int", "PUT INTO altered_buckets (k, a) SELECT i, 1 FROM generate_series(1, 100) i",
		"ALTER TABLE altered_buckets ADD b int", "PUT INTO altered_buckets (k, a, b) SELECT i, 1, 2 FROM generate_series(101, 200) i")
	mustAnswer(t, conn, "SELECT count(*), sum(a), sum(b) FROM altered_buckets", "200|200|200")
	run(t, conn, "ROLLBACK", "DROP TABLE altered_buckets")
}

// A refresh that began earlier must not commit its older result after that of a later one.
func TestRefreshesTakeTurns(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE turn_rows (n int)", "CREATE MATERIALIZED VIEW turns WITH (refresh = manual) AS TABLE turn_rows",
		"BEGIN", "REFRESH MATERIALIZED VIEW turns")
	script(t, b, "INSERT INTO turn_rows VALUES (1)", "SET lock_timeout = '50ms'")
	expectAnswer(t, b, "REFRESH MATERIALIZED VIEW turns", "ERROR 55P03")
	expectAnswer(t, b, "SELECT count(*) FROM turns", "0")
	script(t, a, "COMMIT")
	script(t, b, "RESET lock_timeout", "REFRESH MATERIALIZED VIEW turns")
	expectAnswer(t, b, "TABLE turns", "1")
	script(t, a, "BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE turn_rows")
	script(t, b, "DELETE FROM turn_rows", "REFRESH MATERIALIZED VIEW turns") // the result is empty
	expectAnswer(t, a, "REFRESH MATERIALIZED VIEW turns", "ERROR 40001")
	script(t, a, "ROLLBACK", "BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE turn_rows", "REFRESH MATERIALIZED VIEW turns", "COMMIT")
	script(t, a, "DROP TABLE turn_rows CASCADE")
}

func TestSetvalAfterUncommittedRename(t *testing.T) {
	n := sharedNode(t)
	conn, other := connect(t, n), connect(t, n)
	script(t, conn, "CREATE TABLE renumbered (id int GENERATED ALWAYS AS IDENTITY)", "INSERT INTO renumbered DEFAULT VALUES")
	const insert, setval = "INSERT INTO renumbered DEFAULT VALUES RETURNING id", "SELECT setval(pg_get_serial_sequence('renumbered', 'id'), 500)"
	for _, changes := range [][]string{
		{"ALTER SEQUENCE renumbered_id_seq RENAME TO renumbered_a", setval},
		{"ALTER TABLE renumbered ALTER id TYPE bigint", setval},
		{"ALTER SEQUENCE renumbered_a RENAME TO renumbered_b", setval, "ALTER SEQUENCE renumbered_b RENAME TO renumbered_c"},
	} {
		script(t, conn, append([]string{"BEGIN"}, changes...)...)
		expectAnswer(t, conn, insert, "501")
		script(t, conn, "COMMIT")
		expectAnswer(t, other, insert, "502")
	}

	// The sequence would repeat the values that the other session has taken since the setval.
	script(t, conn, "BEGIN", "ALTER SEQUENCE renumbered_c RENAME TO renumbered_d", setval)
	script(t, other, "SELECT nextval('renumbered_c') FROM generate_series(1, 1000)")
	expectAnswer(t, conn, "COMMIT", "ERROR 40001")
	script(t, conn, "DROP TABLE renumbered")
}
