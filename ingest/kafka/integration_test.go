//go:build integration

package kafka

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// realFixture creates a topic on the broker at ALLUVIUM_TEST_KAFKA.
func realFixture(t *testing.T, partitions int32, configs map[string]*string, props map[string]string) *fixture {
	t.Helper()
	addr := os.Getenv("ALLUVIUM_TEST_KAFKA")
	if addr == "" {
		t.Fatal("ALLUVIUM_TEST_KAFKA is not set; scripts/services/kafka.sh starts a broker")
	}
	if configs == nil {
		configs = keepRecords
	}
	fx := openFixture(t, []string{addr}, fmt.Sprintf("test-%d", time.Now().UnixNano()), props)
	if _, err := fx.admin.CreateTopic(fx.ctx, partitions, 1, configs, fx.topic); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { fx.admin.DeleteTopics(fx.ctx, fx.topic) })
	return fx
}

func TestRealTopicRecreated(t *testing.T) { testTopicRecreated(realFixture(t, 2, nil, nil)) }

func TestRealTransactions(t *testing.T) { testTransactions(realFixture(t, 1, nil, nil)) }

func TestRealPositions(t *testing.T) {
	fx := realFixture(t, 1, nil, nil)
	fx.produce(0, 20)
	fx.trim(5)
	f := func(start ingest.Start, want int64) {
		t.Helper()
		o, err := fx.src.Resolve(fx.ctx, 0, start)
		if err != nil {
			t.Fatal(err)
		}
		expect(t, fmt.Sprint(start), fx.offset(o), want)
	}
	f(ingest.Start{Kind: ingest.StartEarliest}, 5)
	f(ingest.Start{Kind: ingest.StartLatest}, 20)
	f(ingest.Start{Kind: ingest.StartTimestamp, Timestamp: 12_000}, 12)
	f(ingest.Start{Kind: ingest.StartTimestamp, Timestamp: 99_000}, 20)

	_, err := fx.reader(2).Fetch(fx.ctx)
	var out *ingest.OutOfRangeError
	if !errors.As(err, &out) {
		t.Fatalf("got %v", err)
	}
	expect(t, "missing", out.Missing, 3)
	values, _ := fx.read(fx.reader(fx.offset(out.Earliest)), 15)
	expect(t, "values", values, numbers(5, 15))

	_, err = fx.reader(1000).Fetch(fx.ctx)
	if !errors.As(err, &out) || out.Latest >= out.Wanted {
		t.Errorf("beyond the end: %v", err)
	}
}

func TestRealGrowthAndRetention(t *testing.T) {
	keep := "3600000"
	fx := realFixture(t, 2, map[string]*string{"retention.ms": &keep}, nil)
	var ms int64
	testutil.Eventually(t, func() (err error) { // the broker may not know the topic yet
		ms, err = fx.src.RetentionMillis(fx.ctx)
		return err
	})
	expect(t, "retention", ms, keep)
	unknown := openFixture(t, []string{os.Getenv("ALLUVIUM_TEST_KAFKA")}, "unknown-"+fx.topic, nil)
	if ms, err := unknown.src.RetentionMillis(fx.ctx); err == nil {
		t.Errorf("a topic that does not exist has the retention %d", ms)
	}
	count := func(want int) {
		t.Helper()
		testutil.Eventually(t, func() error { // metadata propagates asynchronously
			parts, err := fx.src.Partitions(fx.ctx)
			if err == nil && len(parts) != want {
				return fmt.Errorf("%d partitions, want %d", len(parts), want)
			}
			return err
		})
	}
	count(2)
	if _, err := fx.admin.CreatePartitions(fx.ctx, 1, fx.topic); err != nil {
		t.Fatal(err)
	}
	count(3)
}

func TestRealCompression(t *testing.T) {
	fx := realFixture(t, 1, nil, nil)
	n := 0
	for _, codec := range []kgo.CompressionCodec{
		kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
	} {
		cl, err := kgo.NewClient(kgo.SeedBrokers(fx.brokers...), kgo.DefaultProduceTopic(fx.topic), kgo.ProducerBatchCompression(codec))
		if err != nil {
			t.Fatal(err)
		}
		for range 500 {
			cl.Produce(fx.ctx, kgo.StringRecord(strconv.Itoa(n)), nil)
			n++
		}
		if err := cl.Flush(fx.ctx); err != nil {
			t.Fatal(err)
		}
		cl.Close()
	}
	values, _ := fx.read(fx.reader(0), n)
	expect(t, "values", values, numbers(0, n))
}

// TestRealFreshness measures the time from the producer's acknowledgement to
// the return of Fetch.
func TestRealFreshness(t *testing.T) {
	fx := realFixture(t, 1, nil, nil)
	fx.produce(0, 1)
	r := fx.reader(0)
	fx.read(r, 1)
	acked := make(chan time.Time, 1)
	var total time.Duration
	const rounds = 100
	for i := range rounds {
		go func() {
			fx.client.Produce(fx.ctx, &kgo.Record{Value: []byte(strconv.Itoa(i))}, func(*kgo.Record, error) { acked <- time.Now() })
		}()
		fx.read(r, 1)
		seen := time.Now()
		total += max(seen.Sub(<-acked), 0)
	}
	t.Logf("%v from acknowledgement to fetch, on average", total/rounds)
	if total/rounds > 50*time.Millisecond {
		t.Errorf("%v from acknowledgement to fetch, on average", total/rounds)
	}
}

func TestRealParking(t *testing.T) {
	for name, test := range parkingTests {
		t.Run(name, func(t *testing.T) { test(realFixture(t, 1, nil, nil)) })
	}
}
