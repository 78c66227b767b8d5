package node

import (
	"bufio"
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

var (
	debeziumJars    = flag.String("debezium-jars", "", "directory with the jars of Debezium's PostgreSQL connector; see scripts/services/debezium.sh")
	debeziumPort    = flag.Int("debezium-port", 0, "port of an empty PostgreSQL with wal_level=logical")
	debeziumChanges = flag.Int("debezium-changes", 1000, "number of random changes in each source table")
	debeziumSeed    = flag.Uint64("debezium-seed", 1, "seed of the random changes")
)

const cdcOptions = "stream.decoder = debezium, mode = upsert, deleted_by = '__deleted'"

// fakeKafka starts an in-process Kafka and returns a producer and its address.
func fakeKafka(t *testing.T, topics ...kfake.Opt) (*kgo.Client, string) {
	t.Helper()
	kafka, err := kfake.NewCluster(append(topics, kfake.NumBrokers(1))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kafka.Close)
	producer, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()[0]))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(producer.Close)
	return producer, kafka.ListenAddrs()[0]
}

func produceValues(t *testing.T, producer *kgo.Client, topic string, values ...string) {
	t.Helper()
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(v)})
	}
	// Send them together, because a delete waits only half a second for the insert of its key change.
	if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func streamTableSQL(name, columns, brokers, topic, options string) string {
	return fmt.Sprintf("CREATE TABLE %s (%s) WITH (stream = kafka, stream.brokers = '%s', stream.topic = '%s', stream.start = smallest, %s)",
		name, columns, brokers, topic, options)
}

// textRows returns the rows of a query in PostgreSQL's text format, with | between the values.
func textRows(t *testing.T, conn *pgx.Conn, sql string) ([]string, error) {
	result := conn.PgConn().ExecParams(t.Context(), sql, nil, nil, nil, nil).Read()
	var out []string
	for _, row := range result.Rows {
		cells := make([]string, len(row))
		for i, v := range row {
			if cells[i] = string(v); v == nil {
				cells[i] = "NULL"
			}
		}
		out = append(out, strings.Join(cells, "|"))
	}
	return out, result.Err
}

// awaitTextRows waits until a query returns the given rows.
func awaitTextRows(t *testing.T, conn *pgx.Conn, sql string, want ...string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		got, err := textRows(t, conn, sql)
		if err != nil || slices.Equal(got, want) {
			return err
		}
		a, b, at := strings.Join(got, "\n"), strings.Join(want, "\n"), 0
		for at < len(a) && at < len(b) && a[at] == b[at] {
			at++
		}
		from := max(at-60, 0) // rows can be long, so print only the text near the first difference
		return fmt.Errorf("%s: %d rows, want %d; they differ in row %d:\n got %.300q\nwant %.300q", sql, len(got), len(want),
			strings.Count(a[:at], "\n"), a[from:], b[from:])
	})
}

// TestDebeziumChanges applies deletes, omitted values, a key change and TRUNCATE across segments,
// a merge and a restart.
func TestDebeziumChanges(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	producer, brokers := fakeKafka(t, kfake.SeedTopics(1, "notes"))
	c := newBatchCluster(t)
	c.do("POST", "/cluster/configs", []byte(`{"alluvium.tasks":"off","alluvium.merge.age":"0s"}`), nil)
	c.do("DELETE", "/tables/sales", nil, nil)
	conn := c.connect()
	const columns = "id int PRIMARY KEY, at timestamp, body text NOT NULL, __deleted boolean"
	script(t, conn, streamTableSQL("sales", columns, brokers, "notes", cdcOptions+", time_column = at"))
	// Give delete and truncate events the same date as the rows (2020-01-01), so that all segments
	// cover one day and can be merged.
	const source = `"source":{"ts_ms":1577836800000}`
	const omitted, truncate = "__debezium_unavailable_value", `{"op":"t",` + source + `}`
	put := func(op string, id, hour int, body string) string {
		return fmt.Sprintf(`{"op":%q,"after":{"id":%d,"at":"2020-01-01 %02d:00","body":%q}}`, op, id, hour, body)
	}
	remove := func(id int) string {
		return fmt.Sprintf(`{"op":"d","before":{"id":%d,"at":null,"body":null},%s}`, id, source)
	}
	const query = "SELECT id, extract(hour FROM at)::int, body FROM sales ORDER BY id"
	sealed := int64(0)
	f := func(events []string, want ...string) {
		t.Helper()
		produceValues(t, producer, "notes", events...)
		awaitTextRows(t, conn, query, want...)
		c.do("POST", "/tables/sales/forceCommit", nil, nil)
		sealed++
		c.eventually("SELECT count(*) FROM system.segments WHERE state = 'DURABLE'", sealed)
	}
	f([]string{put("r", 1, 9, "a"), put("r", 2, 9, "b"), put("r", 3, 9, "c")}, "1|9|a", "2|9|b", "3|9|c")
	f([]string{put("u", 1, 8, omitted), put("u", 9, 9, omitted), remove(3)}, "1|8|a", "2|9|b")
	f([]string{remove(2), put("c", 4, 9, omitted)}, "1|8|a", "4|9|b")
	f([]string{truncate, put("c", 1, 1, "new")}, "1|1|new")
	awaitTextRows(t, conn, "SELECT offset_text, left(reason, 42) FROM system.ingestion_errors", "4|body: the event omits this unchanged value")
	for hour := 5; hour > 0; hour-- { // enough segments for a merge
		f([]string{put("u", 1, hour, omitted)}, fmt.Sprintf("1|%d|new", hour))
	}
	c.task("/v1/tasks", `{"type":"MergeRollupTask","table":"sales"}`)
	c.eventually("SELECT count(*) FROM system.segments WHERE state = 'DURABLE'", 2)
	awaitTextRows(t, conn, query, "1|1|new")

	conn.Close(t.Context())
	c.restart()
	awaitTextRows(t, c.connect(), query, "1|1|new")
}

// TestIngestionMismatches checks that system.ingestion_mismatches lists record fields and columns
// whose names do not match, until the table is fixed.
func TestIngestionMismatches(t *testing.T) {
	conn := connect(t, sharedNode(t))
	producer, brokers := fakeKafka(t, kfake.SeedTopics(1, "visits"))
	const record = `{"userId":7,"event_name":"open"}`
	produceValues(t, producer, "visits", record)
	script(t, conn, streamTableSQL("mismatched", "userId int, eventName text", brokers, "visits", "stream.decoder = json"))
	const query = "SELECT kind, name, rows_read FROM system.ingestion_mismatches WHERE table_name LIKE 'mismatched%'"
	awaitTextRows(t, conn, "SELECT * FROM mismatched", "7|NULL")
	awaitTextRows(t, conn, query, "column without values|eventname|1", "field without column|event_name|1")
	script(t, conn, "ALTER TABLE mismatched ADD COLUMN event_name text")
	awaitTextRows(t, conn, query)
	script(t, conn, "DROP TABLE mismatched")
}

// sourceColumns lists the non-key columns of the PostgreSQL source tables, each with an expression
// for a random value. Long values are TOASTed, so change events omit them if they are unchanged.
var sourceColumns = []struct{ name, typ, random string }{
	{"changed", "timestamptz NOT NULL", "'2020-01-01'::timestamptz + random() * interval '2000 days'"},
	{"token", "uuid NOT NULL", "md5(random()::text)::uuid"},
	{"at", "timestamp", "CASE WHEN random() < 0.1 THEN 'infinity' ELSE '1900-01-01'::timestamp + random() * interval '70000 days' END"},
	{"day", "date", "'1900-01-01'::date + (random() * 70000)::int"},
	{"clock", "time", "'00:00'::time + random() * interval '23 hours'"},
	{"price", "numeric(12,2)", "(random() - 0.5) * 1e9"},
	// The Debezium connector drops trailing zeros, so trim_scale removes them from the source too.
	{"amount", "numeric", "trim_scale(round(((random() - 0.5) * 1e6)::numeric, (random() * 8)::int))"},
	// Whole seconds, because the connector computes the microseconds in floating point.
	{"span", "interval", "justify_hours(((random() - 0.5) * 3e6)::int * interval '1 second')"},
	{"ratio", "float8", "random()"},
	{"flag", "boolean", "random() < 0.5"},
	{"address", "inet", "'10.0.0.0'::inet + (random() * 60000)::int"},
	{"days", "date[]", "ARRAY['2000-01-01'::date + (random() * 9000)::int, NULL]"},
	{"prices", "numeric(8,2)[]", "ARRAY[random() * 1000, -1]"},
	{"body", "text", "repeat(md5(random()::text), (random() * 150)::int)"},
	{"raw", "bytea", "decode(repeat(md5(random()::text), (random() * 300)::int), 'hex')"},
	{"doc", "jsonb", "CASE WHEN random() < 0.2 THEN '\"text\"' ELSE jsonb_build_object('k', repeat(md5(random()::text), (random() * 150)::int)) END"},
	{"tags", "text[]", "array_fill(md5(random()::text), ARRAY[(random() * 120)::int])"},
	{"counts", "int[]", "array_fill((random() * 1000)::int, ARRAY[(random() * 1000)::int])"},
}

// randomSourceChange returns a statement that changes a source table.
func randomSourceChange(rng *rand.Rand, table string, mayTruncate bool) string {
	value := func(i int) string {
		if c := sourceColumns[i]; strings.HasSuffix(c.typ, "NOT NULL") || rng.IntN(8) > 0 {
			return c.random
		}
		return "NULL"
	}
	id := rng.IntN(60)
	switch n := rng.IntN(200); {
	case n == 0 && mayTruncate:
		return "TRUNCATE " + table
	case n < 25:
		return fmt.Sprintf("DELETE FROM %s WHERE id = %d", table, id)
	case n < 50:
		return fmt.Sprintf("UPDATE %[1]s SET id = %[2]d WHERE id = %[3]d AND NOT EXISTS (SELECT FROM %[1]s WHERE id = %[2]d)", table, rng.IntN(60), id)
	case n < 120:
		i := rng.IntN(len(sourceColumns))
		return fmt.Sprintf("UPDATE %s SET %s = %s WHERE id BETWEEN %d AND %d", table, sourceColumns[i].name, value(i), id, id+rng.IntN(3))
	}
	values := []string{fmt.Sprint(id)}
	for i := range sourceColumns {
		values = append(values, value(i))
	}
	return fmt.Sprintf("INSERT INTO %s VALUES (%s) ON CONFLICT DO NOTHING", table, strings.Join(values, ", "))
}

// relayDebezium runs the connector and copies its events to Kafka. It returns after the first event.
// The connector sends TRUNCATE events and transaction metadata, flattens the events of one table, and has the given settings.
// It keeps its checkpoint in the file offsets, and lets PostgreSQL retain the log, so that it can resume from an older one.
// It stops copying at the first event for whose key isLost is true, and wait returns once it has killed the connector there.
func relayDebezium(t *testing.T, producer *kgo.Client, offsets, settings string, isLost func(key string) bool) (wait func()) {
	properties := filepath.Join(t.TempDir(), "connector.properties")
	if err := os.WriteFile(properties, fmt.Appendf(nil, `name=test
connector.class=io.debezium.connector.postgresql.PostgresConnector
offset.storage.file.filename=%s
offset.flush.interval.ms=0
lsn.flush.mode=manual
database.hostname=127.0.0.1
database.port=%d
database.user=postgres
database.dbname=postgres
plugin.name=pgoutput
topic.prefix=shop
skipped.operations=none
provide.transaction.metadata=true
predicates=flat
predicates.flat.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches
predicates.flat.pattern=shop.public.flat
transforms=flatten
transforms.flatten.type=io.debezium.transforms.ExtractNewRecordState
transforms.flatten.predicate=flat
transforms.flatten.delete.tombstone.handling.mode=tombstone
%s
`, offsets, *debeziumPort, settings), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(*debeziumJars, "*"),
		"../scripts/services/debezium/Relay.java", properties)
	cmd.Stderr = os.Stderr
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stdout)
	lines.Buffer(nil, 1<<20)
	started, done := lines.Scan(), make(chan struct{})
	go func() {
		defer close(done)
		for more := started; more; more = lines.Scan() {
			fields := strings.SplitN(lines.Text(), "\t", 4)
			if isLost != nil && isLost(fields[1]) {
				_ = cmd.Process.Kill() // it fails only if the process has exited
				break
			}
			r := &kgo.Record{Topic: fields[0]}
			if fields[1] != "" {
				r.Key = []byte(fields[1])
			}
			if fields[2] != "" {
				r.Value = []byte(fields[2])
			}
			for name := range strings.FieldsSeq(fields[3]) {
				r.Headers = append(r.Headers, kgo.RecordHeader{Key: name})
			}
			producer.Produce(t.Context(), r, nil) // a lost event fails the comparison
		}
		_ = cmd.Wait() // the process is killed when the test ends
	}()
	t.Cleanup(func() { <-done })
	if !started {
		t.Fatal("the connector stopped before its first event")
	}
	return func() { <-done }
}

func connectToDebeziumSource(t *testing.T) *pgx.Conn {
	if *debeziumJars == "" {
		t.Skip("scripts/services/debezium.sh runs this test")
	}
	source, err := pgx.Connect(t.Context(), fmt.Sprintf("host=127.0.0.1 port=%d user=postgres", *debeziumPort))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { source.Close(t.Context()) })
	return source
}

// TestDebeziumConnector compares tables with their PostgreSQL sources after random changes. The topic
// of items has one partition, and the others start with three and gain one. The events of flat are flattened.
// Each source fills an upsert table and a system-versioned table. After the node has restarted, the
// connector crashes between the two events of a key change, and resends two rounds of changes.
func TestDebeziumConnector(t *testing.T) {
	source := connectToDebeziumSource(t)
	producer, brokers := fakeKafka(t, kfake.SeedTopics(1, "shop.public.items", "shop.transaction"), kfake.SeedTopics(3, "shop.public.spread", "shop.public.flat"))
	c := newBatchCluster(t)
	conn := c.connect()
	columns, names := "id int PRIMARY KEY", "id"
	for _, col := range sourceColumns {
		columns, names = columns+", "+col.name+" "+col.typ, names+", "+col.name
	}
	names = strings.Replace(names, "doc", "doc::jsonb", 1) // a stream table stores jsonb as json
	rng := rand.New(rand.NewPCG(*debeziumSeed, 0))
	script(t, source, fmt.Sprintf("SELECT setseed(%f)", rng.Float64()))
	tables := []string{"items", "spread", "flat"}
	for _, table := range tables {
		script(t, source, fmt.Sprintf("CREATE TABLE %s (%s)", table, columns))
		for _, long := range []string{"body", "raw", "doc", "tags", "counts"} {
			script(t, source, fmt.Sprintf("ALTER TABLE %s ALTER %s SET STORAGE EXTERNAL", table, long))
		}
		script(t, conn, streamTableSQL(table, columns+", __deleted boolean", brokers, "shop.public."+table, cdcOptions+", time_column = changed"))
		options := "stream.decoder = debezium"
		if table == "spread" {
			options += ", stream.transaction_topic = 'shop.transaction'"
		}
		history := streamTableSQL(table+"_history", columns, brokers, "shop.public."+table, options)
		script(t, conn, strings.Replace(history, "WITH", "WITH SYSTEM VERSIONING WITH", 1))
	}
	script(t, source, "ALTER TABLE flat REPLICA IDENTITY FULL") // a flattened key change does not say which row had the omitted values
	change := func(n int, truncate bool) {
		for range n {
			script(t, source, randomSourceChange(rng, "items", truncate), randomSourceChange(rng, "spread", truncate), randomSourceChange(rng, "flat", false))
		}
	}
	compare := func() {
		t.Helper()
		for _, table := range tables {
			query := fmt.Sprintf("SELECT %s FROM %s ORDER BY id", names, table)
			want, err := textRows(t, source, query)
			if err != nil {
				t.Fatal(err)
			}
			awaitTextRows(t, conn, query, want...)
			awaitTextRows(t, conn, strings.Replace(query, table, table+"_history", 1), want...)
		}
		awaitTextRows(t, conn, "SELECT table_name, reason FROM system.ingestion_errors")
	}
	change(50, true) // rows for the connector's initial snapshot
	offsets := filepath.Join(t.TempDir(), "offsets")
	awaitCrash := relayDebezium(t, producer, offsets, "", func(key string) bool { return strings.Contains(key, `"id":2000`) })
	var checkpoint []byte
	const rounds = 10
	for round := range rounds {
		// In the first round, a TRUNCATE would hide the earlier rows from the running snapshot.
		change(*debeziumChanges/rounds, round > 0)
		if round == 2 { // add partitions while events are arriving
			added, err := kadm.NewClient(producer).UpdatePartitions(t.Context(), 4, "shop.public.spread", "shop.public.flat")
			if err = cmp.Or(err, added.Error()); err != nil {
				t.Fatal(err)
			}
			producer.ForceMetadataRefresh()
		}
		if round%3 == 0 { // seal the segments while events are arriving
			c.do("POST", "/tables/items/forceCommit", nil, nil)
		}
		compare()
		if round == rounds/2-2 {
			var err error
			if checkpoint, err = os.ReadFile(offsets); err != nil {
				t.Fatal(err)
			}
		}
		if round == rounds/2 {
			conn.Close(t.Context())
			c.restart()
			conn = c.connect()
			compare()
			script(t, source, "INSERT INTO spread (id, changed, token, body) VALUES (1000, '2020-01-01', gen_random_uuid(), repeat('x', 9000))",
				"UPDATE spread SET id = 2000 WHERE id = 1000")
			awaitCrash()
			if err := os.WriteFile(offsets, checkpoint, 0o600); err != nil {
				t.Fatal(err)
			}
			relayDebezium(t, producer, offsets, "", nil)
		}
	}
}

// TestDebeziumConnectorTransactions moves money between two tables, whose total must be 0 at every commit. The
// connector crashes twice and resumes from within a transaction: first from one that it has not finished, and
// then from one that the node has committed before a restart.
func TestDebeziumConnectorTransactions(t *testing.T) {
	source := connectToDebeziumSource(t)
	producer, brokers := fakeKafka(t, kfake.SeedTopics(1, "shop.transaction"), kfake.SeedTopics(3, "shop.public.checking", "shop.public.savings"))
	c := newBatchCluster(t)
	conn := c.connect()
	for _, table := range []string{"checking", "savings"} {
		const columns = "id int PRIMARY KEY, n int"
		script(t, source, "CREATE TABLE "+table+" ("+columns+")", "INSERT INTO "+table+" SELECT generate_series(0, 9), 0")
		create := streamTableSQL(table, columns, brokers, "shop.public."+table,
			"stream.decoder = debezium, stream.transaction_topic = 'shop.transaction', stream.commit_rows = 1")
		script(t, conn, strings.Replace(create, "WITH", "WITH SYSTEM VERSIONING WITH", 1))
	}
	rng := rand.New(rand.NewPCG(*debeziumSeed, 1))
	transfer := func() {
		for range *debeziumChanges / 10 {
			script(t, source, fmt.Sprintf("UPDATE checking SET n = n - %[1]d WHERE id = %[2]d; UPDATE savings SET n = n + %[1]d WHERE id = %[3]d",
				1+rng.IntN(1000), rng.IntN(10), rng.IntN(10)))
		}
	}
	openAccounts := func(first int) {
		script(t, source, fmt.Sprintf("UPDATE checking SET n = n - 500 WHERE id = 0; INSERT INTO savings SELECT generate_series(%d, %d), 1", first, first+499))
	}
	compare := func() {
		t.Helper()
		const query = "SELECT * FROM checking FULL JOIN savings USING (id) ORDER BY id"
		want, err := textRows(t, source, query)
		if err != nil {
			t.Fatal(err)
		}
		awaitTextRows(t, conn, query, want...)
	}
	const settings = "slot.name=transfers\ntable.include.list=public.checking,public.savings\nmax.batch.size=10"
	offsets := filepath.Join(t.TempDir(), "offsets")
	relay := func(checkpointID, crashID int) (awaitCrash func()) {
		var checkpoint []byte
		var err error
		wait := relayDebezium(t, producer, offsets, settings, func(key string) bool {
			// The file is empty while the connector rewrites it.
			for strings.Contains(key, fmt.Sprintf(`"id":%d`, checkpointID)) && err == nil && !bytes.Contains(checkpoint, []byte("lsn")) {
				checkpoint, err = os.ReadFile(offsets)
			}
			return strings.Contains(key, fmt.Sprintf(`"id":%d`, crashID))
		})
		return func() {
			wait()
			if err := cmp.Or(err, os.WriteFile(offsets, checkpoint, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
	}

	awaitCrash := relay(1100, 1480)
	transfer()
	compare()
	openAccounts(1000)
	awaitCrash()

	awaitCrash = relay(2100, 3000)
	openAccounts(2000)
	transfer()
	compare()
	conn.Close(t.Context())
	c.restart()
	conn = c.connect()
	openAccounts(3000)
	awaitCrash()

	relayDebezium(t, producer, offsets, settings, nil)
	transfer()
	compare()
	commits, err := textRows(t, conn, "SELECT DISTINCT commit FROM system.commits WHERE author LIKE 'kafka:%'")
	if err != nil || len(commits) < *debeziumChanges/10 {
		t.Fatalf("%d commits: %v", len(commits), err)
	}
	for _, commit := range commits {
		awaitTextRows(t, conn, fmt.Sprintf("SELECT sum(n) FROM (SELECT n FROM checking %[1]s UNION ALL SELECT n FROM savings %[1]s) t",
			"FOR SYSTEM_TIME AS OF VERSION "+commit), "0")
	}
	awaitTextRows(t, conn, "SELECT table_name, reason FROM system.ingestion_errors")
}
