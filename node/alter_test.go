package node

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// An ALTER TABLE that converts or validates all rows must not commit if it has missed a
// concurrently written row.
func TestAlterConflictsWithConcurrentWrites(t *testing.T) {
	n := sharedNode(t)
	ddl, writer := connect(t, n), connect(t, n)
	mustAnswer(t, ddl, "CREATE TABLE altered (id int, s text)", "CREATE TABLE")
	const insert = "INSERT INTO altered VALUES (1, '1')"
	for _, change := range []string{
		"ALTER TABLE altered ALTER s TYPE int USING s::int",
		"ALTER TABLE altered ADD c float8 NOT NULL DEFAULT random()",
		"ALTER TABLE altered ADD CHECK (id > 0)",
	} {
		mustAnswer(t, ddl, "BEGIN; "+change, "BEGIN\nALTER TABLE")
		mustAnswer(t, writer, insert, "INSERT 0 1")
		mustAnswer(t, ddl, "COMMIT", "ERROR 40001")

		// The row is committed before the statement starts, but is not in its snapshot.
		mustAnswer(t, ddl, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) > 0 FROM altered", "BEGIN\nt")
		mustAnswer(t, writer, insert, "INSERT 0 1")
		mustAnswer(t, ddl, change, "ALTER TABLE")
		mustAnswer(t, ddl, "COMMIT", "ERROR 40001")
	}

	// The row is written before the change and committed after it.
	mustAnswer(t, writer, "BEGIN; "+insert, "BEGIN\nINSERT 0 1")
	mustAnswer(t, ddl, "ALTER TABLE altered ALTER s TYPE int USING s::int", "ALTER TABLE")
	mustAnswer(t, writer, "COMMIT", "ERROR 40001")
	mustAnswer(t, ddl, "SELECT count(*), sum(s) FROM altered", "6|6")
}

func TestAlterCatchesUpWithWriters(t *testing.T) {
	n := sharedNode(t)
	ddl, writer := connect(t, n), connect(t, n)
	run(t, ddl, "CREATE TABLE busy (id int, s text)", "INSERT INTO busy SELECT -i, '1' FROM generate_series(1, 20000) i")
	var stop atomic.Bool
	written, progress := 0, make(chan struct{})
	go func() {
		defer close(progress)
		for ; !stop.Load(); written++ {
			if _, err := writer.PgConn().Exec(t.Context(), fmt.Sprintf("INSERT INTO busy (id, s) VALUES (%d, '1')", written)).ReadAll(); err != nil {
				t.Error(err)
				return
			}
			select {
			case progress <- struct{}{}:
			default:
			}
		}
	}()
	for _, change := range []string{
		"ALTER TABLE busy ADD c int NOT NULL DEFAULT 1",
		"ALTER TABLE busy ALTER s TYPE int USING s::int, ALTER s SET NOT NULL",
		"ALTER TABLE busy ADD r float8 NOT NULL DEFAULT random()",
		"ALTER TABLE busy ADD CHECK (s = 1)",
		"ALTER TABLE busy ADD CONSTRAINT later CHECK (c = 1) NOT VALID",
		"ALTER TABLE busy VALIDATE CONSTRAINT later",
		"CREATE UNIQUE INDEX ON busy (id, s)",
		"ALTER TABLE busy ADD PRIMARY KEY (id)",
	} {
		<-progress
		if got := answer(ddl, change); strings.HasPrefix(got, "ERROR") {
			t.Errorf("%s: %s", change, got)
		}
	}
	stop.Store(true)
	for range progress {
	}
	mustAnswer(t, ddl, "SELECT count(*), sum(s), sum(c), count(r) FROM busy", fmt.Sprintf("%d|%[1]d|%[1]d|%[1]d", 20000+written))
}

// A parallel restore creates the indexes of a table in several sessions at once.
func TestConcurrentCreateIndex(t *testing.T) {
	n := sharedNode(t)
	conn := connect(t, n)
	run(t, conn, "CREATE TABLE crowded (a int, b int, c int, d int, e int, f int, g int, h int)")
	var sessions []func()
	for _, column := range "abcdefgh" {
		own := connect(t, n)
		sessions = append(sessions, func() {
			expectAnswer(t, own, fmt.Sprintf("CREATE INDEX ON crowded USING inverted (%c)", column), "CREATE INDEX")
		})
	}
	var wg sync.WaitGroup
	for _, session := range sessions {
		wg.Go(session)
	}
	wg.Wait()
	mustAnswer(t, conn, "SELECT count(*) FROM pg_indexes WHERE tablename = 'crowded'", "8")
}

// An INSERT that takes longer than the interval between two schema changes still succeeds.
func TestInsertOutlastsSchemaChanges(t *testing.T) {
	n := sharedNode(t)
	ddl, writer := connect(t, n), connect(t, n)
	run(t, ddl, "CREATE TABLE restless (id int, c int)")
	var stop atomic.Bool
	done := make(chan struct{})
	go func() {
		defer close(done)
		for !stop.Load() {
			if got := answer(ddl, "ALTER TABLE restless DROP c, ADD c int"); got != "ALTER TABLE" {
				t.Errorf("ALTER TABLE: %s", got)
				return
			}
		}
	}()
	expectAnswer(t, writer, "INSERT INTO restless (id) SELECT 1 FROM pg_sleep(0.2)", "INSERT 0 1")
	stop.Store(true)
	<-done
	mustAnswer(t, ddl, "SELECT count(*) FROM restless", "1")
}

func TestAddColumnBesideOpenTransaction(t *testing.T) {
	n := sharedNode(t)
	ddl, writer := connect(t, n), connect(t, n)
	mustAnswer(t, ddl, "CREATE TABLE extended (id int PRIMARY KEY)", "CREATE TABLE")
	mustAnswer(t, writer, "BEGIN; INSERT INTO extended VALUES (1)", "BEGIN\nINSERT 0 1")
	run(t, ddl, "ALTER TABLE extended ADD note text", "ALTER TABLE extended ADD n int NOT NULL DEFAULT 7")
	mustAnswer(t, writer, "INSERT INTO extended VALUES (2, 'b', 8); SELECT * FROM extended ORDER BY id", "INSERT 0 1\n1|NULL|7\n2|b|8")
	mustAnswer(t, writer, "COMMIT; SELECT * FROM extended ORDER BY id", "COMMIT\n1|NULL|7\n2|b|8")

	// The open transaction's row has no valid value for these columns.
	for i, change := range []string{"ADD r float8 DEFAULT random()", "DROP note, ADD note text", "ADD m int DEFAULT 1 CHECK (id < 3)"} {
		mustAnswer(t, writer, "BEGIN; INSERT INTO extended VALUES (3)", "BEGIN\nINSERT 0 1")
		run(t, ddl, "ALTER TABLE extended "+change, fmt.Sprintf("ALTER TABLE extended ADD later%d int", i))
		mustAnswer(t, writer, "COMMIT", "ERROR 40001")
	}
}

// An UPDATE that was planned before ADD COLUMN keeps the values that the new column has received since.
func TestUpdateOverlapsAddColumn(t *testing.T) {
	n := sharedNode(t)
	a, b := connect(t, n), connect(t, n)
	scripted(t, b, `
CREATE TABLE overlapped (id int, n int)
INSERT INTO overlapped VALUES (1, 0)
SELECT pg_advisory_lock(7301)`)
	updated := answerLater(a, "UPDATE overlapped SET n = n + 1 WHERE id = (SELECT 1 FROM pg_advisory_xact_lock(7301))")
	awaitAnswer(t, b, "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'UPDATE overlapped %'", "1")
	scripted(t, b, `
ALTER TABLE overlapped ADD c int DEFAULT 0
UPDATE overlapped SET c = 5
SELECT pg_advisory_unlock(7301)`)
	if got := updated(); got != "UPDATE 1" {
		t.Errorf("the UPDATE answered %q", got)
	}
	mustAnswer(t, b, "SELECT n + c FROM overlapped", "6")
}

func TestAlterConflictsWithFileLoads(t *testing.T) {
	c := sharedCluster(t)
	conn := c.connect()
	mustAnswer(t, conn, "CREATE TABLE altered_loaded (id int, s text)", "CREATE TABLE")
	const rewrite = "ALTER TABLE altered_loaded ALTER s TYPE int USING s::int"
	for i, change := range []string{rewrite, "ALTER TABLE altered_loaded ADD c serial", "ALTER TABLE altered_loaded ADD CHECK (id < 0)"} {
		mustAnswer(t, conn, "TRUNCATE altered_loaded", "TRUNCATE TABLE")
		mustAnswer(t, conn, "BEGIN; "+change, "BEGIN\nALTER TABLE")
		uploadCSV(t, c.Addr("controller-addr"), "altered_loaded_OFFLINE", fmt.Sprintf("id,s\n%d,5\n", i))
		mustAnswer(t, conn, "COMMIT", "ERROR 40001")
		awaitAnswer(t, conn, "SELECT s FROM altered_loaded", "5")
	}

	var load struct{ ID uint64 }
	c.do("POST", "/v1/tables/altered_loaded/loads", []byte(`{"key":"open","mode":"append"}`), &load)
	mustAnswer(t, conn, rewrite, "ALTER TABLE")
	if status, body := c.try("POST", fmt.Sprintf("/v1/tables/altered_loaded/loads/%d/commit?segments=0", load.ID), nil); status != http.StatusConflict {
		t.Errorf("the commit of a load that began before the rewrite returned %d %s, want a conflict", status, body)
	}
}

func TestDropColumnWithPartialUpsertStrategy(t *testing.T) {
	conn := connect(t, sharedNode(t))
	mustAnswer(t, conn, `CREATE TABLE strategies (id int PRIMARY KEY, a int, b int)
		WITH (mode = partial_upsert, config = '{"upsertConfig":{"partialUpsertStrategies":{"a":"MAX","b":"MAX"}}}')`, "CREATE TABLE")
	// Dropping the column would remove its merge strategy, but the upsert config is immutable.
	mustAnswer(t, conn, "ALTER TABLE strategies DROP a", "ERROR 0A000")
}

func TestRewriteOfTimeColumnIsUnsupported(t *testing.T) {
	conn := connect(t, sharedNode(t))
	mustAnswer(t, conn, "CREATE TABLE retyped_time (at timestamp) WITH (time_column = at)", "CREATE TABLE")
	mustAnswer(t, conn, "ALTER TABLE retyped_time ALTER at TYPE date", "ERROR 0A000")
}

func TestWriteToDisabledTableIsNotRetryable(t *testing.T) {
	n := sharedNode(t)
	conn := connect(t, n)
	mustAnswer(t, conn, "CREATE TABLE switched_off (a int)", "CREATE TABLE")
	mustAnswer(t, conn, "INSERT INTO switched_off VALUES (1)", "INSERT 0 1")
	requestAsAdmin(t, n, http.MethodPut, "/tables/switched_off/state?state=disable&type=offline")
	awaitAnswer(t, conn, "SELECT a FROM switched_off", "ERROR 55000")
	mustAnswer(t, conn, "INSERT INTO switched_off VALUES (2)", "ERROR 55000")
	mustAnswer(t, conn, "DROP TABLE switched_off", "DROP TABLE")
}

func TestUnknownStreamOptions(t *testing.T) {
	conn := connect(t, sharedNode(t))
	const kafka = "stream = kafka, stream.topic = 't', stream.brokers = '127.0.0.1:1', "
	for _, options := range []string{
		kafka + "stream.sasl_pasword = 'x'",
		kafka + `"alluvium.on.gaps" = 'resume'`,
		kafka + `"realtime.segment.flush.rows" = 5`,
		kafka + `"stream.kafka.decoder.prop.headers" = 'a'`,
		"stream = kinesis, stream.topic = 't', stream.brokers = 'b'",
		"stream = s3, stream.path = 's3://b/p/', stream.access_key_id = 'x'",
	} {
		_, err := conn.Exec(t.Context(), "CREATE TABLE misspelled (a int) WITH ("+options+")")
		if sqlState(err) != "22023" || !strings.Contains(err.Error(), "unrecognized parameter") {
			t.Errorf("%s: got %v, want an unrecognized parameter", options, err)
		}
	}
	// This SQL option must be mapped to Pinot's topic.consumption.rate.limit, which has no
	// "stream." prefix. The error about the invalid value proves that the option was recognized.
	_, err := conn.Exec(t.Context(), "CREATE TABLE limited (a int) WITH ("+kafka+`"stream.topic.consumption.rate.limit" = 'fast')`)
	if err == nil || !strings.Contains(err.Error(), "records per second") {
		t.Errorf("got %v, want an invalid rate", err)
	}
}

// Servers would have to copy the default into each row of the open transaction.
func TestLargeDefaultConflictsWithOlderRows(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n := startSecuredNode(t, nil)
	writer, owner := connect(t, n), connect(t, n)
	run(t, owner, "CREATE TABLE filled (n int)")
	commitAcross := func(rows int, column string) error {
		run(t, writer, "BEGIN", fmt.Sprintf("INSERT INTO filled (n) SELECT generate_series(1, %d)", rows), "SELECT count(*) FROM filled")
		run(t, owner, "ALTER TABLE filled ADD "+column)
		_, err := writer.Exec(t.Context(), "COMMIT")
		return err
	}
	if err := commitAcross(5000, "small int[] DEFAULT '{1,2}'"); err != nil {
		t.Error(err)
	}
	if err := commitAcross(5000, "big int[] DEFAULT array_fill(1, ARRAY[1000])"); err == nil || !strings.Contains(err.Error(), "40001") {
		t.Errorf("got %v, want a serialization failure", err)
	}

	// A NULL element is encoded in one byte, but takes as much memory as any other.
	run(t, owner, "DROP TABLE filled", "CREATE TABLE filled (n int)")
	if err := commitAcross(10, "nulls numeric[] DEFAULT array_fill(NULL::numeric, ARRAY[300])"); err == nil || !strings.Contains(err.Error(), "40001") {
		t.Errorf("NULL elements: got %v, want a serialization failure", err)
	}

	run(t, owner, "DROP TABLE filled", "CREATE TABLE filled (n int)")
	many := "c0 numeric"
	for i := range 200 {
		many += fmt.Sprintf(", ADD c%d numeric", i+1)
	}
	if err := commitAcross(60_000, many); err == nil || !strings.Contains(err.Error(), "40001") {
		t.Errorf("many columns: got %v, want a serialization failure", err)
	}
}
