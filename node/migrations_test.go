package node

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kfake"
)

// answerBlocked starts sql, and returns once it waits for a lock. observer is another session. The
// returned function waits for the answer.
func answerBlocked(t *testing.T, conn, observer *pgx.Conn, sql string) func() string {
	t.Helper()
	waits := fmt.Sprintf("SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = %d", conn.PgConn().PID())
	result := answerLater(conn, sql)
	awaitAnswer(t, observer, waits, "1")
	return result
}

// Once a transaction uses the rows of a table that it has altered, the table's writers wait for it.
func TestMigrationBlocksWriters(t *testing.T) {
	n := sharedNode(t)
	const (
		plain      = "CREATE TABLE t (id int, old int); INSERT INTO t VALUES (1, 10)"
		keyed      = "CREATE TABLE t (id int CONSTRAINT k UNIQUE, old int); INSERT INTO t VALUES (1, 10)"
		moveColumn = "ALTER TABLE t ADD c bigint; UPDATE t SET c = old; ALTER TABLE t DROP old"
		copyTable  = "ALTER TABLE t RENAME TO o; CREATE TABLE t AS SELECT * FROM o"
		insert     = "INSERT INTO t VALUES (2, 20)"
	)
	for i, c := range []struct{ name, setup, migration, write, answer, rows string }{
		{"move column", plain, moveColumn, insert, "INSERT 0 1", "1|10, 2|20"},
		{"copy and insert", plain, copyTable + "; DROP TABLE o", insert, "INSERT 0 1", "1|10, 2|20"},
		{"copy and update", plain, copyTable + "; DROP TABLE o", "UPDATE t SET old = 11", "UPDATE 1", "1|11"},
		{"copy and delete", plain, copyTable + "; DROP TABLE o", "DELETE FROM t", "DELETE 1", "SELECT 0"},
		{"copy and keep", plain, copyTable, insert, "INSERT 0 1", "1|10, 2|20"},
		{
			"cascade", plain + "; CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p VALUES (1), (2)",
			"ALTER TABLE t ADD FOREIGN KEY (id) REFERENCES p ON DELETE CASCADE NOT VALID; DELETE FROM p WHERE id = 2",
			insert, "ERROR 23503", "1|10",
		},
		{
			"widen key", "CREATE TABLE t (id int PRIMARY KEY, old int); INSERT INTO t VALUES (1, 10)",
			"ALTER TABLE t ALTER id TYPE numeric; " + insert, insert, "ERROR 23505", "1|10, 2|20",
		},
		{"rename constraint", keyed, "ALTER TABLE t RENAME CONSTRAINT k TO l; " + insert, insert, "ERROR 23505", "1|10, 2|20"},
		{"rename index", keyed, "ALTER INDEX k RENAME TO l; " + insert, insert, "ERROR 23505", "1|10, 2|20"},
		{
			"adopt index", plain + "; CREATE UNIQUE INDEX k ON t (id)",
			"ALTER TABLE t ADD CONSTRAINT l UNIQUE USING INDEX k; " + insert, insert, "ERROR 23505", "1|10, 2|20",
		},
		{
			"validate", plain, "ALTER TABLE t ADD CONSTRAINT small CHECK (old < 20) NOT VALID; ALTER TABLE t VALIDATE CONSTRAINT small",
			insert, "ERROR 23514", "1|10",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			a, b := connect(t, n), connect(t, n)
			path := fmt.Sprint("SET search_path = migration", i)
			script(t, b, fmt.Sprint("CREATE SCHEMA migration", i), path)
			script(t, b, strings.Split(c.setup, "; ")...)
			script(t, a, path, "BEGIN", c.migration)
			write := answerBlocked(t, b, connect(t, n), c.write)
			script(t, a, "COMMIT")
			if got := write(); got != c.answer {
				t.Errorf("%s: got %s, want %s", c.write, got, c.answer)
			}
			expectAnswer(t, a, "SELECT * FROM t ORDER BY id", c.rows)
		})
	}
}

// A migration catches up with the rows that are written between its ALTER TABLE and its next statement.
func TestMigrationOfBusyTable(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE migrated (id int, v int)")
	var stop atomic.Bool
	written, progress := 0, make(chan struct{})
	go func() {
		defer close(progress)
		for ; !stop.Load(); written++ {
			if got := answer(b, fmt.Sprintf("INSERT INTO migrated VALUES (%d, 1)", written)); got != "INSERT 0 1" {
				t.Errorf("INSERT: %s", got)
				return
			}
			select {
			case progress <- struct{}{}:
			default:
			}
		}
	}()
	for _, steps := range [][2]string{
		{"ALTER TABLE migrated ADD c bigint", "UPDATE migrated SET c = v; ALTER TABLE migrated DROP v"},
		{"ALTER TABLE migrated RENAME TO migrated_old", "CREATE TABLE migrated AS SELECT * FROM migrated_old; DROP TABLE migrated_old"},
		{"ALTER TABLE migrated ADD CONSTRAINT one CHECK (c = 1) NOT VALID", "ALTER TABLE migrated VALIDATE CONSTRAINT one"},
	} {
		script(t, a, "BEGIN", steps[0])
		<-progress
		<-progress
		script(t, a, steps[1], "COMMIT")
		<-progress // an INSERT that has met this migration's lock would also wait for the next migration
	}
	stop.Store(true)
	for range progress {
	}
	expectAnswer(t, a, "SELECT count(*), sum(c) FROM migrated", fmt.Sprintf("%d|%[1]d", written))
}

// Writers do not wait for changes that leave the name and the schema alone, or that were rolled back.
func TestMigrationLocksOnlyIfNeeded(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, b, "CREATE TABLE unguarded (id int)", "CREATE MATERIALIZED VIEW unguarded_copy AS SELECT id FROM unguarded", "SET lock_timeout = 1")
	const read = "; SELECT count(*) FROM unguarded"
	for _, migration := range []string{
		"ALTER TABLE unguarded ADD a int; ALTER TABLE unguarded ADD b int; SELECT 1",
		"COMMENT ON TABLE unguarded IS 'text'; GRANT SELECT ON unguarded TO PUBLIC; CREATE INDEX ON unguarded USING inverted (id)" + read,
		"SAVEPOINT s; ALTER TABLE unguarded ADD c int" + read + "; ROLLBACK TO s" + read,
		"ALTER TABLE unguarded ADD c int; SAVEPOINT s" + read + "; ROLLBACK TO s",
		"ALTER MATERIALIZED VIEW unguarded_copy RENAME TO unguarded_view; REFRESH MATERIALIZED VIEW unguarded_view; SELECT * FROM unguarded_view",
	} {
		script(t, a, "BEGIN", migration)
		expectAnswer(t, b, "INSERT INTO unguarded VALUES (1)", "INSERT 0 1")
		expectAnswer(t, a, "COMMIT", "COMMIT")
	}
	script(t, a, "BEGIN", "ALTER TABLE unguarded ADD d int; SAVEPOINT s"+read+"; ROLLBACK TO s"+read)
	expectAnswer(t, b, "INSERT INTO unguarded VALUES (1)", "ERROR 55P03")
	script(t, a, "REFRESH MATERIALIZED VIEW unguarded_view", "COMMIT")
}

// A transaction with a snapshot cannot catch up with writers, and no migration covers an open file load.
func TestMigrationFailsIfItMissesChanges(t *testing.T) {
	c := sharedCluster(t)
	a, b := c.connect(), c.connect()
	script(t, a, "CREATE TABLE missed (id int)", "INSERT INTO missed VALUES (1)")
	const copyTable = "CREATE TABLE missed AS SELECT * FROM missed_old; DROP TABLE missed_old"
	for _, write := range []string{"INSERT INTO missed VALUES (2)", "DELETE FROM missed WHERE id = 1"} {
		script(t, a, "BEGIN ISOLATION LEVEL REPEATABLE READ", "ALTER TABLE missed RENAME TO missed_old")
		script(t, b, write)
		script(t, a, copyTable)
		expectAnswer(t, a, "COMMIT", "ERROR 40001")
	}
	script(t, a, "BEGIN ISOLATION LEVEL REPEATABLE READ", "ALTER TABLE missed RENAME TO missed_old")
	uploadCSV(t, c.Addr("controller-addr"), "missed_OFFLINE", "id\n3\n")
	script(t, a, copyTable)
	expectAnswer(t, a, "COMMIT", "ERROR 40001")
	awaitAnswer(t, a, "SELECT sum(id) FROM missed", "5")

	var load struct{ ID uint64 }
	c.do("POST", "/v1/tables/missed/loads", []byte(`{"key":"open","mode":"append"}`), &load)
	script(t, a, "BEGIN", "ALTER TABLE missed ADD c int; UPDATE missed SET c = id; ALTER TABLE missed DROP id", "COMMIT")
	if status, body := c.try("POST", fmt.Sprintf("/v1/tables/missed/loads/%d/commit?segments=0", load.ID), nil); status != http.StatusConflict {
		t.Errorf("the commit of a load that began before the migration returned %d %s, want a conflict", status, body)
	}
}

// A stream cannot wait for a lock. If its table also accepts SQL writes, the migration fails instead of missing one.
func TestMigrationOfStreamTable(t *testing.T) {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "idle"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	with := fmt.Sprintf("stream = kafka, stream.topic = idle, stream.brokers = '%s'", kafka.ListenAddrs()[0])
	script(t, a, "CREATE TABLE migrated_stream (id int) WITH ("+with+")",
		"CREATE TABLE migrated_upsert (id int PRIMARY KEY, at int) WITH ("+with+", stream.writable = true, mode = upsert, compare_by = at)")
	defer script(t, a, "DROP TABLE migrated_stream, migrated_upsert")
	awaitAnswer(t, a, "SELECT count(*) FROM migrated_stream, migrated_upsert", "0")
	script(t, a, "BEGIN", "ALTER TABLE migrated_stream ADD c int; ALTER TABLE migrated_upsert ADD c int",
		"SELECT count(*) FROM migrated_stream, migrated_upsert", "COMMIT")

	script(t, a, "BEGIN", "ALTER TABLE migrated_upsert ADD d int", "SELECT count(*) FROM migrated_upsert")
	script(t, b, "SET lock_timeout = 1", "INSERT INTO migrated_upsert VALUES (1, 1)")
	expectAnswer(t, a, "COMMIT", "ERROR 40001")
}

// Key hashes depend on the name and the types of a key, so rows must not commit with outdated ones.
// The hashes of references depend on neither.
func TestKeyChangesBesideOpenTransaction(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE rekeyed (id int CONSTRAINT rekeyed_a UNIQUE)", "INSERT INTO rekeyed VALUES (-1), (-2), (-3)",
		"CREATE TABLE rekeyed_child (id int REFERENCES rekeyed (id))")
	for i, change := range []string{
		"ALTER TABLE rekeyed RENAME CONSTRAINT rekeyed_a TO rekeyed_b",
		"ALTER INDEX rekeyed_b RENAME TO rekeyed_c",
		"ALTER TABLE rekeyed ALTER id TYPE numeric",
	} {
		insert := fmt.Sprintf("INSERT INTO rekeyed VALUES (%d)", i)
		child := connect(t, n)
		script(t, b, "BEGIN", insert)
		script(t, child, "BEGIN", fmt.Sprintf("INSERT INTO rekeyed_child VALUES (%d)", -1-i))
		script(t, a, change, insert, fmt.Sprintf("DELETE FROM rekeyed WHERE id = %d", -1-i))
		expectAnswer(t, b, "COMMIT", "ERROR 40001")
		expectAnswer(t, child, "COMMIT", "ERROR 40001")
	}
}

// VALIDATE CONSTRAINT covers the rows that were committed between the snapshot and the constraint.
func TestValidateReadsLatestRows(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, b, "CREATE TABLE validated_late (x int)")
	script(t, a, "BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT * FROM validated_late")
	script(t, b, "INSERT INTO validated_late VALUES (-1)", "ALTER TABLE validated_late ADD CONSTRAINT pos CHECK (x > 0) NOT VALID")
	expectAnswer(t, a, "ALTER TABLE validated_late VALIDATE CONSTRAINT pos", "ERROR 23514")
}

// Two sessions give the same ID to their new columns. One must not read the other's values.
func TestUncommittedColumnIsOvertaken(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE overtaken (id int)", "BEGIN", "ALTER TABLE overtaken ADD x int")
	script(t, b, "ALTER TABLE overtaken ADD secret int", "INSERT INTO overtaken VALUES (3, 333)")
	expectAnswer(t, a, "SELECT * FROM overtaken", "ERROR 40001")
}

// A migration does not wait for uncommitted writes, which must not end up in the table that it replaces.
func TestWriteToReplacedTable(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	script(t, a, "CREATE TABLE replaced_by_copy (id int)", "INSERT INTO replaced_by_copy VALUES (1)")
	for i, write := range []string{"INSERT INTO replaced_by_copy VALUES (2)", "DELETE FROM replaced_by_copy"} {
		script(t, b, "BEGIN", write)
		script(t, a, fmt.Sprintf("ALTER TABLE replaced_by_copy RENAME TO original%d; CREATE TABLE replaced_by_copy AS SELECT * FROM original%[1]d", i))
		expectAnswer(t, b, "COMMIT", "ERROR 40001")
	}
}
