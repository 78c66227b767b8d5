package verify

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// results returns the result of each query.
func (c *cluster) results(queries []string) (out []string) {
	c.t.Helper()
	for _, q := range queries {
		got, err := c.query(q)
		if err != nil {
			c.t.Fatalf("%s: %v", q, err)
		}
		out = append(out, got)
	}
	return out
}

// rewrite changes the options of table t, and checks that the queries keep their results.
func (c *cluster) rewrite(options string, queries ...string) {
	c.t.Helper()
	before := c.results(queries)
	c.run("ALTER TABLE t " + options)
	for i, got := range c.results(queries) {
		if got != before[i] {
			c.t.Errorf("after %s: %s:\n got %s\nwant %s", options, queries[i], got, before[i])
		}
	}
	c.expectIntact("t")
}

// connect opens another session.
func (c *cluster) connect() *pgconn.PgConn {
	conn := must(pgconn.Connect(c.t.Context(), fmt.Sprintf("postgres://admin:%s@%s/alluvium?sslmode=disable", password, c.node.Addr("pg-addr"))))
	c.t.Cleanup(func() { conn.Close(c.t.Context()) })
	return conn
}

func (c *cluster) expectIntact(table string) {
	c.t.Helper()
	if got, err := c.query("VERIFY " + table); err != nil || strings.Contains(got, "match") || !strings.Contains(got, "ok") {
		c.t.Errorf("VERIFY %s: %s, %v", table, got, err)
	}
}

func TestRewriteKeepsHistory(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.run(`
		CREATE TABLE t (g int, id int, v numeric(6,2), note text, day date, KEY (g, id), VALID_TIME FORWARD (day)) WITH SYSTEM VERSIONING
		PUT INTO t SELECT i % 4, i, i / 4.0, 'n' || i, '2024-01-01' FROM generate_series(1, 40) i
		UPDATE t SET v = v + 1 WHERE id % 3 = 0
		DELETE FROM t WHERE id < 9
		ROLLBACK TABLE t TO VERSION 2
		CREATE TAG 'filed' ON t
		BEGIN; PUT INTO t VALUES (1, 1, 7, 'x', '2024-02-01'); ALTER TABLE t DROP COLUMN note; PUT INTO t VALUES (2, 2, 8, '2024-02-01'); COMMIT
		ALTER TABLE t ALTER COLUMN v TYPE numeric(10,4)
		PUT INTO t VALUES (3, 3, 0.1234, '2024-02-01')
		SELECT v FROM t WHERE id = 3 ORDER BY day => 1.7500 0.1234
		SELECT v FROM t FOR TAG 'filed' WHERE id = 3 => 1.75
		ALTER TABLE t ALTER COLUMN id TYPE numeric(12,2) => 0A000
		ALTER TABLE t ALTER COLUMN v TYPE numeric => 0A000
		ALTER TABLE t SET (bucket_key = 'v') => 22023
		ALTER TABLE t SET (buckets = 2), ADD COLUMN x int => 0A000`)
	queries := []string{
		"SELECT *, _commit, _sys_from, _sys_to FROM t FOR SYSTEM_TIME ALL ORDER BY id, day, _sys_from, _valid_from",
		"SELECT * FROM t FOR TAG 'filed' ORDER BY id",
		"SELECT * FROM t FOR SYSTEM_TIME AS OF VERSION 3 ORDER BY id",
		"SELECT * FROM t WHERE g = 1 AND id IN (1, 5, 6) ORDER BY id, day",
		"SELECT g, sum(v) FROM t GROUP BY g ORDER BY g",
		"SELECT id, old_v, new_v FROM DIFF(t, VERSION 1, VERSION 3) ORDER BY id",
		"SELECT sum(v) FROM t WHERE ctid IN (SELECT ctid FROM t WHERE id = 7)",
		"VERIFY t FROM 1 TO 8",
	}
	receipts := [][]byte{c.receipt("SELECT string_agg(note, ','), sum(_seq) FROM t FOR TAG 'filed'")}
	c.rewrite("SET (buckets = 5)", queries...)
	c.run("SELECT count(DISTINCT _partition) FROM t => 5\nUPDATE t SET v = 9 WHERE id > 30\nROLLBACK TABLE t TO VERSION 8\nDELETE FROM t WHERE id = 20")
	receipts = append(receipts, c.receipt("SELECT *, _seq FROM t"))
	c.rewrite("SET (buckets = 3, bucket_key = 'g')", queries...)
	c.run(`
		PUT INTO t SELECT i % 4, i, 1, '2024-01-01' FROM generate_series(35, 50) i
		SELECT count(*), count(DISTINCT (g, _partition)) FROM t => 52 4
		BEGIN
		UPDATE t SET v = 2 WHERE id = 50
		SELECT v FROM t WHERE g = 2 AND id = 50 => 2.0000
		COMMIT
		ALTER TABLE t RENAME COLUMN g TO grp
		SELECT count(*) FROM t FOR TAG 'filed' WHERE g = 1 => 10`)
	receipts = append(receipts, c.receipt("SELECT * FROM t"))
	opt := c.stop()
	for i, r := range receipts {
		opt.Receipt = r
		if _, err := Run(t.Context(), opt); err != nil {
			t.Errorf("receipt %d: %v", i, err)
		}
	}
}

func TestRewriteWithRemovals(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	c.post("/cluster/configs", `{"alluvium.tasks": "off"}`)
	c.run("CREATE TABLE t (id int, v int" + versioned + ` WITH (buckets = 2)
		PUT INTO t SELECT i, 1, '2024-01-01' FROM generate_series(1, 10) i
		UPDATE t SET v = 2 WHERE id > 5
		PUT INTO t VALUES (11, 1, '2024-01-01')
		ERASE FROM t WHERE id = 1
		ALTER TABLE t RENAME TO source`)
	// A rewrite of the table itself would wait a minute for the erased files to be deleted.
	c.post("/v1/tables/source/clone", `{"name": "t"}`)
	c.await("SELECT sum(v) FROM t", "15")
	c.run("ALTER TABLE t RETAIN SYSTEM_TIME '1 second'")
	c.await("SELECT max(committed_at) < now() - interval '1 second' FROM system.commits", "t")
	c.run("EXPIRE t\nALTER TABLE t RETAIN SYSTEM_TIME '10 years'")
	receipt := c.receipt("SELECT * FROM t")
	c.rewrite("SET (buckets = 7)", "SELECT *, _sys_from FROM t FOR SYSTEM_TIME ALL ORDER BY id")
	c.post("/v1/tasks", `{"type": "ExpireHistoryTask", "table": "t"}`)
	c.await("SELECT sum(removed_rows) FROM system.commits", "6")
	c.expectPrefix("VERIFY t", "1 10 ok, excluding 6 removed rows 2 5 ok 3 1 ok")
	c.post("/v1/tables/t/clone", `{"name": "twin"}`)
	c.await("SELECT sum(v) FROM twin", "15")
	c.run("PUT INTO twin VALUES (12, 1, '2024-01-01')\nERASE FROM twin WHERE id % 2 = 0\nSELECT sum(v) FROM twin => 7")
	c.expectIntact("twin")
	c.rewrite("RESET (buckets)", "SELECT * FROM t ORDER BY id")
	opt := c.stop()
	if r, err := Run(t.Context(), opt); err != nil || !slices.Equal(r.Tables, []TableReport{{"source", 15, 1, 0}, {"t", 10, 6, 0}, {"twin", 5, 12, 0}}) {
		t.Fatalf("got %+v, %v", r, err)
	}
	opt.Receipt = receipt
	if _, err := Run(t.Context(), opt); err != nil {
		t.Error(err)
	}
}

// TestRewriteRejectsTamperedRows forges a row before the first rewrite of one table, and after that of another.
func TestRewriteRejectsTamperedRows(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	for _, name := range []string{"t", "u"} {
		c.run("CREATE TABLE " + name + " (id int, v int" + versioned + "\nPUT INTO " + name + " SELECT i, 1, '2024-01-01' FROM generate_series(1, 10) i")
	}
	c.seal("t")
	c.run("ALTER TABLE u SET (buckets = 2)")
	opt := c.stop()
	f := newForger(t, opt, c.deep)
	for _, seg := range f.sealedSegments() {
		f.rewriteSegment(seg, func(rows *column.Batch, row int) []*column.Batch {
			rows.Cols[1].Int32s[row]++
			return []*column.Batch{rows}
		})
	}
	f.write(0)
	opt.Tables = []string{"u"}
	if _, err := Run(t.Context(), opt); !namesCommit(err, 2) {
		t.Errorf("got %v", err)
	}
	c, _ = c.restore(t, c.deep)
	for _, name := range []string{"t", "u"} {
		c.await("SELECT sum(v) > 10 FROM "+name, "t")
		if _, err := c.query("ALTER TABLE " + name + " SET (buckets = 3)"); err == nil || !strings.Contains(err.Error(), "verification failed") {
			t.Errorf("rewrite of %s: got %v", name, err)
		}
	}
	c.expectPrefix("VERIFY u", "2 10 rows do not match")
}

func TestAddVersioning(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.run(`
		CREATE TABLE t (id int PRIMARY KEY, v int) WITH (buckets = 2)
		INSERT INTO t SELECT i, i FROM generate_series(1, 10) i
		DELETE FROM t WHERE id > 8
		ALTER TABLE t ADD COLUMN c text NOT NULL DEFAULT 'EUR'
		CREATE TABLE child (id int REFERENCES t)
		ALTER TABLE child ADD SYSTEM VERSIONING => 0A000
		ALTER TABLE t ADD SYSTEM VERSIONING => 2BP01
		DROP TABLE child
		ALTER TABLE t ADD SYSTEM VERSIONING
		UPDATE t SET v = 0
		INSERT INTO t VALUES (1, 1) => 23505
		SELECT sum(v), count(c) FROM t FOR SYSTEM_TIME AS OF VERSION 1 => 36 8
		SELECT count(*) FROM t FOR SYSTEM_TIME AS OF '2020-01-01' => 0
		VERIFY t => 1 8 ok 2 8 ok
		CREATE TABLE p (id int PRIMARY KEY, since date, until date)
		INSERT INTO p VALUES (1, '2024-01-01', NULL), (2, '2024-02-01', '2024-01-01')
		ALTER TABLE p ADD PERIOD FOR listed (since, until) => TM002
		DELETE FROM p WHERE id = 2
		ALTER TABLE p ADD PERIOD FOR listed (since, until)
		ALTER TABLE p ADD SYSTEM VERSIONING => 00000
		DELETE FROM p FOR PORTION OF listed FROM '2024-03-01' TO '2024-04-01'
		SELECT until FROM p ORDER BY since => 2024-03-01 infinity
		CREATE TABLE e (id int PRIMARY KEY, since date, until date)
		ALTER TABLE e ADD SYSTEM VERSIONING
		ALTER TABLE e ADD PERIOD FOR listed (since, until)
		INSERT INTO e VALUES (1, '2024-01-01', '2024-02-01'), (1, '2024-02-01', NULL)
		SELECT count(*) FROM e => 2
		ALTER TABLE t ADD COLUMN since date, ADD COLUMN until date
		ALTER TABLE t ADD PERIOD FOR listed (since, until) => 0A000`)
	receipt := c.receipt("SELECT * FROM t JOIN p USING (id)")
	c.rewrite("SET (buckets = 3)", "SELECT *, _commit FROM t FOR SYSTEM_TIME ALL ORDER BY id, v")
	opt := c.stop()
	for _, opt.Receipt = range [][]byte{nil, receipt} {
		if _, err := Run(t.Context(), opt); err != nil {
			t.Error(err)
		}
	}
}

func TestImportedHistory(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	const rowTimes = "s timestamptz GENERATED ALWAYS AS ROW START, e timestamptz GENERATED ALWAYS AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)"
	c.run(`
		CREATE TABLE other (id int PRIMARY KEY) WITH SYSTEM VERSIONING
		INSERT INTO other VALUES (1)
		CREATE TABLE t (id int PRIMARY KEY, v int, ` + rowTimes + `) WITH SYSTEM VERSIONING WITH (buckets = 4)
		BEGIN; PUT INTO t VALUES (1, 1), (2, 2); COMMIT IMPORTED AT '2019-01-01'
		BEGIN; UPDATE t SET v = 10 WHERE id = 1; COMMIT IMPORTED AT '2020-01-01' MESSAGE 'restated'
		BEGIN; DELETE FROM t; COMMIT IMPORTED AT '2020-01-01' => 55000
		BEGIN; DELETE FROM t; COMMIT IMPORTED AT '2999-01-01' => 55000
		BEGIN; DELETE FROM t WHERE id = 2; COMMIT IMPORTED AT '2021-01-01'
		UPDATE t SET v = 100
		BEGIN; DELETE FROM t; COMMIT IMPORTED AT '2022-01-01' => 55000
		SELECT commit, imported_at::date FROM system.commits WHERE imported_at < committed_at => 2 2019-01-01 3 2020-01-01 4 2021-01-01
		SELECT count(*) FROM t FOR SYSTEM_TIME AS OF '2018-06-01' => 0
		SELECT sum(v) FROM t FOR SYSTEM_TIME AS OF '2019-06-01' => 3
		SELECT sum(v) FROM t FOR SYSTEM_TIME AS OF '2020-01-01' => 12
		SELECT sum(v) FROM t FOR SYSTEM_TIME AS OF '2022-01-01' => 10
		SELECT sum(v) FROM t FOR SYSTEM_TIME FROM '2019-06-01' TO '2020-06-01' => 13
		SELECT count(*) FROM other FOR SYSTEM_TIME AS OF '2022-01-01' => 0
		SELECT s::date, e::date, _asserted_at = s FROM t FOR SYSTEM_TIME ALL WHERE id = 2 => 2019-01-01 2021-01-01 t
		SELECT old_v, new_v FROM DIFF(t, TIMESTAMP '2019-06-01', TIMESTAMP '2020-06-01') => 1 10
		ROLLBACK TABLE t TO '2019-06-01'
		SELECT sum(v) FROM t => 3
		CREATE TAG 'old' ON t AT '2020-06-01'
		SELECT sum(v) FROM t FOR TAG 'old' => 12
		CREATE VIEW joined AS SELECT v FROM t JOIN other USING (id)
		CREATE TAG 'mixed' ON t AT '2020-06-01' => 55000`)
	receipt := c.receipt("SELECT *, _sys_from FROM t FOR SYSTEM_TIME AS OF '2020-06-01'")
	c.rewrite("SET (buckets = 2)", "SELECT *, _sys_from, _sys_to FROM t FOR SYSTEM_TIME ALL ORDER BY v, _sys_from")
	opt := c.stop()
	newForger(t, opt, c.deep).write(4) // archives the imports
	var evidence bytes.Buffer
	opt.Receipt, opt.Export = receipt, &evidence
	if r, err := Run(t.Context(), opt); err != nil || !strings.Contains(strings.Join(r.Warnings, " "), "the importer's claim") {
		t.Fatalf("got %+v, %v", r, err)
	}
	if out, err := runPython(t, "", "", c.publicKey, evidence.Bytes(), receipt); err != nil {
		t.Errorf("verify.py: %v: %s", err, out)
	}
}

// TestRewriteOfCapturedChanges rewrites an upsert table while a feeder commits to it and queries read it.
func TestRewriteOfCapturedChanges(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	broker, out := startKafka(t, "t")
	send := func(format string, args ...any) {
		check(out.ProduceSync(t.Context(), kgo.StringRecord(`{"source": {"ts_ms": 1}, "op": `+fmt.Sprintf(format, args...)+`}`)).FirstErr())
	}
	const put, keys = `"u", "after": {"id": %d, "v": %d}`, 20
	for id := range 2 * keys {
		if send(put, 2*keys-1-id, 0); id == keys-1 {
			send(`"t"`)
		}
	}
	c := startCluster(t)
	c.run("CREATE TABLE t (id int PRIMARY KEY, v int, gone bool) WITH (mode = upsert, deleted_by = gone, buckets = 3, stream = kafka, stream.topic = 't', " +
		"stream.start = 'smallest', stream.decoder = debezium, stream.commit_time = '20 ms', stream.brokers = '" + broker + "')")
	c.await("SELECT count(*), max(id) FROM t", "20 19")
	c.run("ALTER TABLE t ALTER COLUMN id TYPE bigint, ALTER COLUMN v TYPE numeric(12,2)")
	admin := c.connect()
	done := make(chan error, 1)
	go func() { done <- admin.Exec(t.Context(), "ALTER TABLE t SET (buckets = 2)").Close() }()
	sent := 0
	for ; len(done) == 0 && !t.Failed(); sent++ {
		send(put, sent%(keys/2), sent/(keys/2)+1) // adds 1 to the sum
		c.run("SELECT count(*), max(id) FROM t => 20 19")
	}
	check(<-done)
	send(`"d", "before": {"id": 19}`)
	c.await("SELECT count(*), sum(v), count(DISTINCT _partition) FROM t", fmt.Sprintf("19 %d.00 2", sent))
}

func TestRewriteKeepsWriteConflicts(t *testing.T) {
	t.Parallel()
	broker, _ := startKafka(t, "t")
	c := startCluster(t)
	c.run("CREATE TABLE t (id int PRIMARY KEY, v int) WITH (mode = upsert, stream = kafka, stream.topic = 't', " +
		"stream.writable = true, stream.brokers = '" + broker + `')
		INSERT INTO t VALUES (1, 0), (2, 0)
		BEGIN ISOLATION LEVEL REPEATABLE READ
		SELECT sum(v) FROM t => 0`)
	other := c.connect()
	check(other.Exec(t.Context(), "UPDATE t SET v = v + 10 WHERE id = 1").Close())
	check(other.Exec(t.Context(), "ALTER TABLE t SET (buckets = 2)").Close())
	c.run(`
		UPDATE t SET v = v + 1; COMMIT => 40001
		UPDATE t SET v = v + 1`)
	c.await("SELECT sum(v) FROM t", "12") // has a notice while the stream's consumer is not current
}
