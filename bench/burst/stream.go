package burst

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
	"github.com/alluviumdb/alluvium/node/demo"
)

// stream is a Kafka topic or a fake Kinesis stream. It is not safe for concurrent use.
type stream struct {
	name    string // shown in reports
	options string // CREATE TABLE options that connect a table to the stream
	// put appends a record to the stream. index is the number of the bond market index that the
	// record describes, and selects the stream partition. flush waits until all records are stored.
	put   func(index int, record []byte) error
	flush func() error
	close func()

	rng           data.Rand
	records, rows int // stream records and table rows produced so far; freshness probes count only as rows
}

func openStream(ctx context.Context, env Env, kind string, partitions int) (*stream, error) {
	topic := fmt.Sprint("burst-", time.Now().UnixNano())
	switch kind {
	case "kafka":
		return openKafka(ctx, env, topic, partitions)
	case "kinesis":
		return openKinesis(ctx, topic, partitions)
	}
	return nil, fmt.Errorf("unknown stream %q: use kafka or kinesis", kind)
}

func openKafka(ctx context.Context, env Env, topic string, partitions int) (*stream, error) {
	if err := env.CreateTopic(ctx, env.Kafka, topic, partitions); err != nil {
		return nil, err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(env.Kafka), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(1<<20), kgo.MaxBufferedRecords(1<<14), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	if err != nil {
		return nil, err
	}
	failed := kgo.AbortingFirstErrPromise(client)
	return &stream{
		name: env.KafkaName, options: fmt.Sprintf("stream = kafka, stream.topic = '%s', stream.brokers = '%s'", topic, env.Kafka),
		put: func(index int, record []byte) error {
			client.Produce(ctx, &kgo.Record{Partition: int32(index % partitions), Value: record}, failed.Promise())
			return nil
		},
		flush: func() error { return errors.Join(client.Flush(ctx), failed.Err()) }, close: client.Close,
	}, nil
}

// openKinesis starts a fake Kinesis stream. AWS's throughput limits are disabled, because the
// benchmark would otherwise need hundreds of shards.
func openKinesis(ctx context.Context, name string, shards int) (*stream, error) {
	fake, err := kinesisfake.Start()
	if err != nil {
		return nil, err
	}
	client := kinesis.New(kinesis.Options{Region: "us-east-1", BaseEndpoint: aws.String(fake.URL())})
	if _, err := client.CreateStream(ctx, &kinesis.CreateStreamInput{StreamName: &name, ShardCount: aws.Int32(int32(shards))}); err != nil {
		return nil, errors.Join(err, fake.Close())
	}
	return &stream{
		name: "simulated Kinesis without throughput limits",
		options: fmt.Sprintf("stream = kinesis, stream.topic = '%s', stream.region = 'us-east-1', stream.endpoint = '%s', "+
			"stream.access_key = 'stand-in-key', stream.secret_key = 'stand-in-secret'", name, fake.URL()),
		put:   func(index int, record []byte) error { return fake.Put(name, strconv.Itoa(index), record) },
		flush: func() error { return nil }, close: func() { fake.Close() },
	}, nil
}

// produce appends the next n records to the stream. Every financial index has one record per day.
func (s *stream) produce(n, indices int) error {
	for range n {
		index := s.records % indices
		if err := s.put(index, indexRecord(&s.rng, index, s.records/indices)); err != nil {
			return err
		}
		s.records++
		s.rows += demo.Constituents
	}
	return s.flush()
}

// createTable creates the temporal table that ingests the stream.
func (s *stream) createTable(ctx context.Context, conn *pgx.Conn, buckets int) error {
	_, err := conn.Exec(ctx, fmt.Sprintf(`CREATE TABLE constituents (index_id text, bond text, weight numeric(6,2), rate numeric(6,2), vf date, vt date,
		KEY (index_id, bond), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING
		WITH (%s, buckets = %d, stream.start = 'smallest', stream.flush_rows = '5000000', paths = 'index_id = $.index,
		bond = $.constituents[*].bond, weight = $.constituents[*].weight, rate = $.constituents[*].rate,
		vf = $.constituents[*].from, vt = $.constituents[*].to')`, s.options, buckets))
	return err
}

// awaitIngested waits until the table has exactly the rows of the stream. It polls system.commits,
// which is cheaper than count(*).
func (s *stream) awaitIngested(ctx context.Context, conn *pgx.Conn) error {
	var committed, visible int
	for progress := time.Now(); committed < s.rows && time.Since(progress) < time.Minute; {
		time.Sleep(100 * time.Millisecond)
		before := committed
		if err := conn.QueryRow(ctx, "SELECT coalesce(sum(rows), 0)::bigint FROM system.commits").Scan(&committed); err != nil {
			return err
		}
		if committed > before {
			progress = time.Now()
		}
	}
	if err := conn.QueryRow(ctx, "SELECT count(*) FROM constituents").Scan(&visible); err != nil {
		return err
	}
	if committed != s.rows || visible != s.rows {
		return fmt.Errorf("the stream has %d rows, but %d were committed and %d are visible", s.rows, committed, visible)
	}
	return nil
}

// dayOf formats the date of a zero-based day of the burst.
func dayOf(day int) string {
	return time.Date(2024, 1, 1+day, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
}

// indexRecord generates the JSON stream record for one bond market index on one day. The record
// lists the weight and rate of each bond in the index.
func indexRecord(rng *data.Rand, index, day int) []byte {
	period := `,"from":"` + dayOf(day) + `","to":"` + dayOf(day+1) + `"},`
	b := append(make([]byte, 0, 1<<10), `{"index":"IDX-`...)
	b = append(strconv.AppendInt(b, int64(index), 10), `","constituents":[`...)
	for i := range demo.Constituents {
		b = strconv.AppendInt(append(b, `{"bond":"XS`...), int64(1_000_000+index*7%5000*demo.Constituents+i), 10)
		b = strconv.AppendInt(append(b, `","weight":`...), int64(1+rng.Below(20)), 10)
		b = strconv.AppendInt(append(b, `,"rate":`...), int64(1+rng.Below(5)), 10)
		b = append(b, '.', byte('0'+rng.Below(10)), byte('0'+rng.Below(10)))
		b = append(b, period...)
	}
	return append(b[:len(b)-1], `]}`...)
}
