package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

const salesStream = `{"tableName":"sales","tableType":"REALTIME","segmentsConfig":{"timeColumnName":"ts","replication":"1"},
 "tableIndexConfig":{"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"sales","stream.kafka.broker.list":"%s",
  "stream.kafka.decoder.class.name":"json","stream.kafka.consumer.prop.auto.offset.reset":"smallest"}},
 "task":{"taskTypeConfigsMap":{"RealtimeToOfflineSegmentsTask":{"bucketTimePeriod":"1d","bufferTimePeriod":"1d","maxNumRecordsPerSegment":"60"}}}}`

// produceDays sends 100 records for each given day, shaped like the rows of batchCluster.segment.
func produceDays(t *testing.T, broker string, days ...int) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic("sales"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, d := range days {
		var records []*kgo.Record
		for r := range 100 {
			at := time.UnixMicro(day(d) + int64(r)).UTC().Format("2006-01-02 15:04:05.000000")
			records = append(records, &kgo.Record{Partition: int32(r % 2), Value: fmt.Appendf(nil, `{"city":"city %d","n":1,"ts":%q}`, r%7, at)})
		}
		if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestHybridTable tests a hybrid table whose halves overlap in time: the OFFLINE table has days 1
// to 3, and the REALTIME table starts at day 2. Queries must see each row exactly once, also while
// sealed segments move to the OFFLINE table.
func TestHybridTable(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "sales"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	c := newBatchCluster(t)
	load := c.begin(`{"key":"files","mode":"append"}`)
	for d := 1; d <= 3; d++ {
		c.stage(load, fmt.Sprintf("day%d", d), 100, 1, day(d))
	}
	c.commit(load, 3)
	c.eventually("SELECT count(*) FROM sales", 300) // the commit returns before the broker has seen it
	stop := c.watch(300)
	broker := kafka.ListenAddrs()[0]
	c.do("POST", "/tables", fmt.Appendf(nil, salesStream, broker), nil)
	produceDays(t, broker, 2, 3)
	c.eventually(`SELECT count(*) FROM "sales_REALTIME"`, 200)
	stop()
	produceDays(t, broker, 4, 5)
	c.eventually("SELECT sum(n)::bigint FROM sales", 500)

	stop = c.watch(500)
	c.do("POST", "/v1/tables/sales/backup", []byte(`{"name":"before"}`), nil)
	c.do("POST", "/tables/sales/forceCommit", nil, nil)
	conn := c.connect()
	move := func(until int) {
		t.Helper()
		testutil.Eventually(t, func() error {
			status, raw := c.try("GET", "/tasks/RealtimeToOfflineSegmentsTask/sales_REALTIME/metadata", nil)
			var mark struct {
				SimpleFields struct {
					WatermarkMs int64 `json:",string"`
				}
			}
			if status == http.StatusOK && json.Unmarshal(raw, &mark) == nil && mark.SimpleFields.WatermarkMs >= day(until)/1000 {
				return nil
			}
			c.try("POST", "/v1/tasks", []byte(`{"type":"RealtimeToOfflineSegmentsTask","table":"sales"}`)) // rejected if the task is already running
			return fmt.Errorf("rows are not moved up to day %d: %d %s", until, status, raw)
		})
	}
	move(6)
	if got := one[int64](t, conn, `SELECT count(*) FROM "sales_OFFLINE"`); got != 500 {
		t.Errorf("the OFFLINE half has %d rows", got)
	}
	c.eventually("SELECT count(*) FROM system.tables WHERE time_boundary = '2024-01-05 00:00:00.000099'", 2)
	// These rows arrive late, with times before the time boundary, so queries on the hybrid table
	// do not see them.
	produceDays(t, broker, 1)
	c.eventually(`SELECT count(*) FROM "sales_REALTIME"`, 500)
	c.do("POST", "/tables/sales/forceCommit", nil, nil)
	c.eventually(`SELECT count(*) FROM system.segments WHERE min_time < '2024-01-02' AND errors::text LIKE '%late rows%'`, 2)
	if _, metrics := get(t, "http://"+c.Addr("server-http-addr")+"/metrics"); !strings.Contains(metrics, `alluvium_server_late_rows_total{table="sales"}`) {
		t.Error("no metric counts the late rows")
	}
	c.do("DELETE", "/segments/sales?type=realtime", nil, nil) // simulate retention deleting the REALTIME segments
	c.eventually(`SELECT count(*) FROM "sales_REALTIME"`, 0)
	stop()
	if got := one[int64](t, conn, "SELECT count(*) FROM pg_class WHERE relname LIKE 'sales%'"); got != 1 {
		t.Errorf("the table is %d relations", got)
	}
	rows, err := conn.Query(context.Background(), "EXPLAIN SELECT count(*) FROM sales")
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	plan := ""
	for rows.Next() {
		var line string
		if err := rows.Scan(&line); err != nil {
			t.Fatal(err)
		}
		plan += line + "\n"
	}
	if !strings.Contains(plan, "Half: sales_OFFLINE where (ts <= '2024-01-05 00:00:00.000099'") {
		t.Errorf("the plan does not show the boundary:\n%s", plan)
	}

	// A view on the REALTIME table does not read the OFFLINE table.
	if _, err := conn.Exec(t.Context(), `CREATE VIEW streamed AS SELECT n FROM sales_REALTIME`); err != nil {
		t.Fatal(err)
	}
	if got := one[int64](t, conn, "SELECT count(*) FROM streamed"); got != 0 {
		t.Errorf("the view has %d rows", got)
	}
	if _, err := conn.Exec(t.Context(), `DROP VIEW streamed`); err != nil {
		t.Fatal(err)
	}

	// The clone (taken after rows were moved) and the backup (taken before) must each include both
	// halves of the hybrid table and its time boundary.
	c.do("POST", "/v1/tables/sales/clone", []byte(`{"name":"twin"}`), nil)
	c.do("DELETE", "/tables/sales", nil, nil)
	c.do("POST", "/v1/backups/before/restore", nil, nil)
	produceDays(t, broker, 6)
	c.eventually("SELECT sum(n)::bigint FROM sales", 600)
	c.eventually("SELECT sum(n)::bigint FROM twin", 500)
	if status, raw := c.try("GET", "/tasks/RealtimeToOfflineSegmentsTask/twin_REALTIME/metadata", nil); !strings.Contains(string(raw), "watermarkMs") {
		t.Errorf("the clone does not know which rows were moved: %d %s", status, raw)
	}
	c.do("POST", "/tables/twin/resumeConsumption", nil, nil)
	c.eventually("SELECT sum(n)::bigint FROM twin", 600)
}

// Indexes apply to both tables of a hybrid table, whichever was created first.
func TestHybridTableIndexes(t *testing.T) {
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "sales"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	c := &batchCluster{Node: startSecuredNode(t, nil), t: t}
	admin, broker := c.connect(), kafka.ListenAddrs()[0]
	scripted(t, admin, "CREATE ROLE analyst")
	for _, order := range [][2]string{
		{"", fmt.Sprintf(salesStream, broker)},
		{", stream = kafka, stream.topic = sales, stream.brokers = '" + broker + "'",
			`{"tableName":"sales","tableType":"OFFLINE","segmentsConfig":{"timeColumnName":"ts"}}`},
	} {
		scripted(t, admin, "CREATE TABLE sales (city text, shop text, ts timestamp) WITH (time_column = ts"+order[0]+")")
		c.do("POST", "/tables", []byte(order[1]), nil)
		c.eventually("SELECT count(*) FROM sales_OFFLINE a, sales_REALTIME b", 0)
		f := func(sql string, want int) {
			t.Helper()
			scripted(t, admin, sql)
			if _, configs := c.try("GET", "/tables/sales", nil); strings.Count(string(configs), `"city"`) != want {
				t.Errorf("%s: want %d indexes on city in %s", sql, want, configs)
			}
		}
		f("ALTER TABLE sales_OFFLINE SET (retention = '1 day') -- 0A000", 0)
		f("GRANT CREATE ON SCHEMA public TO analyst; ALTER TABLE sales OWNER TO analyst", 0)
		f("SET ROLE analyst", 0)
		f("CREATE INDEX by_city ON sales (city)", 2)
		f("DROP INDEX by_city", 0)
		f("BEGIN; CREATE INDEX ON sales (city, shop); ALTER TABLE sales ADD n int; COMMIT", 2)
		f("ALTER TABLE sales DROP shop", 0)
		scripted(t, admin, "RESET ROLE; DROP TABLE sales")
	}
}

// A hybrid table's time boundary ignores unsealed rows of the OFFLINE table, so queries would miss
// them. Adding the REALTIME table must therefore fail until those rows are sealed.
func TestHybridTableNeedsSealedWrites(t *testing.T) {
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "sales"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	c := &batchCluster{Node: startSecuredNode(t, nil), t: t}
	admin, realtime := c.connect(), fmt.Appendf(nil, salesStream, kafka.ListenAddrs()[0])
	scripted(t, admin, "CREATE TABLE sales (city text, shop text, ts timestamp) WITH (time_column = ts)")
	scripted(t, admin, "INSERT INTO sales VALUES ('a', 'b', '2024-01-01')")
	if _, body := c.try("POST", "/tables", realtime); !strings.Contains(string(body), "unsealed rows") {
		t.Fatalf("the REALTIME table was not rejected: %s", body)
	}
	c.do("POST", "/tables/sales_OFFLINE/forceCommit", nil, nil)
	c.eventually("SELECT count(*) FROM system.segments WHERE state = 'DURABLE'", 1)
	c.do("POST", "/tables", realtime, nil)
	c.eventually("SELECT count(*) FROM sales_REALTIME", 0)
	c.eventually("SELECT count(*) FROM sales", 1)
}
