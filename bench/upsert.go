package bench

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
)

// UpsertOptions configures Upsert.
type UpsertOptions struct {
	Rows, Keys int
	Partitions int
	Rounds     int
	Kafka      string // broker address; "" starts an in-memory broker
}

const upsertSchema = `{"schemaName":%q,"primaryKeyColumns":["id"],
 "dimensionFieldSpecs":[{"name":"id","dataType":"LONG"},{"name":"customer","dataType":"STRING"},{"name":"status","dataType":"STRING"},
  {"name":"country","dataType":"STRING"},{"name":"channel","dataType":"STRING"}],
 "metricFieldSpecs":[{"name":"amount","dataType":"DOUBLE"},{"name":"items","dataType":"INT"}],
 "dateTimeFieldSpecs":[{"name":"at","dataType":"TIMESTAMP","format":"1:MILLISECONDS:EPOCH","granularity":"1:MILLISECONDS"}]}`

// upsertTable returns a Kafka table config with the additional JSON members in more.
func upsertTable(name, broker, topic, more string) []byte {
	return fmt.Appendf(nil, `{"tableName":%q,"tableType":"REALTIME","segmentsConfig":{"timeColumnName":"at","replication":"1"},
 "tableIndexConfig":{"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":%q,"stream.kafka.broker.list":%q,
  "stream.kafka.decoder.class.name":"json","stream.kafka.consumer.prop.auto.offset.reset":"smallest",
  "realtime.segment.flush.threshold.rows":"2000000","realtime.segment.flush.threshold.time":"6h"}},"tenants":{},"metadata":{}%s}`,
		name, topic, broker, more)
}

// The performance targets for upsert tables: the minimum ingestion rate as a fraction of an
// append-only table's rate, and the maximum index size in bytes per key.
const (
	minUpsertRate = 0.6
	maxKeyBytes   = 24
)

// Upserts runs the Upsert benchmark once for each of the given row counts.
func Upserts(ctx context.Context, w io.Writer, o UpsertOptions, rows []int) error {
	for i, n := range rows {
		if i > 0 {
			fmt.Fprintln(w)
		}
		one := o
		if one.Rows, one.Keys = n, min(o.Keys, n); len(rows) > 1 {
			fmt.Fprintf(w, "## %d rows\n\n", n)
		}
		if err := Upsert(ctx, w, one); err != nil {
			return err
		}
	}
	return nil
}

// formatTargetMet formats whether a target was met.
func formatTargetMet(ok bool) string {
	if ok {
		return "reached"
	}
	return "MISSED"
}

// Upsert compares an upsert table with an append-only table on a backlog of order updates. It
// reports the ingestion rate, CPU time, memory per key and restart time.
func Upsert(ctx context.Context, w io.Writer, o UpsertOptions) error {
	broker, stop, err := streamFor(ctx, o.Kafka)
	if err != nil {
		return err
	}
	defer stop()
	topic := fmt.Sprintf("orders-%d", time.Now().UnixNano())
	if err := createTopic(ctx, broker, topic, o.Partitions); err != nil {
		return err
	}
	if err := fillOrders(ctx, broker, topic, o); err != nil {
		return err
	}
	s, err := startStore(ctx)
	if err != nil {
		return err
	}
	defer s.stop()
	fmt.Fprintf(w, "| table | rows | keys | wall s | rows/s | Alluvium CPU s | rows per CPU-second |\n|---|---|---|---|---|---|---|\n")
	cost := map[string]float64{}
	for round := range max(o.Rounds, 1) {
		for _, mode := range []struct{ name, config string }{{"plain", ""}, {"upsert", `,"upsertConfig":{"mode":"FULL"}`}} {
			name := fmt.Sprintf("%s_%d", mode.name, round)
			wall, cpu, err := s.drainOrders(ctx, name, upsertTable(name, broker, topic, mode.config), o, mode.config != "")
			if err != nil {
				return err
			}
			cost[mode.name] += cpu
			fmt.Fprintf(w, "| %s | %d | %d | %.2f | %.0f | %.2f | %.0f |\n",
				mode.name, o.Rows, o.Keys, wall.Seconds(), float64(o.Rows)/wall.Seconds(), cpu, float64(o.Rows)/cpu)
		}
	}
	keys, err := s.metric(ctx, "alluvium_server_keys{")
	if err != nil {
		return err
	}
	bytes, err := s.metric(ctx, "alluvium_server_keys_map_bytes{")
	if err != nil {
		return err
	}
	rate, size := cost["plain"]/cost["upsert"], bytes/max(keys, 1)
	fmt.Fprintf(w,
		"\nUpsert throughput per CPU-second is %.2f × that of a plain table (target at least %.1f: %s). %.1f bytes per key (target at most %d: %s).\n",
		rate, minUpsertRate, formatTargetMet(rate >= minUpsertRate), size, maxKeyBytes, formatTargetMet(size <= maxKeyBytes))
	return s.restartOrders(ctx, w, o, int(keys))
}

// fillOrders produces updates of random orders to Kafka. All updates of one order go to the same
// partition.
func fillOrders(ctx context.Context, broker, topic string, o UpsertOptions) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(1<<20), kgo.MaxBufferedRecords(1<<16))
	if err != nil {
		return err
	}
	defer cl.Close()
	rng, at := rand.New(rand.NewPCG(1, 2)), time.Now().Add(-time.Hour).UnixMilli()
	states := []string{"new", "paid", "packed", "sent", "delivered", "returned"}
	for i := range o.Rows {
		id := i
		if i >= o.Keys {
			id = rng.IntN(o.Keys)
		}
		value := fmt.Appendf(make([]byte, 0, 200),
			`{"id":%d,"customer":"customer-%07d","status":%q,"country":"%c%c","channel":"channel %d","amount":%d.25,"items":%d,"at":%d}`,
			id, id/7, states[rng.IntN(len(states))], 'A'+id%26, 'A'+id/26%26, id%9, rng.IntN(1000), 1+rng.IntN(9), at+int64(i)/100)
		cl.Produce(ctx, &kgo.Record{Partition: int32(id % o.Partitions), Value: value}, nil)
	}
	return cl.Flush(ctx)
}

// drainOrders creates a table and waits until it has ingested the backlog of order updates. It
// returns the wall time and CPU seconds of the ingestion. If latest is true, the table is expected
// to show only one row per primary key.
func (s *store) drainOrders(ctx context.Context, name string, config []byte, o UpsertOptions, latest bool) (time.Duration, float64, error) {
	conn, err := s.connect(ctx)
	if err != nil {
		return 0, 0, err
	}
	defer conn.Close(ctx)
	if err := s.post(ctx, "/schemas", fmt.Appendf(nil, upsertSchema, name)); err != nil {
		return 0, 0, err
	}
	before, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return 0, 0, err
	}
	start := time.Now()
	if err := s.post(ctx, "/tables", config); err != nil {
		return 0, 0, err
	}
	if err := s.awaitConsumed(ctx, conn, name, o.Rows); err != nil {
		return 0, 0, err
	}
	wall := time.Since(start)
	after, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return 0, 0, err
	}
	want := o.Rows
	if latest {
		want = min(o.Keys, o.Rows)
	}
	return wall, after - before, waitCount(ctx, conn, name, want)
}

// awaitConsumed waits until a table has ingested the given number of rows.
func (s *store) awaitConsumed(ctx context.Context, conn *pgx.Conn, table string, rows int) error {
	for ctx.Err() == nil {
		var n int
		if err := conn.QueryRow(ctx,
			"SELECT coalesce(sum(rows), 0)::bigint FROM system.segments WHERE table_name = $1 || '_REALTIME'",
			table).Scan(&n); err != nil {
			return err
		}
		if n >= rows {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	return ctx.Err()
}

// metric scrapes the server's /metrics endpoint and returns the sum of the samples whose lines
// begin with prefix.
func (s *store) metric(ctx context.Context, prefix string) (sum float64, err error) {
	addr := ""
	for i, a := range s.args {
		if a == "--server-http-addr" {
			addr = s.args[i+1]
		}
	}
	req, err := http.NewRequestWithContext(ctx, "GET", "http://"+addr+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		if line := lines.Text(); strings.HasPrefix(line, prefix) {
			v, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
			if err != nil {
				return 0, err
			}
			sum += v
		}
	}
	return sum, nil
}

// restartOrders measures the time from a restart until all keys are queryable.
func (s *store) restartOrders(ctx context.Context, w io.Writer, o UpsertOptions, keys int) error {
	start := time.Now()
	if err := s.restart(ctx); err != nil {
		return err
	}
	up := time.Since(start)
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if err := awaitRecovery(ctx, conn, "SELECT count(*) FROM upsert_0", min(o.Keys, o.Rows)); err != nil {
		return err
	}
	cpu, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "Restart: the process was healthy again after %.2f s, and the %d keys of all tables were queryable after %.2f s (%.2f s of CPU time).\n",
		up.Seconds(), keys, time.Since(start).Seconds(), cpu)
	return nil
}
