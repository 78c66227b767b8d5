package bench

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/node/demo"
)

// IngestOptions configures Ingest.
type IngestOptions struct {
	Rows       int
	Partitions int
	// Kafka is the address of a Kafka broker. If it is empty, an in-memory broker (kfake) is
	// started in a separate process.
	Kafka string
}

const ingestSchema = `{"schemaName":"bench_events",
 "dimensionFieldSpecs":[{"name":"userID","dataType":"STRING"},{"name":"productName","dataType":"STRING"},
  {"name":"color","dataType":"STRING"},{"name":"department","dataType":"STRING"},{"name":"product","dataType":"STRING"},
  {"name":"campaign","dataType":"STRING"}],
 "metricFieldSpecs":[{"name":"price","dataType":"INT"}],
 "dateTimeFieldSpecs":[{"name":"creationTimestamp","dataType":"TIMESTAMP","format":"1:MILLISECONDS:SIMPLE_DATE_FORMAT:yyyy-MM-dd hh:mm:ss","granularity":"1:SECONDS"}]}`

// ingestTable returns the config of a Kafka table with the given replication and flush threshold.
func ingestTable(broker, topic string, copies, flushRows int) []byte {
	return benchTable(copies, flushRows, fmt.Sprintf(`"streamType":"kafka",
  "stream.kafka.topic.name":%q,"stream.kafka.broker.list":%q,
  "stream.kafka.consumer.factory.class.name":"org.apache.pinot.plugin.stream.kafka30.KafkaConsumerFactory",
  "stream.kafka.decoder.class.name":"org.apache.pinot.plugin.inputformat.json.JSONMessageDecoder",
  "stream.kafka.consumer.prop.auto.offset.reset":"smallest"`, topic, broker))
}

// benchTable returns a table config for ingestSchema with the given stream properties.
func benchTable(copies, flushRows int, stream string) []byte {
	return fmt.Appendf(nil, `{"tableName":"bench_events","tableType":"REALTIME",
 "segmentsConfig":{"timeColumnName":"creationTimestamp","schemaName":"bench_events","replication":"%d"},
 "tableIndexConfig":{"invertedIndexColumns":["department","campaign"],"streamConfigs":{%s,
  "realtime.segment.flush.threshold.rows":"%d","realtime.segment.flush.threshold.time":"6h"}},
 "tenants":{},"metadata":{}}`, copies, stream, flushRows)
}

// Ingest fills a topic and measures how fast a new process makes the backlog queryable, in rows per
// second of wall time and of CPU time.
func Ingest(ctx context.Context, w io.Writer, o IngestOptions) error {
	broker, stop, err := streamFor(ctx, o.Kafka)
	if err != nil {
		return err
	}
	defer stop()
	topic, err := createBacklog(ctx, broker, o.Partitions, o.Rows)
	if err != nil {
		return err
	}
	s, err := startStore(ctx)
	if err != nil {
		return err
	}
	defer s.stop()
	idle := proc.Memory(s.cmd.Process.Pid).Now
	wall, cpu, err := s.drainBacklog(ctx, broker, topic, o.Rows)
	if err != nil {
		return err
	}
	peak := proc.Memory(s.cmd.Process.Pid).Peak
	fmt.Fprint(w, "| Broker | Records | Partitions | Rows/s | Rows per CPU second | Idle MB | Peak MB | Startup ms |\n|---|--:|--:|--:|--:|--:|--:|--:|\n")
	rows := float64(o.Rows)
	fmt.Fprintf(w, "| %s | %s | %d | %s | %s | %d | %d | %d |\n", brokerName(o.Kafka), report.WithCommas(rows), o.Partitions,
		report.WithCommas(rows/wall.Seconds()), report.WithCommas(rows/cpu), idle>>20, peak>>20, s.startedIn.Milliseconds())
	return nil
}

// createBacklog creates a topic with records for ingestSchema, and returns its name.
func createBacklog(ctx context.Context, broker string, partitions, rows int) (string, error) {
	topic := fmt.Sprintf("bench-%d", time.Now().UnixNano())
	if err := createTopic(ctx, broker, topic, partitions); err != nil {
		return "", err
	}
	return topic, demo.Fill(ctx, []string{broker}, topic, rows)
}

func brokerName(addr string) string {
	if addr == "" {
		return "kfake (in-memory Kafka)"
	}
	return "Apache Kafka"
}

// drainBacklog creates the table and waits until all rows are visible.
func (s *store) drainBacklog(ctx context.Context, broker, topic string, rows int) (time.Duration, float64, error) {
	conn, err := s.connect(ctx)
	if err != nil {
		return 0, 0, err
	}
	defer conn.Close(ctx)
	if err := s.post(ctx, "/schemas", []byte(ingestSchema)); err != nil {
		return 0, 0, err
	}
	before, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return 0, 0, err
	}
	start := time.Now()
	if err := s.post(ctx, "/tables", ingestTable(broker, topic, 1, 5_000_000)); err != nil {
		return 0, 0, err
	}
	if err := waitCount(ctx, conn, "bench_events", rows); err != nil {
		return 0, 0, err
	}
	wall := time.Since(start)
	after, err := cpuSeconds(s.cmd.Process.Pid)
	return wall, after - before, err
}

func waitCount(ctx context.Context, conn *pgx.Conn, table string, rows int) error {
	for ctx.Err() == nil {
		var n int
		if err := conn.QueryRow(ctx, "SELECT count(*) FROM "+table).Scan(&n); err != nil {
			return err
		}
		if n > rows {
			return fmt.Errorf("%s has %d rows, more than the %d produced", table, n, rows)
		}
		if n == rows {
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return ctx.Err()
}

func createTopic(ctx context.Context, broker, topic string, partitions int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker))
	if err != nil {
		return err
	}
	defer cl.Close()
	_, err = kadm.NewClient(cl).CreateTopic(ctx, int32(partitions), 1, nil, topic)
	return err
}

// FreshnessOptions configures Freshness.
type FreshnessOptions struct {
	Rate    int // records per second
	Seconds int
	Kafka   string
	// Kinesis, if "fan-out" or "polling", selects a fake Kinesis instead of Kafka.
	Kinesis string
}

// probedStream is a stream whose freshness is measured.
type probedStream struct {
	name   string
	table  []byte
	warmUp time.Duration
	// flow sends background records at the given rate until ctx ends. put sends one record and
	// waits for its acknowledgement.
	flow func(ctx context.Context, rate int) error
	put  func(ctx context.Context, value []byte) error
	stop func()
}

func openProbed(ctx context.Context, o FreshnessOptions) (*probedStream, error) {
	topic := fmt.Sprintf("fresh-%d", time.Now().UnixNano())
	if o.Kinesis != "" {
		return kinesisProbed(ctx, o.Kinesis, topic)
	}
	broker, stop, err := streamFor(ctx, o.Kafka)
	if err != nil {
		return nil, err
	}
	var cl *kgo.Client
	if err = createTopic(ctx, broker, topic, 2); err == nil {
		cl, err = kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))
	}
	if err != nil {
		stop()
		return nil, err
	}
	return &probedStream{
		name: brokerName(o.Kafka), table: ingestTable(broker, topic, 1, 5_000_000), warmUp: 2 * time.Second, stop: func() { cl.Close(); stop() },
		flow: func(ctx context.Context, rate int) error { return demo.Produce(ctx, []string{broker}, topic, rate) },
		put: func(ctx context.Context, value []byte) error {
			return cl.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr()
		},
	}, nil
}

// Freshness produces records at a rate and measures, for one marked record in
// each batch, the time from the producer's acknowledgement until a query sees
// the row.
func Freshness(ctx context.Context, w io.Writer, o FreshnessOptions) error {
	stream, err := openProbed(ctx, o)
	if err != nil {
		return err
	}
	defer stream.stop()
	s, err := startStore(ctx)
	if err != nil {
		return err
	}
	defer s.stop()
	if err := s.createTable(ctx, []byte(ingestSchema), stream.table); err != nil {
		return err
	}
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	lags, err := stream.probe(ctx, o, func(mark string) (n int, err error) {
		err = conn.QueryRow(ctx, `SELECT count(*) FROM bench_events WHERE "userID" = $1`, mark).Scan(&n)
		return n, err
	})
	if err != nil {
		return err
	}
	slices.Sort(lags)
	fmt.Fprint(w, "| Broker | Background rows/s | Probes | p50 ms | p90 ms | p99 ms | Max ms |\n|---|--:|--:|--:|--:|--:|--:|\n")
	fmt.Fprintf(w, "| %s | %s | %d | %.2f | %.2f | %.2f | %.2f |\n", stream.name, report.WithCommas(float64(o.Rate)), len(lags),
		report.Millis(report.Quantile(lags, 0.5)), report.Millis(report.Quantile(lags, 0.9)),
		report.Millis(report.Quantile(lags, 0.99)), report.Millis(lags[len(lags)-1]))
	return nil
}

func markerRecord(mark string) []byte {
	return fmt.Appendf(nil, `{"userID":%q,"price":1,"creationTimestamp":"2026-01-01 01:00:00"}`, mark)
}

// probe measures freshness under background load. It repeatedly sends a marker record and polls
// until count finds it, and returns the delay of each marker.
func (stream *probedStream) probe(ctx context.Context, o FreshnessOptions, count func(mark string) (int, error)) (lags []time.Duration, err error) {
	pctx, cancel := context.WithCancel(ctx)
	defer cancel()
	background := make(chan error, 1)
	go func() { background <- stream.flow(pctx, o.Rate) }()
	time.Sleep(stream.warmUp) // let the stream and the consumers warm up
	for end := time.Now().Add(time.Duration(o.Seconds) * time.Second); time.Now().Before(end); {
		mark := fmt.Sprintf("mark-%d", time.Now().UnixNano())
		if err := stream.put(ctx, markerRecord(mark)); err != nil {
			return nil, err
		}
		acked := time.Now()
		for n := 0; n == 0; {
			if n, err = count(mark); err != nil {
				return nil, err
			}
			if n == 0 {
				time.Sleep(500 * time.Microsecond) // leave the CPU to the server
			}
		}
		lags = append(lags, time.Since(acked))
		time.Sleep(10 * time.Millisecond)
	}
	cancel()
	if err := <-background; err != nil && pctx.Err() == nil {
		return nil, err
	}
	return lags, nil
}
