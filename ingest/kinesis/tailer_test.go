package kinesis

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// inBubble runs f against the fake with synctest's virtual time.
func inBubble(t *testing.T, shards int, f func(b *fixture)) {
	t.Helper()
	testutil.Bubble(t, func(t *testing.T) {
		b := &fixture{t: t, ctx: t.Context(), fake: kinesisfake.New(), stream: "events", events: &recorder{}, clock: &clock{now: time.Now()}}
		b.hub = NewHub()
		b.hub.transport = b.fake
		b.src = b.table(nil)
		b.client = b.src.stream.api
		b.create(shards)
		f(b)
	})
}

// table opens another source for the fixture's stream.
func (b *fixture) table(props map[string]string) *Source {
	b.t.Helper()
	all := map[string]string{"region": "us-east-1", "accessKey": "k", "secretKey": "s"}
	maps.Copy(all, props)
	src, _, err := b.hub.Open(ingest.WithCluster(b.ctx, "c1"), &schema.StreamConfig{Kind: "kinesis", Topic: b.stream, Properties: all}, b.events)
	b.must(err)
	b.t.Cleanup(func() { src.Close() })
	return src
}

// from opens a reader of the given source at a position.
func (b *fixture) from(src *Source, partition uint32, at ingest.Position) ingest.Reader {
	b.t.Helper()
	r, err := src.Open(b.ctx, partition, at)
	b.must(err)
	b.t.Cleanup(func() { r.Close() })
	return r
}

func (b *fixture) putOne(value string) {
	b.t.Helper()
	_, err := b.client.PutRecord(b.ctx, &kinesis.PutRecordInput{StreamName: &b.stream, Data: []byte(value), PartitionKey: aws.String("k"), ExplicitHashKey: aws.String("0")})
	b.must(err)
}

func TestTablesShareTheReadsOfAShard(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		b.fake.LimitReads()
		readers := []ingest.Reader{b.from(b.src, 0, ingest.Position{Offset: trimHorizon})}
		for range 4 {
			readers = append(readers, b.from(b.table(nil), 0, ingest.Position{Offset: trimHorizon}))
		}
		time.Sleep(5 * time.Second) // let all readers catch up
		before, worst := b.fake.Calls("GetRecords"), time.Duration(0)
		for i := range 20 {
			time.Sleep(time.Duration(i) * 37 * time.Millisecond)
			b.putOne("x")
			put := time.Now()
			for _, r := range readers {
				values, _ := b.read(r, 1)
				expect(t, "values", values, "[x]")
			}
			worst = max(worst, time.Since(put))
		}
		if worst > 500*time.Millisecond {
			t.Errorf("a record took %v", worst)
		}
		start := time.Now()
		time.Sleep(10 * time.Second)
		if n := b.fake.Calls("GetRecords") - before; n > 2*int(time.Since(start).Seconds()+20*time.Second.Seconds()) {
			t.Errorf("%d reads", n)
		}
		expect(t, "throttled", b.events.throttled, 0)
	})
}

// A table opens a new reader for each segment. A reader that resumes where the previous one stopped
// must not request a new shard iterator.
func TestNextSegmentCostsNoCalls(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		at := ingest.Position{Offset: trimHorizon}
		for i := range 10 {
			r := b.from(b.src, 0, at)
			b.putOne("x")
			_, last := b.read(r, 1)
			at.Offset = last.Next
			r.Close()
			if n := b.fake.Calls("GetShardIterator"); n != 1 {
				t.Fatalf("%d iterators after %d segments", n, i+1)
			}
		}
	})
}

func TestLowestLimitCounts(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		reads := func(want int) {
			t.Helper()
			before := b.fake.Calls("GetRecords")
			time.Sleep(100 * time.Second)
			if n := b.fake.Calls("GetRecords") - before; n < want-5 || n > want+5 { // a new limit applies from the next read
				t.Errorf("%d reads in 100 s, want %d", n, want)
			}
		}
		b.from(b.src, 0, ingest.Position{Offset: trimHorizon})
		reads(200)
		fast := b.table(map[string]string{"requests_per_second_limit": "4"})
		b.from(fast, 0, ingest.Position{Offset: trimHorizon})
		reads(400)
		slow := b.table(map[string]string{"stream.kinesis.requests_per_second_limit": "1"})
		reads(100)
		slow.Close()
		reads(400)
	})
}

func TestSlowTableDoesNotBlockTailer(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		slow := b.from(b.table(nil), 0, ingest.Position{Offset: trimHorizon})
		quick := b.from(b.src, 0, ingest.Position{Offset: trimHorizon})
		time.Sleep(3 * time.Second)
		for i := range 30 {
			b.putOne(numbers(i, 1)[0])
			put := time.Now()
			b.read(quick, 1)
			if d := time.Since(put); d > 500*time.Millisecond {
				t.Errorf("record %d took %v", i, d)
			}
		}
		values, _ := b.read(slow, 30)
		expect(t, "values", values, numbers(0, 30))
		time.Sleep(2 * time.Second)
		b.putOne("30")
		for _, r := range []ingest.Reader{slow, quick} {
			values, _ := b.read(r, 1)
			expect(t, "values", values, "[30]")
		}
	})
}

func TestPersistentThrottlingIsReported(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		r := b.from(b.src, 0, ingest.Position{Offset: trimHorizon})
		time.Sleep(3 * time.Second)
		b.fake.Fail("GetRecords", 5, "ProvisionedThroughputExceededException")
		b.putOne("x")
		b.read(r, 1)
		expect(t, "throttled", b.events.throttled, 5)
		expect(t, "shown", b.events.retries, 3)
	})
}

func TestExpiredShardIsAGap(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		b.putOne("0")
		stream := b.partitions()[0].Stream
		r := b.from(b.src, 0, ingest.Position{Stream: stream, Offset: trimHorizon})
		_, last := b.read(r, 1)
		r.Close()
		b.putOne("1")
		b.split("shardId-000000000000")
		b.putOne("2")
		b.fake.ExpireShard(b.stream, "shardId-000000000000")
		for _, at := range []ingest.Offset{last.Next, trimHorizon} {
			out := b.lost(b.from(b.src, 0, ingest.Position{Stream: stream, Offset: at}))
			expect(t, "earliest", b.src.FormatOffset(out.Earliest), "SHARD_END")
			behind := b.from(b.src, 0, ingest.Position{Stream: stream, Offset: out.Earliest})
			if _, err := behind.Fetch(b.ctx); !errors.Is(err, ingest.ErrEndOfPartition) {
				t.Errorf("fetch after the gap: %v", err)
			}
		}
		expect(t, "partitions", shards(b.partitions()), "[1 [] 2 []]")
		latest, err := b.src.Resolve(b.ctx, 0, ingest.Start{Kind: ingest.StartLatest})
		b.must(err)
		expect(t, "latest", b.src.FormatOffset(latest), "SHARD_END")
	})
}

// Readers detect a recreated stream before returning its records, even without a new shard listing.
func TestReadersDetectRecreatedStream(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		b.putOne("0")
		stream := b.partitions()[0].Stream
		running := b.from(b.src, 0, ingest.Position{Stream: stream, Offset: trimHorizon})
		_, last := b.read(running, 1)
		_, err := b.client.DeleteStream(b.ctx, &kinesis.DeleteStreamInput{StreamName: &b.stream})
		b.must(err)
		time.Sleep(5 * time.Second)
		b.create(1)
		b.putOne("1")
		later := NewHub()
		later.transport, b.hub = b.fake, later
		restarted := b.from(b.table(nil), 0, ingest.Position{Stream: stream, Offset: last.Next})
		for _, r := range []ingest.Reader{running, restarted} {
			var other *ingest.ReplacedError
			for err = nil; err == nil; {
				ctx, cancel := context.WithTimeout(b.ctx, time.Minute)
				_, err = r.Fetch(ctx)
				cancel()
			}
			if !errors.As(err, &other) || other.Was != stream || other.Is == stream || other.Start <= trimHorizon || other.Start >= last.Next {
				t.Errorf("got %v", err)
			}
		}
	})
}

func TestShortSequenceNumbers(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		b.fake.ShortNumbers()
		b.stream = "short"
		b.create(1)
		src := b.table(nil)
		r := b.from(src, 0, ingest.Position{Offset: trimHorizon})
		for i := range 5 {
			b.putOne(numbers(i, 1)[0])
		}
		values, last := b.read(r, 5)
		expect(t, "values", values, numbers(0, 5))
		r.Close()
		b.putOne("5")
		values, _ = b.read(b.from(src, 0, ingest.Position{Offset: last.Next}), 1)
		expect(t, "values", values, "[5]")
	})
}

func TestUnsignaledShardEnd(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		b.fake.HideEnds()
		b.putOne("0")
		r := b.from(b.src, 0, ingest.Position{Offset: trimHorizon})
		b.read(r, 1)
		b.split("shardId-000000000000")
		b.partitions()
		for {
			batch, err := r.Fetch(b.ctx)
			if errors.Is(err, ingest.ErrEndOfPartition) {
				return
			}
			b.must(err)
			expect(t, "records", len(batch.Records), 0)
		}
	})
}

// A malformed response is reported and retried, never skipped.
func TestMalformedSequenceNumber(t *testing.T) {
	record := func(seq string) types.Record { return types.Record{SequenceNumber: &seq, Data: []byte("x")} }
	p := &poller{src: &Source{now: time.Now}, iterator: aws.String("here")}
	for _, seq := range []string{"", "abc", "-1", strings.Repeat("9", 200)} {
		out := &kinesis.GetRecordsOutput{Records: []types.Record{record("1"), record(seq)}, NextShardIterator: aws.String("there")}
		if b, err := p.handleResponse(t.Context(), responseOf(out)); err == nil || isPermanent(err) {
			t.Errorf("%q: %v, %v", seq, b, err)
		}
		expect(t, "iterator", *p.iterator, "here")
		expect(t, "position", p.at, position{})
	}
}

// A recreated stream is detected even on an emulator whose old shard iterators keep working in the
// new stream.
func TestEmulatorStreamRecreated(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		src := b.table(map[string]string{"endpoint": "http://stand-in"})
		parts, err := src.Partitions(b.ctx)
		b.must(err)
		r := b.from(src, 0, ingest.Position{Stream: parts[0].Stream, Offset: trimHorizon})
		b.putOne("old")
		b.read(r, 1)
		time.Sleep(time.Second + time.Millisecond)
		_, err = b.client.DeleteStream(b.ctx, &kinesis.DeleteStreamInput{StreamName: &b.stream})
		b.must(err)
		b.create(1)
		for range 9 {
			b.putOne("new")
		}
		for err = nil; err == nil; {
			var batch *ingest.RawBatch
			if batch, err = r.Fetch(b.ctx); err == nil {
				expect(t, "records", len(batch.Records), 0)
			}
		}
		var other *ingest.ReplacedError
		if !errors.As(err, &other) {
			t.Errorf("got %v", err)
		}
	})
}

// A delayed response proves only that the reader was caught up when the request was sent, not when
// the response arrived.
func TestLastResponseIsRequestTime(t *testing.T) {
	inBubble(t, 1, func(b *fixture) {
		start, err := b.src.Resolve(b.ctx, 0, ingest.Start{})
		b.must(err)
		r := b.follow(b.src, start)
		age := func() time.Duration { at, _ := r.LastResponse(); return time.Since(at) }
		b.expectNoRecords(5*time.Second, r)
		if age() > 2*time.Second {
			b.t.Errorf("LastResponse of an idle shard is %v old", age())
		}
		const delay = 10 * time.Second
		b.fake.SetDelay(delay)
		b.expectNoRecords(delay, r)
		for range 20 {
			if b.expectNoRecords(time.Second, r); age() < delay {
				b.t.Fatalf("responses take %v, but LastResponse is only %v old", delay, age())
			}
		}
		b.fake.SetDelay(0)
		b.expectNoRecords(delay, r)
	})
}
