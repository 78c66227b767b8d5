package bench

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// DeepStoreWritesOptions configures DeepStoreWrites.
type DeepStoreWritesOptions struct {
	// Endpoint is the S3 server that holds Bucket. Credentials come from the environment.
	Endpoint, Bucket string
	Latency          time.Duration // added to each S3 request
	Length           time.Duration // duration of each measurement except COPY
	Rows             int           // number of rows that COPY loads
	Tables           int           // number of tables that receive a trickle of writes
	Kafka            string        // broker address; "" starts an in-memory broker
}

// deepStoreRun holds the state of the DeepStoreWrites benchmark.
type deepStoreRun struct {
	DeepStoreWritesOptions
	store *store
	conn  *pgx.Conn
	proxy *latencyProxy
}

// DeepStoreWrites measures what it costs to commit through a slow deep store: the latency of small
// writes, the throughput of COPY, the freshness of a bitemporal stream table and the number of PUTs.
func DeepStoreWrites(ctx context.Context, w io.Writer, o DeepStoreWritesOptions) error {
	proxy, err := startLatencyProxy(o.Endpoint)
	if err != nil {
		return err
	}
	defer proxy.close()
	proxy.latency.Store(int64(o.Latency))
	prefix := fmt.Sprintf("s3://%s/bench-%d", o.Bucket, time.Now().UnixNano())
	bucket, err := objstore.Open(ctx, prefix, objstore.Options{S3Endpoint: o.Endpoint})
	if err != nil {
		return err
	}
	defer emptyStore(context.WithoutCancel(ctx), bucket)
	r := &deepStoreRun{DeepStoreWritesOptions: o, proxy: proxy}
	if r.store, err = startStore(ctx, "--deep-store", prefix, "--s3-endpoint", "http://"+proxy.addr); err != nil {
		return err
	}
	defer r.store.stop()
	if r.conn, err = r.store.connect(ctx); err != nil {
		return err
	}
	defer r.conn.Close(ctx)

	// The PUTs are counted first, because the larger writes cause uploads for minutes afterwards.
	fmt.Fprint(w, "| workload | operations | PUTs/s | p50 ms | max ms |\n|---|--:|--:|--:|--:|\n")
	for _, measure := range []func(context.Context, io.Writer) error{r.idle, r.trickle, r.insertRows, r.feedTables} {
		if err := measure(ctx, w); err != nil {
			return err
		}
	}
	fmt.Fprint(w, "\n| workload | rows | s | rows/s | Alluvium CPU s | p50 ms | p99 ms |\n|---|---|---|---|---|---|---|\n")
	return r.store.copyKeyedRows(ctx, w, o.Rows)
}

// repeat calls operation for r.Length, with the given pause after each call, and prints one line of
// results. operation receives the number of earlier calls.
func (r *deepStoreRun) repeat(w io.Writer, name string, pause time.Duration, operation func(n int) error) error {
	time.Sleep(archiveSettleTime)
	var times []time.Duration
	puts, start := r.proxy.puts.Load(), time.Now()
	for ; time.Since(start) < r.Length; time.Sleep(pause) {
		at := time.Now()
		if err := operation(len(times)); err != nil {
			return err
		}
		times = append(times, time.Since(at))
	}
	slices.Sort(times)
	fmt.Fprintf(w, "| %s | %d | %.2f | %.2f | %.2f |\n", name, len(times), float64(r.proxy.puts.Load()-puts)/time.Since(start).Seconds(),
		report.Millis(report.Quantile(times, 0.5)), report.Millis(times[len(times)-1]))
	return nil
}

// archiveSettleTime is long enough for the controller to archive the setup of a measurement.
const archiveSettleTime = 5 * time.Second

func (r *deepStoreRun) exec(ctx context.Context, format string, args ...any) error {
	_, err := r.conn.Exec(ctx, fmt.Sprintf(format, args...))
	return err
}

func (r *deepStoreRun) idle(ctx context.Context, w io.Writer) error {
	return r.repeat(w, "No writes", time.Second, func(int) error { return r.exec(ctx, "SELECT 1") })
}

// trickle writes about one row per second into each of many tables.
func (r *deepStoreRun) trickle(ctx context.Context, w io.Writer) error {
	for i := range r.Tables {
		if err := r.exec(ctx, "CREATE TABLE trickle_%d (id bigint, note text)", i); err != nil {
			return err
		}
	}
	return r.repeat(w, fmt.Sprintf("INSERT of one row into each of %d tables in turn", r.Tables), time.Second/time.Duration(r.Tables),
		func(n int) error { return r.exec(ctx, "INSERT INTO trickle_%d VALUES (%d, 'a note')", n%r.Tables, n) })
}

func (r *deepStoreRun) insertRows(ctx context.Context, w io.Writer) error {
	if err := r.exec(ctx, "CREATE TABLE notes (id bigint, note text)"); err != nil {
		return err
	}
	return r.repeat(w, "INSERT of one row, one client", 0, func(n int) error {
		_, err := r.conn.Exec(ctx, "INSERT INTO notes VALUES ($1, $2)", n, "a note")
		return err
	})
}

const (
	// fedTables is the number of bitemporal tables that consume the same topic.
	fedTables = 5
	// fedBatchRecords makes a batch too large to travel through the Raft log.
	fedBatchRecords = 500
)

// feedTables measures the time from producing a batch of records until every bitemporal table shows it.
func (r *deepStoreRun) feedTables(ctx context.Context, w io.Writer) error {
	broker, stop, err := streamFor(ctx, r.Kafka)
	if err != nil {
		return err
	}
	defer stop()
	topic := fmt.Sprint("quotes-", time.Now().UnixNano())
	if err := createTopic(ctx, broker, topic, 1); err != nil {
		return err
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer producer.Close()
	for i := range fedTables {
		if err := r.exec(ctx, `CREATE TABLE quotes_%d (id bigint PRIMARY KEY, note text) WITH SYSTEM VERSIONING
			WITH (stream = kafka, stream.brokers = '%s', stream.topic = '%s')`, i, broker, topic); err != nil {
			return err
		}
	}
	name := fmt.Sprintf("%d records until visible in %d bitemporal tables", fedBatchRecords, fedTables)
	err = r.repeat(w, name, 0, func(n int) error {
		records := make([]*kgo.Record, fedBatchRecords)
		for i := range records {
			records[i] = &kgo.Record{Value: fmt.Appendf(nil, `{"id":%d,"note":"%s%s%s"}`, n*fedBatchRecords+i, rand.Text(), rand.Text(), rand.Text())}
		}
		err := producer.ProduceSync(ctx, records...).FirstErr()
		for i := 0; i < fedTables && err == nil; i++ {
			err = waitCount(ctx, r.conn, fmt.Sprint("quotes_", i), (n+1)*fedBatchRecords)
		}
		return err
	})
	for i := 0; i < fedTables && err == nil; i++ {
		err = r.exec(ctx, "DROP TABLE quotes_%d", i) // the broker is about to stop
	}
	return err
}
