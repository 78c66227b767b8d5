package kinesis

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"go.uber.org/goleak"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture holds a fake Kinesis with one stream and a source that reads it.
type fixture struct {
	t      testing.TB
	ctx    context.Context
	fake   *kinesisfake.Server
	stream string
	hub    *Hub
	client *kinesis.Client
	events *recorder
	clock  *clock
	src    *Source
}

// startMillis is the initial time of a fixture's clock.
const startMillis = 1_700_000_000_000

// clock is a manually advanced clock.
type clock struct {
	mu  sync.Mutex
	now time.Time
}

func (c *clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *clock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

func newFixture(t testing.TB, shards int) *fixture {
	t.Helper()
	fake, err := kinesisfake.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { fake.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	t.Cleanup(cancel)
	fx := &fixture{t: t, ctx: ctx, fake: fake, stream: "events", events: &recorder{}, clock: &clock{now: time.UnixMilli(startMillis)}}
	fake.SetClock(fx.clock.Now)
	fx.src, _, err = NewHub().Open(ctx, &schema.StreamConfig{Kind: "kinesis", Topic: fx.stream, Properties: map[string]string{
		"region": "us-east-1", "endpoint": fake.URL(), "accessKey": "k", "secretKey": "s", "requests_per_second_limit": "1000",
	}}, fx.events.FetchRetry)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { fx.src.Close() })
	fx.src.now = fx.clock.Now
	fx.client = fx.src.stream.api
	fx.create(shards)
	return fx
}

func (fx *fixture) must(err error) {
	fx.t.Helper()
	if err != nil {
		fx.t.Fatal(err)
	}
}

func (fx *fixture) create(shards int) {
	fx.t.Helper()
	_, err := fx.client.CreateStream(fx.ctx, &kinesis.CreateStreamInput{StreamName: &fx.stream, ShardCount: aws.Int32(int32(shards))})
	fx.must(err)
}

// put adds the records first..first+n-1 to the shard that owns hash key 0, one second apart, and
// returns their sequence numbers.
func (fx *fixture) put(first, n int) []string {
	fx.t.Helper()
	var seqs []string
	for i := range n {
		fx.clock.advance(time.Second)
		out, err := fx.client.PutRecord(fx.ctx, &kinesis.PutRecordInput{StreamName: &fx.stream, Data: []byte(strconv.Itoa(first + i)),
			PartitionKey: aws.String("k" + strconv.Itoa(first+i)), ExplicitHashKey: aws.String("0")})
		fx.must(err)
		seqs = append(seqs, *out.SequenceNumber)
	}
	return seqs
}

// trim advances the clock past the retention period and expires the first n records.
func (fx *fixture) trim(n int) {
	fx.clock.advance(25 * time.Hour)
	fx.fake.Trim(fx.stream, time.UnixMilli(startMillis).Add(time.Duration(n)*time.Second+time.Millisecond))
}

func (fx *fixture) open(partition uint32, from ingest.Offset) ingest.Reader {
	fx.t.Helper()
	r, err := fx.src.Open(fx.ctx, partition, ingest.Position{Offset: from})
	fx.must(err)
	fx.t.Cleanup(func() { r.Close() })
	return r
}

func (fx *fixture) at(text string) ingest.Offset {
	fx.t.Helper()
	o, err := fx.src.ParseOffset(text)
	fx.must(err)
	return o
}

// read fetches until it has received n records.
func (fx *fixture) read(r ingest.Reader, n int) (values []string, last *ingest.RawBatch) {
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
		last = batch
	}
	return values, last
}

// lost expects the next fetch to report data loss, and returns the error.
func (fx *fixture) lost(r ingest.Reader) *ingest.OutOfRangeError {
	fx.t.Helper()
	batch, err := r.Fetch(fx.ctx)
	var out *ingest.OutOfRangeError
	if !errors.As(err, &out) {
		fx.t.Fatalf("got %v, %v", batch, err)
	}
	if out.Earliest <= out.Wanted || out.Missing != -1 {
		fx.t.Errorf("wanted %s, earliest %s, missing %d", fx.src.FormatOffset(out.Wanted), fx.src.FormatOffset(out.Earliest), out.Missing)
	}
	return out
}

// recorder records the retries of a source.
type recorder struct {
	mu      sync.Mutex
	retries int
	fault   error // the last reported error
}

func (r *recorder) FetchRetry(_ uint32, _ int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retries++
	r.fault = err
}

// takeError returns and clears the last error's message, or "<nil>".
func (r *recorder) takeError() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.fault
	r.fault = nil
	return fmt.Sprint(err)
}

func (r *recorder) retryCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.retries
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
	fx := newFixture(t, 1)
	fx.put(0, 25)
	fx.src.limit = 10
	r := fx.open(0, trimHorizon)
	values, last := fx.read(r, 25)
	expect(t, "values", values, numbers(0, 25))
	expect(t, "lag", []int64{last.Lag, last.LagMillis}, []int64{0, 0})
	fx.put(25, 3)
	values, last = fx.read(r, 3)
	expect(t, "values", values, numbers(25, 3))
	expect(t, "key", string(last.Records[len(last.Records)-1].Key), "k27")

	// A second reader resumes at the first reader's offset.
	fx.put(28, 2)
	values, _ = fx.read(fx.open(0, last.Next), 2)
	expect(t, "values", values, numbers(28, 2))
}

func TestLagIsReported(t *testing.T) {
	fx := newFixture(t, 1)
	fx.put(0, 2)
	fx.clock.advance(90 * time.Second)
	fx.src.limit = 1
	batch, err := fx.open(0, trimHorizon).Fetch(fx.ctx)
	fx.must(err)
	expect(t, "lag", batch.Lag, -1)
	if batch.LagMillis < 90_000 || batch.LagMillis > 91_000 {
		t.Errorf("behind by %d ms", batch.LagMillis)
	}
	expect(t, "timestamp", batch.Records[0].Timestamp, (startMillis+1000)*1000)
}

func TestStartPositions(t *testing.T) {
	fx := newFixture(t, 1)
	seqs := fx.put(0, 6)
	f := func(start ingest.Start, want ...string) {
		t.Helper()
		from, err := fx.src.Resolve(fx.ctx, 0, start)
		fx.must(err)
		values, _ := fx.read(fx.open(0, from), len(want))
		expect(t, fmt.Sprint(start), values, want)
	}
	f(ingest.Start{Kind: ingest.StartEarliest}, numbers(0, 6)...)
	f(ingest.Start{Kind: ingest.StartTimestamp, Timestamp: startMillis + 4000}, "3", "4", "5")
	f(ingest.Start{Kind: ingest.StartTimestamp, Timestamp: startMillis + 4001}, "4", "5")
	f(ingest.Start{Kind: ingest.StartExplicit, Offset: seqs[3]}, "3", "4", "5")
	f(ingest.Start{Kind: ingest.StartExplicit, Offset: seqs[3] + "+"}, "4", "5")

	fx.clock.advance(time.Second)
	latest, err := fx.src.Resolve(fx.ctx, 0, ingest.Start{Kind: ingest.StartLatest})
	fx.must(err)
	fx.put(6, 1)
	values, _ := fx.read(fx.open(0, latest), 1)
	expect(t, "latest", values, numbers(6, 1))
}

// A seek compares its target with the consumer's offset to tell a skip from a replay.
func TestOrderedStartSortsAmongRecords(t *testing.T) {
	fx := newFixture(t, 1)
	resolve := func(start ingest.Start) ingest.Offset {
		t.Helper()
		start.Ordered = true
		at, err := fx.src.Resolve(fx.ctx, 0, start)
		fx.must(err)
		return at
	}
	empty := resolve(ingest.Start{Kind: ingest.StartLatest})
	seqs := fx.put(0, 6)
	values, _ := fx.read(fx.open(0, empty), 6)
	expect(t, "after an empty shard", values, numbers(0, 6))

	at := resolve(ingest.Start{Kind: ingest.StartTimestamp, Timestamp: startMillis + 4001})
	expect(t, "timestamp", fx.src.FormatOffset(at), seqs[4])

	fx.clock.advance(time.Hour)
	latest := resolve(ingest.Start{Kind: ingest.StartLatest})
	next := fx.put(6, 1)
	expect(t, "latest is in order", fx.at(seqs[5]) < latest && latest < fx.at(next[0]), true)
	values, _ = fx.read(fx.open(0, latest), 1)
	expect(t, "latest", values, numbers(6, 1))
}

func TestThrottlingIsRetried(t *testing.T) {
	fx := newFixture(t, 1)
	fx.put(0, 3)
	fx.fake.Fail("GetRecords", 1, "ProvisionedThroughputExceededException")
	fx.fake.Fail("GetRecords", 1, "KMSThrottlingException")
	values, _ := fx.read(fx.open(0, trimHorizon), 3)
	expect(t, "values", values, numbers(0, 3))
	expect(t, "throttled", fx.src.stream.usage().Throttled, 2)
	expect(t, "retries", fx.events.retries, 0)
}

func TestFaultsAreRetried(t *testing.T) {
	fx := newFixture(t, 1)
	fx.put(0, 3)
	fx.fake.Fail("GetShardIterator", 1, "InternalFailure")
	fx.fake.Fail("GetRecords", 1, "InternalFailure")
	values, _ := fx.read(fx.open(0, trimHorizon), 3)
	expect(t, "values", values, numbers(0, 3))
	expect(t, "retries", fx.events.retries, 2)
}

func TestShortFetchDeadlines(t *testing.T) {
	fx := newFixture(t, 1)
	fx.put(0, 3)
	fx.fake.SetDelay(30 * time.Millisecond)
	r := fx.open(0, trimHorizon)
	for {
		ctx, cancel := context.WithTimeout(fx.ctx, 2*time.Millisecond)
		batch, err := r.Fetch(ctx)
		cancel()
		if err == nil {
			expect(t, "records", len(batch.Records), 3)
			break
		}
		fx.must(fx.ctx.Err())
	}
	if n := fx.fake.Calls("GetShardIterator"); n != 1 {
		t.Errorf("%d iterators", n)
	}
}

func TestExpiredIteratorIsReplaced(t *testing.T) {
	fx := newFixture(t, 1)
	fx.src.limit = 2
	fx.put(0, 6)
	r := fx.open(0, trimHorizon)
	fx.read(r, 2)
	fx.fake.ExpireIterators()
	values, _ := fx.read(r, 4)
	expect(t, "values", values, numbers(2, 4))
	fx.fake.ExpireIterators() // expire the iterator again now that the reader has caught up
	fx.put(6, 1)
	values, _ = fx.read(r, 1)
	expect(t, "values", values, numbers(6, 1))
	expect(t, "retries", fx.events.retries, 0)
}

func (fx *fixture) split(shard string) {
	fx.t.Helper()
	// Split at the middle of the hash key space.
	_, err := fx.client.SplitShard(fx.ctx, &kinesis.SplitShardInput{StreamName: &fx.stream, ShardToSplit: &shard,
		NewStartingHashKey: aws.String("170141183460469231731687303715884105728")})
	fx.must(err)
}

func (fx *fixture) partitions() []ingest.Partition {
	fx.t.Helper()
	parts, err := fx.src.Partitions(fx.ctx)
	fx.must(err)
	return parts
}

// shards prints the numbers, parents and states of partitions.
func shards(parts []ingest.Partition) (out []string) {
	for _, p := range parts {
		text := fmt.Sprint(p.ID, p.Parents)
		if p.Closed {
			text += " closed"
		}
		out = append(out, text)
	}
	return out
}

func TestReshardingParentsBeforeChildren(t *testing.T) {
	fx := newFixture(t, 1)
	fx.fake.SetPageSize(2)
	expect(t, "partitions", shards(fx.partitions()), "[0 []]")
	fx.put(0, 3)
	fx.split("shardId-000000000000")
	fx.put(3, 2)
	expect(t, "after the split", shards(fx.partitions()), "[0 [] closed 1 [0] 2 [0]]")
	_, err := fx.client.MergeShards(fx.ctx, &kinesis.MergeShardsInput{StreamName: &fx.stream,
		ShardToMerge: aws.String("shardId-000000000001"), AdjacentShardToMerge: aws.String("shardId-000000000002")})
	fx.must(err)
	fx.put(5, 2)
	expect(t, "after the merge", shards(fx.partitions())[3], "3 [1 2]")

	f := func(partition uint32, want []string) {
		t.Helper()
		r := fx.open(partition, trimHorizon)
		values, last := fx.read(r, len(want))
		expect(t, "values", values, want)
		if partition == 3 {
			return // this shard is still open, so it has no end
		}
		if _, err := r.Fetch(fx.ctx); !errors.Is(err, ingest.ErrEndOfPartition) {
			t.Errorf("end of %d: %v", partition, err)
		}
		if last == nil {
			return
		}
		// A new reader also detects the end of the shard.
		if _, err := fx.open(partition, last.Next).Fetch(fx.ctx); !errors.Is(err, ingest.ErrEndOfPartition) {
			t.Errorf("end of %d by a new reader: %v", partition, err)
		}
	}
	f(0, numbers(0, 3))
	f(1, numbers(3, 2))
	f(2, nil)
	f(3, numbers(5, 2))
}

func TestEmptyReadsOfASparseShard(t *testing.T) {
	fx := newFixture(t, 1)
	fx.put(0, 5)
	fx.src.limit = 2
	_, last := fx.read(fx.open(0, trimHorizon), 2)
	fx.fake.ReadEmpty(fx.stream, 3)
	r := fx.open(0, last.Next)
	// Without this batch, the consumer would report a lag of zero.
	b, err := r.Fetch(fx.ctx)
	fx.must(err)
	if len(b.Records) > 0 || b.Next != last.Next || b.Lag >= 0 || b.LagMillis <= 0 {
		t.Fatalf("the first batch has %d records, and a lag of %d records and %d ms", len(b.Records), b.Lag, b.LagMillis)
	}
	values, _ := fx.read(r, 3)
	expect(t, "values", values, numbers(2, 3))
}

func TestUnknownShard(t *testing.T) {
	fx := newFixture(t, 1)
	if _, err := fx.open(7, trimHorizon).Fetch(fx.ctx); !errors.Is(err, ingest.ErrUnknownPartition) {
		t.Errorf("got %v", err)
	}
}

func TestRetention(t *testing.T) {
	fx := newFixture(t, 1)
	ms, err := fx.src.RetentionMillis(fx.ctx)
	fx.must(err)
	expect(t, "retention", ms, 24*time.Hour.Milliseconds())
}

func TestInvalidOptions(t *testing.T) {
	f := func(topic string, props map[string]string) {
		t.Helper()
		if _, _, err := readOptions(&schema.StreamConfig{Topic: topic, Properties: props}); err == nil {
			t.Errorf("%q %v was taken", topic, props)
		}
	}
	f("", nil)
	f("s", map[string]string{"accessKey": "k"})
	f("s", map[string]string{"stream.kinesis.maxRecordsToFetch": "0"})
	f("s", map[string]string{"iamRoleBasedAccessEnabled": "true"})
	f("s", map[string]string{"shardIteratorType": "AT_TIMESTAMP"})
	f("s", map[string]string{"requests_per_second_limit": "0"})
	f("s", map[string]string{"requests_per_second_limit": "NaN"})
	_, warnings, err := readOptions(&schema.StreamConfig{Topic: "s", Properties: map[string]string{
		"region":                    "x",
		"stream.kinesis.endpoint":   "y",
		"shardIteratorType":         "AFTER_SEQUENCE_NUMBER",
		"iamRoleBasedAccessEnabled": "false",
		"surprise":                  "1",
	}})
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "warnings", warnings, "[stream property surprise has no effect]")
}

func TestRegionIsNeeded(t *testing.T) {
	for _, name := range []string{"AWS_REGION", "AWS_DEFAULT_REGION", "AWS_PROFILE"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_CONFIG_FILE", "/dev/null")
	f := func(want bool, props map[string]string) {
		t.Helper()
		src, _, err := NewHub().Open(context.Background(), &schema.StreamConfig{Topic: "s", Properties: props}, nil)
		if (err == nil) != want {
			t.Errorf("%v: %v", props, err)
		}
		if err == nil {
			src.Close()
		}
	}
	f(false, nil)
	f(true, map[string]string{"endpoint": "http://127.0.0.1:1"})
	f(true, map[string]string{"stream.kinesis.region": "eu-west-1"})
}

func TestBacklogIsReadInSmallResponses(t *testing.T) {
	const records, size = 400, 30_000
	fx := newFixture(t, 1)
	for range records {
		_, err := fx.client.PutRecord(fx.ctx, &kinesis.PutRecordInput{StreamName: &fx.stream, Data: make([]byte, size), PartitionKey: aws.String("k")})
		fx.must(err)
		fx.clock.advance(time.Second)
	}
	r := fx.open(0, fx.src.horizon())
	for read := 0; read < records; {
		b, err := r.Fetch(fx.ctx)
		fx.must(err)
		if bytes := len(b.Records) * size; bytes > amazonBytes || bytes < amazonBytes/2 && read+len(b.Records) < records {
			t.Errorf("a response has %d bytes", bytes)
		}
		read += len(b.Records)
	}
}
