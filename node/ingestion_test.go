package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/controller/ledger"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// startKafkaTopics starts Kafka with single-partition topics, and returns its address and a produce
// function.
func startKafkaTopics(t *testing.T, names ...string) (string, func(...*kgo.Record)) {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, names...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kafka.Close)
	cl, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()[0]), kgo.DefaultProduceTopic(names[0]))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return kafka.ListenAddrs()[0], func(records ...*kgo.Record) {
		t.Helper()
		if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// checkAudit runs the ingestion audit of a table, and fails the test if it reports errors or rows that
// are unaccounted for.
func (c *batchCluster) checkAudit(table string) {
	c.t.Helper()
	var res struct{ Partitions []ledger.Partition }
	c.do("GET", "/v1/tables/"+table+"/audit", nil, &res)
	if len(res.Partitions) == 0 ||
		slices.ContainsFunc(res.Partitions, func(p ledger.Partition) bool {
			return len(p.Problems) > 0 || p.Rows+p.RolledUp != p.NextSeq
		}) {
		c.t.Errorf("audit of %s: %v", table, res)
	}
}

// TestAvroOfTwoTopics ingests Avro through a schema registry outage and a change of transforms.
func TestAvroOfTwoTopics(t *testing.T) {
	t.Parallel()
	brokers, produce := startKafkaTopics(t, "eu", "us")
	var away atomic.Bool
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if away.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, `{"schema":%q}`, `{"type":"record","name":"Order","fields":[{"name":"cents","type":"long"}]}`)
	}))
	defer registry.Close()
	order := func(topic string, schema uint32, cents int64) *kgo.Record {
		return &kgo.Record{Topic: topic, Key: []byte("k"), Headers: []kgo.RecordHeader{{Key: "shop", Value: []byte(topic)}},
			Value: binary.AppendVarint(binary.BigEndian.AppendUint32([]byte{0}, schema), cents)}
	}
	config := func(function string) string {
		var streams []string
		for _, topic := range []string{"eu", "us"} {
			streams = append(streams, fmt.Sprintf(`{"streamType":"kafka","stream.kafka.topic.name":%q,"stream.kafka.broker.list":%q,
				"stream.kafka.consumer.prop.auto.offset.reset":"smallest","stream.kafka.metadata.populate":"true",
				"stream.kafka.decoder.class.name":"org.apache.pinot.plugin.inputformat.avro.confluent.KafkaConfluentSchemaRegistryAvroMessageDecoder",
				"stream.kafka.decoder.prop.schema.registry.rest.url":%q}`, topic, brokers, registry.URL))
		}
		return fmt.Sprintf(`{"tableName":"orders_REALTIME","ingestionConfig":{"streamIngestionConfig":{"streamConfigMaps":[%s]},
			"transformConfigs":[{"columnName":"n","transformFunction":%q}],"filterConfig":{"filterFunction":"cents < 0"}}}`,
			strings.Join(streams, ","), function)
	}
	c := newBatchCluster(t)
	c.do("POST", "/schemas", []byte(`{"schemaName":"orders","dimensionFieldSpecs":[{"name":"n","dataType":"LONG"},
		{"name":"__header$shop","dataType":"STRING"},{"name":"__metadata$offset","dataType":"LONG"}]}`), nil)
	if status, raw := c.try("POST", "/tables", []byte(config("now()"))); status != http.StatusBadRequest || !strings.Contains(string(raw), "now()") {
		t.Errorf("a transform that replicas would not agree on: %d %s", status, raw)
	}
	c.do("POST", "/tables", []byte(config("cents / 100")), nil)
	produce(order("eu", 1, 100), order("eu", 1, -100), order("us", 1, 2000), &kgo.Record{Topic: "us", Value: []byte("{}")})
	c.eventually("SELECT sum(n)::bigint FROM orders", 21)
	c.eventually(`SELECT sum(n)::bigint FROM orders WHERE "__header$shop" = 'us' AND "__metadata$offset" = 0 AND _partition = 10000`, 20)

	away.Store(true)
	produce(order("eu", 2, 30000), order("eu", 1, 400000))
	c.eventually("SELECT count(*) FROM system.consumers c WHERE state = 'RETRYING' AND c::text LIKE '%schema registry%'", 1)
	c.eventually("SELECT sum(n)::bigint FROM orders", 21)
	away.Store(false)
	c.eventually("SELECT sum(n)::bigint FROM orders", 4321)
	c.eventually("SELECT count(*) FROM system.ingestion_errors", 1)

	// A changed transform applies only to segments that are created after the change.
	c.do("PUT", "/tables/orders", []byte(config("cents")), nil)
	c.eventually("SELECT count(*) FROM system.segments WHERE state = 'DURABLE'", 2)
	produce(order("us", 1, 50000))
	c.eventually("SELECT sum(n)::bigint FROM orders", 54321)
	c.Close()
	for _, folder := range []string{"deep-store", "server"} { // force re-ingestion from the stream
		if err := filepath.WalkDir(filepath.Join(c.cfg.DataDir, folder), func(path string, _ os.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, ".seg") {
				err = os.Remove(path)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	c.restart()
	c.eventually("SELECT sum(n)::bigint FROM orders", 54321)
	c.checkAudit("orders")
}

func TestAggregatedTable(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	brokers, produce := startKafkaTopics(t, "moves")
	c := newBatchCluster(t)
	c.do("POST", "/cluster/configs", []byte(`{"alluvium.tasks":"off","alluvium.merge.age":"0s"}`), nil)
	script(t, c.connect(), fmt.Sprintf(`CREATE TABLE moves (device text, far boolean GENERATED ALWAYS AS (device > 'a') STORED, n bigint, most int)
		WITH (stream = kafka, stream.topic = 'moves', stream.brokers = '%s', stream.start = smallest, stream.flush_rows = 2, metrics = 'n, most', config = '{"ingestionConfig":
		{"aggregationConfigs":[{"columnName":"n","aggregationFunction":"COUNT(*)"},{"columnName":"most","aggregationFunction":"MAX(meters)"}]}}')`, brokers))
	for i := range int64(9) {
		produce(&kgo.Record{Value: fmt.Appendf(nil, `[{"device":"a","meters":%d},{"device":"b","meters":1}]`, i)})
		c.eventually("SELECT sum(n)::bigint FROM moves WHERE far", i+1)
		c.eventually("SELECT count(*) FROM system.segments WHERE state = 'DURABLE'", i+1)
	}
	c.task("/v1/tasks", `{"type":"MergeRollupTask","table":"moves"}`)
	c.eventually("SELECT count(*) FROM moves", 4) // the newest segment is not merged
	c.eventually("SELECT (100 * sum(n) + max(most))::bigint FROM moves WHERE NOT far", 908)
	c.checkAudit("moves")

	script(t, c.connect(), "ALTER TABLE moves RENAME COLUMN device TO cage", "ALTER TABLE moves RENAME COLUMN n TO reports")
	produce(&kgo.Record{Value: []byte(`{"device":"c","meters":1}`)})
	c.eventually("SELECT sum(reports)::bigint FROM moves WHERE far", 10)
}

// TestAggregatesOfFewSegments uses Pinot-style tables with too few segments for a merge. Their
// metrics must match Pinot's results before and after a rollup, even if a record lacks a value.
func TestAggregatesOfFewSegments(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	brokers, produce := startKafkaTopics(t, "tills")
	c := newBatchCluster(t)
	create := func(name, metrics, indexing, ingestion string) {
		c.do("POST", "/schemas", fmt.Appendf(nil,
			`{"schemaName":%q,"dimensionFieldSpecs":[{"name":"item","dataType":"STRING"}],"metricFieldSpecs":[%s]}`,
			name, metrics), nil)
		var made struct{ Warnings []string }
		c.do("POST", "/tables", fmt.Appendf(nil, `{"tableName":%q,"tableType":"REALTIME","ingestionConfig":{%s},"tableIndexConfig":{%s"streamConfigs":{
			"streamType":"kafka","stream.kafka.topic.name":"tills","stream.kafka.broker.list":%q,"stream.kafka.consumer.prop.auto.offset.reset":"smallest",
			"realtime.segment.flush.threshold.rows":"4"}}}`, name, ingestion, indexing, brokers), &made)
		if !strings.Contains(fmt.Sprint(made.Warnings), "rows are aggregated a few minutes after") {
			t.Errorf("warnings of %s: %q", name, made.Warnings)
		}
	}
	create("sums", `{"name":"price","dataType":"LONG"}`, `"aggregateMetrics":true,`, "")
	create("tills", `{"name":"sales","dataType":"LONG"},{"name":"cheapest","dataType":"INT"},{"name":"best","dataType":"DOUBLE","defaultNullValue":7},
		{"name":"tips","dataType":"BIG_DECIMAL"}`, "", `"aggregationConfigs":[{"columnName":"sales","aggregationFunction":"COUNT(*)"},
		{"columnName":"cheapest","aggregationFunction":"MIN(price)"},{"columnName":"best","aggregationFunction":"MAX(gain)"},
		{"columnName":"tips","aggregationFunction":"SUM_PRECISION(tip, 20)"}]`)
	for i := range int64(2) {
		produce(&kgo.Record{
			Value: []byte(`[{"item":"a","price":1,"gain":-2,"tip":0.1},{"item":"b"},{"item":"a"},{"item":"a","price":100,"gain":-3,"tip":0.25}]`),
		})
		c.eventually("SELECT count(*) FROM system.segments WHERE state = 'DURABLE'", 2*i+2)
	}
	answers := func(rows int64) {
		t.Helper()
		c.eventually("SELECT count(*) FROM sums", rows)
		c.eventually("SELECT count(*) FROM tills", rows)
		for sql, want := range map[string]string{
			"SELECT item, sum(price) FROM sums GROUP BY item ORDER BY item":                                                "[[a 202] [b 0]]",
			"SELECT item, sum(sales), min(cheapest), max(best), sumprecision(tips) FROM tills GROUP BY item ORDER BY item": "[[a 6 1 -2 0.70] [b 2 2.147483647e+09 -Infinity 0]]",
		} {
			var res struct{ ResultTable struct{ Rows [][]any } }
			if c.do("POST", "/sql", fmt.Appendf(nil, `{"sql":%q}`, sql), &res); fmt.Sprint(res.ResultTable.Rows) != want {
				t.Errorf("of %d rows, %s: %v, want %s", rows, sql, res.ResultTable.Rows, want)
			}
		}
	}
	answers(8)
	c.do("POST", "/cluster/configs", []byte(`{"alluvium.tasks":"off","alluvium.merge.age":"0s"}`), nil)
	for _, table := range []string{"sums", "tills"} { // do not wait for the task scheduler
		c.task("/v1/tasks", `{"type":"MergeRollupTask","table":"`+table+`"}`)
	}
	answers(6) // the newest segment is not merged
	c.checkAudit("tills")
}

// TestDimensionTable refreshes a table from its files during lookups.
func TestDimensionTable(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := newBatchClusterWith(t, func(cfg *Config) { cfg.CopyDir = t.TempDir() })
	write := func(name, text string) {
		t.Helper()
		path := filepath.Join(c.cfg.CopyDir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o750), os.WriteFile(path+".tmp", []byte(text), 0o600),
			os.Rename(path+".tmp", path)); err != nil {
			t.Fatal(err)
		}
	}
	create := func(name, folder, how string) {
		c.do("POST", "/schemas", fmt.Appendf(nil,
			`{"schemaName":%q,"primaryKeyColumns":["id"],"dimensionFieldSpecs":[{"name":"id","dataType":"INT"},{"name":"points","dataType":"INT"}]}`,
			name), nil)
		c.do("POST", "/tables", fmt.Appendf(nil,
			`{"tableName":"%s_OFFLINE","isDimTable":true,"ingestionConfig":{"transformConfigs":[{"columnName":"points","transformFunction":"wins * 3"}],
			"batchIngestionConfig":{"segmentIngestionType":%q,"batchConfigMaps":[{"inputDirURI":%q,"inputFormat":"csv","includeFileNamePattern":"glob:**/*.csv"},
				{"inputDirURI":%[3]q,"inputFormat":"csv","includeFileNamePattern":"glob:**/*.csv"}]}},
			"task":{"taskTypeConfigsMap":{"SegmentGenerationAndPushTask":{"schedule":"* * * * * ?"}}}}`, name, how, folder), nil)
	}
	write("teams/a.csv", "id,wins\n1,1\n")
	write("teams/b.csv", "id,wins\n2,10\n")
	create("teams", "teams", "REFRESH")
	create("history", "teams", "APPEND")
	create("outside", "../..", "APPEND")
	conn := c.connect()
	script(t, conn, "CREATE TABLE games (id int)", "INSERT INTO games VALUES (1), (1), (2), (3)")
	const points = "SELECT sum(lookup('teams', 'points', 'id', id))::bigint FROM games"
	c.eventually(points, 36)
	c.eventually("SELECT count(*) FROM history", 2)
	c.eventually("SELECT count(*) FROM games WHERE lookup('teams', 'points', 'id', games.id) IS NULL", 1)
	const groups = "SELECT count(*) FROM games GROUP BY lookup('teams', 'points', 'id', id) ORDER BY lookup('teams', 'points', 'id', id) LIMIT 1"
	c.eventually(groups, 2)

	write("teams/b.csv", "id,wins\n2,100\n")
	// Query in a tight loop to maximize the chance of catching a half-refreshed table.
	for got, deadline := int64(36), time.Now().Add(testutil.Timeout); got == 36; {
		if got = one[int64](t, conn, points); got != 36 && got != 306 {
			t.Fatalf("%d points while the table is refreshed", got)
		}
		if time.Now().After(deadline) {
			t.Fatalf("the table is not refreshed: %d points, want 306", got)
		}
	}
	write("teams/c.csv", "id,wins\n3,1000\n")
	c.eventually(points, 3306)
	c.eventually("SELECT sum(points)::bigint FROM history", 3033)
	c.eventually(`SELECT count(*) FROM system.ingestion_errors WHERE table_name LIKE 'history%' AND offset_text LIKE '%b.csv' AND reason LIKE '%overwritten%'`, 1)
	if err := os.Remove(filepath.Join(c.cfg.CopyDir, "teams/a.csv")); err != nil {
		t.Fatal(err)
	}
	c.eventually(points, 3300)
	write("teams/c.csv", "id,wins\n3,1,1\n")
	for table, reason := range map[string]string{"teams": "3 fields, but the header has 2", "outside": "--copy-dir"} {
		if status, raw := c.try("POST", "/tasks/schedule?taskType=SegmentGenerationAndPushTask&tableName="+table+"_OFFLINE",
			nil); !strings.Contains(string(raw), reason) {
			t.Errorf("files of %s: %d %s", table, status, raw)
		}
	}
	c.eventually(points, 3300)
	write("teams/c.csv", "id,wins\nthree,1\n3,1\n")
	c.eventually(points, 303)
	c.eventually(`SELECT count(*) FROM system.ingestion_errors WHERE table_name LIKE 'teams%' AND offset_text LIKE '%c.csv, row 1' AND reason LIKE 'id: invalid input syntax%three%'`, 1)

	write("few/a.csv", "id,wins\n1,1\n")
	create("few", "few", "REFRESH")
	// Refreshing from a header-only file must empty the table, also the second time.
	for range 2 {
		write("few/a.csv", "id,wins\n1,1\n")
		c.eventually("SELECT count(*) FROM few", 1)
		write("few/a.csv", "id,wins\n")
		c.eventually("SELECT count(*) FROM few", 0)
	}

	// Removed rows stay removed although their files still exist.
	for _, table := range []string{"teams", "history"} {
		run(t, conn, "TRUNCATE "+table)
		status, raw := c.try("POST", "/tasks/schedule?taskType=SegmentGenerationAndPushTask&tableName="+table+"_OFFLINE", nil)
		if status != http.StatusOK || strings.Contains(string(raw), "_load_") {
			t.Errorf("%s is loaded again: %d %s", table, status, raw)
		}
		mustAnswer(t, conn, "SELECT count(*) FROM "+table, "0")
	}
}

func TestErasureDiscardsRejectedRecords(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	// tables maps a table name to the middle part of its CREATE TABLE statement.
	tables := map[string]string{
		"with_rows":    "(id int) WITH (",
		"without_rows": "(id int) WITH (",
		"upserted":     "(id int PRIMARY KEY) WITH (mode = upsert, ",
	}
	brokers, produce := startKafkaTopics(t, slices.Collect(maps.Keys(tables))...)
	c := newBatchCluster(t)
	conn := c.connect()
	for name, definition := range tables {
		mustAnswer(t, conn,
			fmt.Sprintf("CREATE TABLE %[1]s %[2]s stream = kafka, stream.topic = '%[1]s', stream.brokers = '%[3]s')",
				name, definition, brokers), "CREATE TABLE")
		if name != "without_rows" {
			produce(&kgo.Record{Topic: name, Value: []byte(`{"id":1}`)})
		}
		produce(&kgo.Record{Topic: name, Value: []byte(`{"id":"customer 2"}`)})
	}
	c.eventually("SELECT count(*) FROM system.ingestion_errors", int64(len(tables)))
	for name := range tables {
		c.do("POST", "/v1/tables/"+name+"/purge", []byte(`{"where":"id = 2","filtered":true}`), nil)
	}
	testutil.EventuallyWithin(t, taskTimeout, func() error {
		if left := answer(conn, "SELECT coalesce(string_agg(table_name, ' '), 'none') FROM system.ingestion_errors"); left != "none" {
			return fmt.Errorf("rejected records remain in %s", left)
		}
		return nil
	})
	c.eventually("SELECT (SELECT count(*) FROM with_rows) + (SELECT count(*) FROM upserted)", 2)
}

func TestIncrementRequiresNumbers(t *testing.T) {
	conn := connect(t, sharedNode(t))
	const accepted, rejected = "<nil>", "INCREMENT cannot be applied"
	for typ, want := range map[string]string{"timestamp": rejected, "date": rejected, "time": rejected, "numeric": accepted, "money": accepted} {
		_, err := conn.Exec(t.Context(), fmt.Sprintf(`CREATE TABLE sum_of_%s (id int PRIMARY KEY, n %[1]s)
			WITH (mode = partial_upsert, config = '{"upsertConfig":{"partialUpsertStrategies":{"n":"INCREMENT"}}}')`, typ))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", typ, err, want)
		}
	}
}
