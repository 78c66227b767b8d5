package kinesis

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/kinesis/kinesisfake"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// inBubble runs f against the fake with synctest's virtual time.
func inBubble(t *testing.T, shards int, f func(fx *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		fx := &fixture{t: t, ctx: t.Context(), fake: kinesisfake.New(), stream: "events", events: &recorder{}, clock: &clock{now: time.Now()}}
		fx.hub = NewHub()
		fx.hub.transport = fx.fake
		fx.src = fx.table(nil)
		fx.client = fx.src.stream.api
		fx.create(shards)
		f(fx)
	})
}

// table opens another source for the fixture's stream.
func (fx *fixture) table(props map[string]string) *Source {
	fx.t.Helper()
	all := map[string]string{"region": "us-east-1", "accessKey": "k", "secretKey": "s"}
	maps.Copy(all, props)
	src, _, err := fx.hub.Open(ingest.WithCluster(fx.ctx, "c1"), &schema.StreamConfig{Kind: "kinesis", Topic: fx.stream, Properties: all}, fx.events.FetchRetry)
	fx.must(err)
	fx.t.Cleanup(func() { src.Close() })
	return src
}

// from opens a reader of the given source at a position.
func (fx *fixture) from(src *Source, partition uint32, at ingest.Position) ingest.Reader {
	fx.t.Helper()
	r, err := src.Open(fx.ctx, partition, at)
	fx.must(err)
	fx.t.Cleanup(func() { r.Close() })
	return r
}

func (fx *fixture) putOne(value string) {
	fx.t.Helper()
	_, err := fx.client.PutRecord(fx.ctx, &kinesis.PutRecordInput{
		StreamName:      &fx.stream,
		Data:            []byte(value),
		PartitionKey:    aws.String("k"),
		ExplicitHashKey: aws.String("0"),
	})
	fx.must(err)
}

func TestTablesShareTheReadsOfAShard(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		fx.fake.LimitReads()
		readers := []ingest.Reader{fx.from(fx.src, 0, ingest.Position{Offset: trimHorizon})}
		for range 4 {
			readers = append(readers, fx.from(fx.table(nil), 0, ingest.Position{Offset: trimHorizon}))
		}
		time.Sleep(5 * time.Second) // let all readers catch up
		before, worst := fx.fake.Calls("GetRecords"), time.Duration(0)
		for i := range 20 {
			time.Sleep(time.Duration(i) * 37 * time.Millisecond)
			fx.putOne("x")
			put := time.Now()
			for _, r := range readers {
				values, _ := fx.read(r, 1)
				expect(t, "values", values, "[x]")
			}
			worst = max(worst, time.Since(put))
		}
		if worst > 500*time.Millisecond {
			t.Errorf("a record took %v", worst)
		}
		start := time.Now()
		time.Sleep(10 * time.Second)
		if n := fx.fake.Calls("GetRecords") - before; n > 2*int(time.Since(start).Seconds()+20*time.Second.Seconds()) {
			t.Errorf("%d reads", n)
		}
		expect(t, "throttled", fx.usage().Throttled, 0)
	})
}

// A reader that was busy while the shard was idle has missed nothing, and must stay with the tailer.
func TestEvictedEmptyResponsesCostNoCalls(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		fast := fx.from(fx.src, 0, ingest.Position{Offset: trimHorizon})
		slow := fx.from(fx.table(nil), 0, ingest.Position{Offset: trimHorizon})
		var reading sync.WaitGroup
		reading.Go(func() { fx.read(fast, 1) })
		time.Sleep(4 * keepFor)
		fx.putOne("x")
		reading.Wait()
		values, _ := fx.read(slow, 1)
		expect(t, "values", values, "[x]")
		expect(t, "iterators", fx.fake.Calls("GetShardIterator"), 2)
	})
}

// A table opens a new reader for each segment. A reader that resumes where the previous one stopped
// must not request a new shard iterator.
func TestNextSegmentCostsNoCalls(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		at := ingest.Position{Offset: trimHorizon}
		for i := range 10 {
			r := fx.from(fx.src, 0, at)
			fx.putOne("x")
			_, last := fx.read(r, 1)
			at.Offset = last.Next
			r.Close()
			if n := fx.fake.Calls("GetShardIterator"); n != 1 {
				t.Fatalf("%d iterators after %d segments", n, i+1)
			}
		}
	})
}

func TestLowestLimitCounts(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		reads := func(want int) {
			t.Helper()
			before := fx.fake.Calls("GetRecords")
			time.Sleep(100 * time.Second)
			if n := fx.fake.Calls("GetRecords") - before; n < want-5 || n > want+5 { // a new limit applies from the next read
				t.Errorf("%d reads in 100 s, want %d", n, want)
			}
		}
		fx.from(fx.src, 0, ingest.Position{Offset: trimHorizon})
		reads(200)
		fast := fx.table(map[string]string{"requests_per_second_limit": "4"})
		fx.from(fast, 0, ingest.Position{Offset: trimHorizon})
		reads(400)
		slow := fx.table(map[string]string{"stream.kinesis.requests_per_second_limit": "1"})
		reads(100)
		slow.Close()
		reads(400)
	})
}

func TestSlowTableDoesNotBlockTailer(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		slow := fx.from(fx.table(nil), 0, ingest.Position{Offset: trimHorizon})
		quick := fx.from(fx.src, 0, ingest.Position{Offset: trimHorizon})
		time.Sleep(3 * time.Second)
		for i := range 30 {
			fx.putOne(numbers(i, 1)[0])
			put := time.Now()
			fx.read(quick, 1)
			if d := time.Since(put); d > 500*time.Millisecond {
				t.Errorf("record %d took %v", i, d)
			}
		}
		values, _ := fx.read(slow, 30)
		expect(t, "values", values, numbers(0, 30))
		time.Sleep(2 * time.Second)
		fx.putOne("30")
		for _, r := range []ingest.Reader{slow, quick} {
			values, _ := fx.read(r, 1)
			expect(t, "values", values, "[30]")
		}
	})
}

// The tailer stops when nobody takes its responses, so it neither uses up the shard's read limit nor falls
// behind the tip, where a later reader joins it.
func TestTailerStopsWithoutActiveReaders(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		expectNoReads := func() {
			t.Helper()
			time.Sleep(time.Minute)
			before := fx.fake.Calls("GetRecords")
			time.Sleep(time.Minute)
			expect(t, "reads", fx.fake.Calls("GetRecords"), before)
		}
		stalled := fx.from(fx.src, 0, ingest.Position{Offset: trimHorizon})
		fx.expectNoRecords(3*time.Second, stalled)
		const n = maxWaitingBytes>>20 + 3
		for i := range n {
			fx.putOne(numbers(i, 1)[0] + strings.Repeat(" ", 1<<20))
			time.Sleep(time.Second)
		}
		expectNoReads()
		values, _ := fx.read(stalled, n)
		expect(t, "values", strings.Fields(strings.Join(values, "")), numbers(0, n))
		fx.expectNoRecords(10*time.Second, stalled)
		stalled.Close()
		expectNoReads()
	})
}

func TestPersistentThrottlingIsReported(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		r := fx.from(fx.src, 0, ingest.Position{Offset: trimHorizon})
		time.Sleep(3 * time.Second)
		fx.fake.Fail("GetRecords", 5, "ProvisionedThroughputExceededException")
		fx.putOne("x")
		fx.read(r, 1)
		expect(t, "throttled", fx.usage().Throttled, 5)
		expect(t, "shown", fx.events.retries, 3)
	})
}

func TestExpiredShardIsAGap(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		fx.putOne("0")
		stream := fx.partitions()[0].Stream
		r := fx.from(fx.src, 0, ingest.Position{Stream: stream, Offset: trimHorizon})
		_, last := fx.read(r, 1)
		r.Close()
		fx.putOne("1")
		fx.split("shardId-000000000000")
		fx.putOne("2")
		fx.fake.ExpireShard(fx.stream, "shardId-000000000000")
		for _, at := range []ingest.Offset{last.Next, trimHorizon} {
			out := fx.lost(fx.from(fx.src, 0, ingest.Position{Stream: stream, Offset: at}))
			expect(t, "earliest", fx.src.FormatOffset(out.Earliest), "SHARD_END")
			behind := fx.from(fx.src, 0, ingest.Position{Stream: stream, Offset: out.Earliest})
			if _, err := behind.Fetch(fx.ctx); !errors.Is(err, ingest.ErrEndOfPartition) {
				t.Errorf("fetch after the gap: %v", err)
			}
		}
		expect(t, "partitions", shards(fx.partitions()), "[1 [] 2 []]")
		latest, err := fx.src.Resolve(fx.ctx, 0, ingest.Start{Kind: ingest.StartLatest})
		fx.must(err)
		expect(t, "latest", fx.src.FormatOffset(latest), "SHARD_END")
	})
}

// Readers detect a recreated stream before returning its records, even without a new shard listing.
func TestReadersDetectRecreatedStream(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		fx.putOne("0")
		stream := fx.partitions()[0].Stream
		running := fx.from(fx.src, 0, ingest.Position{Stream: stream, Offset: trimHorizon})
		_, last := fx.read(running, 1)
		_, err := fx.client.DeleteStream(fx.ctx, &kinesis.DeleteStreamInput{StreamName: &fx.stream})
		fx.must(err)
		time.Sleep(5 * time.Second)
		fx.create(1)
		fx.putOne("1")
		later := NewHub()
		later.transport, fx.hub = fx.fake, later
		restarted := fx.from(fx.table(nil), 0, ingest.Position{Stream: stream, Offset: last.Next})
		for _, r := range []ingest.Reader{running, restarted} {
			var other *ingest.ReplacedError
			for err = nil; err == nil; {
				ctx, cancel := context.WithTimeout(fx.ctx, time.Minute)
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
	inBubble(t, 1, func(fx *fixture) {
		fx.fake.ShortNumbers()
		fx.stream = "short"
		fx.create(1)
		src := fx.table(nil)
		r := fx.from(src, 0, ingest.Position{Offset: trimHorizon})
		for i := range 5 {
			fx.putOne(numbers(i, 1)[0])
		}
		values, last := fx.read(r, 5)
		expect(t, "values", values, numbers(0, 5))
		r.Close()
		fx.putOne("5")
		values, _ = fx.read(fx.from(src, 0, ingest.Position{Offset: last.Next}), 1)
		expect(t, "values", values, "[5]")
	})
}

func TestUnsignaledShardEnd(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		fx.fake.HideEnds()
		fx.putOne("0")
		r := fx.from(fx.src, 0, ingest.Position{Offset: trimHorizon})
		fx.read(r, 1)
		fx.split("shardId-000000000000")
		fx.partitions()
		for {
			batch, err := r.Fetch(fx.ctx)
			if errors.Is(err, ingest.ErrEndOfPartition) {
				return
			}
			fx.must(err)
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
	inBubble(t, 1, func(fx *fixture) {
		src := fx.table(map[string]string{"endpoint": "http://stand-in"})
		parts, err := src.Partitions(fx.ctx)
		fx.must(err)
		r := fx.from(src, 0, ingest.Position{Stream: parts[0].Stream, Offset: trimHorizon})
		fx.putOne("old")
		fx.read(r, 1)
		time.Sleep(time.Second + time.Millisecond)
		_, err = fx.client.DeleteStream(fx.ctx, &kinesis.DeleteStreamInput{StreamName: &fx.stream})
		fx.must(err)
		fx.create(1)
		for range 9 {
			fx.putOne("new")
		}
		for err = nil; err == nil; {
			var batch *ingest.RawBatch
			if batch, err = r.Fetch(fx.ctx); err == nil {
				expect(t, "records", len(batch.Records), 0)
			}
		}
		var other *ingest.ReplacedError
		if !errors.As(err, &other) {
			t.Errorf("got %v", err)
		}
	})
}

// The tailer of a deleted stream lingers, and on an emulator its iterator keeps working. A reader of the
// new stream must not join it, because that iterator is past the new records.
func TestTailerOfDeletedStreamIsNotJoined(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		src := fx.table(map[string]string{"endpoint": "http://stand-in", "requests_per_second_limit": "5"})
		fx.put(0, 5)
		old := fx.follow(src, trimHorizon)
		fx.read(old, 5)
		fx.expectNoRecords(2*time.Second, old)
		old.Close()
		_, err := fx.client.DeleteStream(fx.ctx, &kinesis.DeleteStreamInput{StreamName: &fx.stream})
		fx.must(err)
		fx.create(1)
		r := fx.follow(src, trimHorizon)
		fx.expectNoRecords(3*time.Second, r)
		fx.put(0, 20)
		values, _ := fx.read(r, 10)
		expect(t, "values", values[:10], numbers(0, 10))
	})
}

// zeroLag reports a lag of zero in every response, even if the limit on records has cut it short.
type zeroLag struct{ http.RoundTripper }

func (z zeroLag) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := z.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	body = regexp.MustCompile(`"MillisBehindLatest":\d+`).ReplaceAll(body, []byte(`"MillisBehindLatest":0`))
	return &http.Response{StatusCode: res.StatusCode, Header: res.Header, Body: io.NopCloser(bytes.NewReader(body)), ContentLength: -1}, err
}

func TestReaderBehindTailerDoesNotJoin(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		fx.hub = NewHub()
		fx.hub.transport = zeroLag{fx.fake}
		fx.put(0, 10)
		fx.read(fx.follow(fx.table(nil), trimHorizon), 10)
		late := fx.follow(fx.table(map[string]string{"maxRecordsToFetch": "3"}), trimHorizon)
		fx.read(late, 3)
		fx.put(10, 10)
		values, _ := fx.read(late, 10)
		expect(t, "values", values[:10], numbers(3, 10))
	})
}

// A delayed response proves only that the reader was caught up when the request was sent, not when
// the response arrived.
func TestLastResponseIsRequestTime(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		start, err := fx.src.Resolve(fx.ctx, 0, ingest.Start{})
		fx.must(err)
		r := fx.follow(fx.src, start)
		age := func() time.Duration { return time.Since(r.LastResponse()) }
		fx.expectNoRecords(5*time.Second, r)
		if age() > 2*time.Second {
			fx.t.Errorf("LastResponse of an idle shard is %v old", age())
		}
		const delay = 10 * time.Second
		fx.fake.SetDelay(delay)
		fx.expectNoRecords(delay, r)
		for range 20 {
			if fx.expectNoRecords(time.Second, r); age() < delay {
				fx.t.Fatalf("responses take %v, but LastResponse is only %v old", delay, age())
			}
		}
		fx.fake.SetDelay(0)
		fx.expectNoRecords(delay, r)
	})
}

// hangsOnce never answers the first request.
type hangsOnce struct {
	http.RoundTripper
	hung atomic.Bool
}

func (h *hangsOnce) RoundTrip(r *http.Request) (*http.Response, error) {
	if h.hung.Swap(true) {
		return h.RoundTripper.RoundTrip(r)
	}
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// All readers and listings of a stream wait for a running DescribeStreamSummary call.
func TestHangingSummaryIsRetried(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		ctx, cancel := context.WithTimeout(fx.ctx, time.Hour)
		defer cancel()
		fx.ctx = ctx
		fx.putOne("x")
		stream, err := fx.src.stream.describe(ctx)
		fx.must(err)
		fx.src.stream.calls.Transport = &hangsOnce{RoundTripper: fx.fake}
		values, _ := fx.read(fx.from(fx.src, 0, ingest.Position{Offset: trimHorizon, Stream: stream.identity}), 1)
		expect(t, "values", values, "[x]")
	})
}
