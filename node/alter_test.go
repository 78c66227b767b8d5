package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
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
		"ALTER TABLE altered ADD c int NOT NULL DEFAULT 7",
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

func TestAlterConflictsWithFileLoads(t *testing.T) {
	c := sharedCluster(t)
	conn := c.connect()
	mustAnswer(t, conn, "CREATE TABLE altered_loaded (id int, s text)", "CREATE TABLE")
	const rewrite = "ALTER TABLE altered_loaded ALTER s TYPE int USING s::int"
	for i, change := range []string{rewrite, "ALTER TABLE altered_loaded ADD c int DEFAULT 7", "ALTER TABLE altered_loaded ADD CHECK (id < 0)"} {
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
