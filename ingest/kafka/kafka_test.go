package kafka

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const topic = "events"

// fixture holds a broker with one topic and a source that reads it.
type fixture struct {
	t       testing.TB
	ctx     context.Context
	cluster *kfake.Cluster
	brokers []string
	topic   string
	client  *kgo.Client
	admin   *kadm.Client
	events  *recorder
	src     *Source
}

func newFixture(t testing.TB, partitions int32, props map[string]string) *fixture {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, topic))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	fx := openFixture(t, c.ListenAddrs(), topic, props)
	fx.cluster = c
	return fx
}

// openFixture opens a source and a test client for running brokers.
func openFixture(t testing.TB, brokers []string, topic string, props map[string]string) *fixture {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	t.Cleanup(cancel)
	fx := &fixture{t: t, ctx: ctx, brokers: brokers, topic: topic, events: &recorder{}}
	var err error
	fx.client, err = kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(topic))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fx.client.Close)
	fx.admin = kadm.NewClient(fx.client)
	fx.src = fx.open(props)
	return fx
}

func (fx *fixture) open(props map[string]string) *Source {
	fx.t.Helper()
	all := map[string]string{"stream.kafka.broker.list": fx.brokers[0]}
	for k, v := range props {
		all[k] = v
	}
	src, warnings, err := Open(fx.ctx, &schema.StreamConfig{Kind: "kafka", Topic: fx.topic, Properties: all}, fx.events.FetchRetry)
	if err != nil {
		fx.t.Fatal(err)
	}
	if len(warnings) > 0 {
		fx.t.Errorf("warnings: %v", warnings)
	}
	fx.t.Cleanup(func() { src.Close() })
	return src
}

// produce appends records named first..first+n-1 to partition 0.
func (fx *fixture) produce(first, n int) {
	fx.t.Helper()
	for i := range n {
		rec := &kgo.Record{Value: []byte(strconv.Itoa(first + i)), Timestamp: time.UnixMilli(int64(1000 * (first + i)))}
		if err := fx.client.ProduceSync(fx.ctx, rec).FirstErr(); err != nil {
			fx.t.Fatal(err)
		}
	}
}

func (fx *fixture) reader(from int64) ingest.Reader {
	fx.t.Helper()
	r, err := fx.src.Open(fx.ctx, 0, ingest.Position{Offset: encodeOffset(from)})
	if err != nil {
		fx.t.Fatal(err)
	}
	fx.t.Cleanup(func() { r.Close() })
	return r
}

// read fetches at least n records. It returns their values and the offset after the last batch.
func (fx *fixture) read(r ingest.Reader, n int) (values []string, next int64) {
	fx.t.Helper()
	for len(values) < n {
		batch, err := r.Fetch(fx.ctx)
		if err != nil {
			fx.t.Fatalf("after %d of %d records: %v", len(values), n, err)
		}
		for i, rec := range batch.Records {
			values = append(values, string(rec.Value))
			if o := batch.Offset(i); o >= batch.Next {
				fx.t.Errorf("record %s is not before %s", fx.src.FormatOffset(o), fx.src.FormatOffset(batch.Next))
			}
		}
		next = fx.offset(batch.Next)
	}
	return values, next
}

func (fx *fixture) offset(o ingest.Offset) int64 {
	fx.t.Helper()
	n, err := decodeOffset(o)
	if err != nil {
		fx.t.Fatal(err)
	}
	return n
}

func (fx *fixture) trim(before int64) {
	fx.t.Helper()
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: fx.topic, At: before})
	if _, err := fx.admin.DeleteRecords(fx.ctx, offsets); err != nil {
		fx.t.Fatal(err)
	}
}

// recorder counts the retries of a source.
type recorder struct {
	mu      sync.Mutex
	retries int
}

func (r *recorder) FetchRetry(uint32, int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retries++
}

func (r *recorder) retryCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.retries
}

// awaitRetry waits until the source has reported a retry.
func (fx *fixture) awaitRetry() {
	fx.t.Helper()
	testutil.Eventually(fx.t, func() error {
		if fx.events.retryCount() == 0 {
			return errors.New("the source has reported no retry")
		}
		return nil
	})
}

func numbers(first, n int) []string {
	var out []string
	for i := range n {
		out = append(out, strconv.Itoa(first+i))
	}
	return out
}

func expect(t testing.TB, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestReaderReadsInOrder(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.produce(0, 50)
	r := fx.reader(20)
	values, next := fx.read(r, 30)
	expect(t, "values", values, numbers(20, 30))
	expect(t, "next", next, 50)
	fx.produce(50, 3)
	values, next = fx.read(r, 3)
	expect(t, "values", values, numbers(50, 3))
	expect(t, "next", next, 53)
}

// Replica freshness is measured from LastResponse, so clock adjustments must not affect it.
func TestLastResponseIsMonotonic(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.produce(0, 5)
	r := fx.reader(0)
	fx.read(r, 5)
	at := r.LastResponse()
	if at.IsZero() || at == at.Round(0) {
		t.Errorf("LastResponse %v has no monotonic clock reading", at)
	}
}

func TestBatchLagAndTimestamps(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.produce(1, 5)
	r := fx.reader(0)
	batch, err := r.Fetch(fx.ctx)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "timestamp", batch.Records[0].Timestamp, 1_000_000)
	expect(t, "high watermark", fx.offset(batch.HighWatermark), 5)
	expect(t, "lag", batch.Lag, 5-fx.offset(batch.Next))
	expect(t, "offset", fx.offset(batch.Offset(0)), 0)
}

func TestResolve(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.produce(0, 10)
	fx.trim(2)
	f := func(start ingest.Start, want int64) {
		t.Helper()
		o, err := fx.src.Resolve(fx.ctx, 0, start)
		if err != nil {
			t.Fatal(err)
		}
		expect(t, fmt.Sprint(start), fx.offset(o), want)
	}
	f(ingest.Start{Kind: ingest.StartEarliest}, 2)
	f(ingest.Start{Kind: ingest.StartLatest}, 10)
	f(ingest.Start{Kind: ingest.StartTimestamp, Timestamp: 4000}, 4)
	f(ingest.Start{Kind: ingest.StartTimestamp, Timestamp: 4001}, 5)
	f(ingest.Start{Kind: ingest.StartTimestamp, Timestamp: 99_000}, 10)
	f(ingest.Start{Kind: ingest.StartExplicit, Offset: "7"}, 7)

	if _, err := fx.src.Resolve(fx.ctx, 9, ingest.Start{}); !errors.Is(err, ingest.ErrUnknownPartition) {
		t.Errorf("partition 9: %v", err)
	}
	for _, bad := range []string{"", "x", "-1", "1.5"} {
		if _, err := fx.src.ParseOffset(bad); err == nil {
			t.Errorf("invalid offset %q was accepted", bad)
		}
	}
}

func TestBoundsAndRetention(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.produce(0, 10)
	fx.trim(4)
	earliest, end, err := fx.src.Bounds(fx.ctx, 0)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "bounds", []int64{fx.offset(earliest), fx.offset(end)}, []int64{4, 10})
	expect(t, "distance", fx.src.Distance(earliest, end), 6)
	ms, err := fx.src.RetentionMillis(fx.ctx)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "retention", ms, 7*24*time.Hour.Milliseconds())
}

func TestLostOffsetIsReportedNotReset(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.produce(0, 10)
	fx.trim(6)
	_, err := fx.reader(2).Fetch(fx.ctx)
	var out *ingest.OutOfRangeError
	if !errors.As(err, &out) {
		t.Fatalf("got %v", err)
	}
	expect(t, "missing", out.Missing, 4)
	expect(t, "bounds", []int64{fx.offset(out.Wanted), fx.offset(out.Earliest), fx.offset(out.Latest)}, []int64{2, 6, 10})
}

func TestOffsetLostWhileReading(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.produce(0, 10)
	r := fx.reader(0)
	fx.read(r, 10)
	r.Close()
	fx.produce(10, 10)
	fx.trim(15)
	_, err := fx.reader(10).Fetch(fx.ctx)
	var out *ingest.OutOfRangeError
	if !errors.As(err, &out) {
		t.Fatalf("got %v", err)
	}
	expect(t, "missing", out.Missing, 5)
}

func TestOffsetBeyondTheEnd(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.produce(0, 3)
	_, err := fx.reader(100).Fetch(fx.ctx)
	var out *ingest.OutOfRangeError
	if !errors.As(err, &out) {
		t.Fatalf("got %v", err)
	}
	if out.Earliest > out.Wanted || out.Latest >= out.Wanted || out.Missing != -1 {
		t.Errorf("%+v", out)
	}
}

func TestPartitionGrowthIsNoticed(t *testing.T) {
	fx := newFixture(t, 2, nil)
	list := func() int {
		t.Helper()
		parts, err := fx.src.Partitions(fx.ctx)
		if err != nil {
			t.Fatal(err)
		}
		for i, p := range parts {
			if p.ID != uint32(i) || p.Name != strconv.Itoa(i) || p.Closed {
				t.Errorf("partition %d: %+v", i, p)
			}
		}
		return len(parts)
	}
	expect(t, "partitions", list(), 2)
	if _, err := fx.admin.CreatePartitions(fx.ctx, 3, topic); err != nil {
		t.Fatal(err)
	}
	expect(t, "partitions", list(), 5)
}

func TestUnknownTopic(t *testing.T) {
	fx := newFixture(t, 1, nil)
	src, _, err := Open(fx.ctx, &schema.StreamConfig{Topic: "none", Properties: map[string]string{"stream.kafka.broker.list": fx.brokers[0]}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer src.Close()
	if _, err := src.Partitions(fx.ctx); err == nil {
		t.Error("a topic that does not exist was listed")
	}
}

// transact produces n records in a transaction and commits or aborts it.
func (fx *fixture) transact(first, n int, end kgo.TransactionEndTry) {
	fx.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(fx.brokers...), kgo.DefaultProduceTopic(fx.topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("tx-"+fx.topic))
	if err != nil {
		fx.t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		fx.t.Fatal(err)
	}
	for i := range n {
		if err := cl.ProduceSync(fx.ctx, &kgo.Record{Value: []byte(strconv.Itoa(first + i))}).FirstErr(); err != nil {
			fx.t.Fatal(err)
		}
	}
	if err := cl.EndTransaction(fx.ctx, end); err != nil {
		fx.t.Fatal(err)
	}
}

func TestTransactions(t *testing.T) { testTransactions(newFixture(t, 1, nil)) }

func testTransactions(fx *fixture) {
	fx.produce(0, 2)                  // offsets 0, 1
	fx.transact(2, 3, kgo.TryCommit)  // offsets 2..4, commit marker at 5
	fx.transact(100, 4, kgo.TryAbort) // offsets 6..9, abort marker at 10
	fx.produce(5, 1)                  // offset 11
	fx.transact(200, 2, kgo.TryAbort) // offsets 12, 13, abort marker at 14 (end of the log)
	r := fx.reader(0)
	values, next := fx.read(r, 6)
	expect(fx.t, "values", values, numbers(0, 6))
	// The reader must skip trailing aborted records and markers, or it would appear to lag forever.
	for next < 15 {
		batch, err := r.Fetch(fx.ctx)
		if err != nil {
			fx.t.Fatalf("at %d: %v", next, err)
		}
		if len(batch.Records) > 0 {
			fx.t.Fatalf("aborted records were delivered: %q", batch.Records[0].Value)
		}
		next = fx.offset(batch.Next)
		if next == 15 {
			expect(fx.t, "lag", batch.Lag, 0)
		}
	}
}

func TestReadUncommitted(t *testing.T) {
	fx := newFixture(t, 1, map[string]string{"stream.kafka.isolation.level": "read_uncommitted"})
	fx.transact(0, 3, kgo.TryAbort)
	values, _ := fx.read(fx.reader(0), 3)
	expect(t, "values", values, numbers(0, 3))
}

func TestCompressedTopics(t *testing.T) {
	for name, codec := range map[string]kgo.CompressionCodec{
		"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t, 1, nil)
			cl, err := kgo.NewClient(kgo.SeedBrokers(fx.brokers...), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codec))
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			for i := range 200 {
				cl.Produce(fx.ctx, kgo.StringRecord(strconv.Itoa(i)), nil)
			}
			if err := cl.Flush(fx.ctx); err != nil {
				t.Fatal(err)
			}
			values, _ := fx.read(fx.reader(0), 200)
			expect(t, "values", values, numbers(0, 200))
		})
	}
}

func TestFetchErrorsAreRetried(t *testing.T) {
	t.Parallel()
	f := func(name string, fault error) {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t, 1, nil)
			fx.produce(0, 5)
			var left = 3
			fx.cluster.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
				fx.cluster.KeepControl()
				if left == 0 {
					return nil, nil, false
				}
				left--
				return failFetch(req.(*kmsg.FetchRequest), fault), nil, true
			})
			values, _ := fx.read(fx.reader(0), 5)
			expect(t, "values", values, numbers(0, 5))
			if fx.events.retryCount() == 0 {
				t.Error("no retry was reported")
			}
		})
	}
	f("retriable", kerr.NotLeaderForPartition)
	f("fatal for the client", kerr.TopicAuthorizationFailed)
}

// failFetch builds a fetch response with an error for each partition.
func failFetch(req *kmsg.FetchRequest, fault error) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	for _, rt := range req.Topics {
		st := kmsg.NewFetchResponseTopic()
		st.Topic, st.TopicID = rt.Topic, rt.TopicID
		for _, rp := range rt.Partitions {
			sp := kmsg.NewFetchResponseTopicPartition()
			sp.Partition = rp.Partition
			sp.ErrorCode = fault.(*kerr.Error).Code
			st.Partitions = append(st.Partitions, sp)
		}
		resp.Topics = append(resp.Topics, st)
	}
	return resp
}

func TestFetchEndsWithItsContext(t *testing.T) {
	fx := newFixture(t, 1, nil)
	r := fx.reader(0)
	ctx, cancel := context.WithTimeout(fx.ctx, 50*time.Millisecond)
	defer cancel()
	if _, err := r.Fetch(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	fx.produce(0, 2)
	values, _ := fx.read(r, 2)
	expect(t, "values", values, numbers(0, 2))
}

func TestBrokerOutageIsReported(t *testing.T) {
	fx := newFixture(t, 1, nil)
	cfg := &schema.StreamConfig{Topic: topic, Properties: map[string]string{"stream.kafka.broker.list": "127.0.0.1:1"}}
	src, _, err := Open(fx.ctx, cfg, fx.events.FetchRetry)
	if err != nil {
		t.Fatal(err)
	}
	defer src.Close()
	r, err := src.Open(fx.ctx, 0, ingest.Position{Offset: encodeOffset(0)})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	ctx, cancel := context.WithCancel(fx.ctx)
	defer cancel()
	fetched := make(chan error, 1)
	go func() {
		_, err := r.Fetch(ctx)
		fetched <- err
	}()
	fx.awaitRetry()
	cancel()
	if err := <-fetched; !errors.Is(err, context.Canceled) {
		t.Errorf("Fetch returned %v, want it to retry until it is cancelled", err)
	}
}

func BenchmarkFetch(b *testing.B) {
	const n = 200_000
	bed := newFixture(b, 1, nil)
	cl, err := kgo.NewClient(kgo.SeedBrokers(bed.brokers...), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(1<<20),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		b.Fatal(err)
	}
	defer cl.Close()
	value := make([]byte, 188)
	for range n {
		cl.Produce(bed.ctx, &kgo.Record{Value: value}, nil)
	}
	if err := cl.Flush(bed.ctx); err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		r := bed.reader(0)
		for got := 0; got < n; {
			batch, err := r.Fetch(bed.ctx)
			if err != nil {
				b.Fatal(err)
			}
			got += len(batch.Records)
		}
		r.Close()
	}
	b.ReportMetric(float64(n)*float64(b.N)/b.Elapsed().Seconds(), "records/s")
}

// Callers resolve one partition at a time, so requests for the whole topic would take quadratic time.
func TestResolveRequestsOnePartition(t *testing.T) {
	fx := newFixture(t, 8, nil)
	fx.produce(0, 3)
	fx.cluster.ControlKey(kmsg.ListOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if n := len(r.(*kmsg.ListOffsetsRequest).Topics[0].Partitions); n != 1 {
			t.Errorf("requested %d partitions, want 1", n)
		}
		return nil, nil, false
	})
	for start, want := range map[ingest.Start]string{
		{Kind: ingest.StartEarliest}:                      "0",
		{Kind: ingest.StartLatest}:                        "3",
		{Kind: ingest.StartTimestamp, Timestamp: -1}:      "0",
		{Kind: ingest.StartTimestamp, Timestamp: 1 << 50}: "3",
	} {
		if got, err := fx.src.Resolve(fx.ctx, 0, start); err != nil || fx.src.FormatOffset(got) != want {
			t.Errorf("%+v: got offset %s and error %v, want %s", start, fx.src.FormatOffset(got), err, want)
		}
	}
}
