package kinesis

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestTrimmedRecordsAreReported(t *testing.T) {
	fx := newFixture(t, 1)
	fx.put(0, 10)
	fx.src.limit = 4
	r := fx.open(0, trimHorizon)
	_, last := fx.read(r, 4)
	stood := last.Next
	fx.trim(6)
	out := fx.lost(fx.open(0, stood))

	// Reading can resume after the gap.
	values, _ := fx.read(fx.open(0, out.Earliest), 4)
	expect(t, "values", values, numbers(6, 4))

	// Once a reader has reported the data loss, later fetches report it again.
	gone := fx.open(0, stood)
	fx.lost(gone)
	fx.lost(gone)
}

// idle fetches a batch without records and returns its position.
func (fx *fixture) idle(r ingest.Reader) ingest.Offset {
	fx.t.Helper()
	batch, err := r.Fetch(fx.ctx)
	fx.must(err)
	if len(batch.Records) > 0 || batch.Lag != 0 || batch.LagMillis != 0 {
		fx.t.Fatalf("not idle: %+v", batch)
	}
	return batch.Next
}

func TestIdleShardLosesNothing(t *testing.T) {
	fx := newFixture(t, 1)
	fx.put(0, 3)
	r := fx.open(0, trimHorizon)
	_, last := fx.read(r, 3)
	stood := last.Next
	var at ingest.Offset
	for range 3 {
		// Each step expires the shard iterators. From the second step on, the last consumed record
		// is also past the 24-hour retention.
		fx.clock.advance(20 * time.Hour)
		fx.fake.Trim(fx.stream, fx.clock.Now().Add(-24*time.Hour))
		next := fx.idle(r)
		if next <= stood || next <= at {
			t.Errorf("%s does not follow %s", fx.src.FormatOffset(next), fx.src.FormatOffset(at))
		}
		at = next
	}
	fresh, old := fx.open(0, at), fx.open(0, stood)
	expect(t, "position before the check for data loss", fx.idle(old), stood) // a purge waits for this batch
	fx.put(3, 1)
	for _, r := range []ingest.Reader{r, fresh} {
		values, _ := fx.read(r, 1)
		expect(t, "values", values, numbers(3, 1))
	}
	// A position that was not refreshed for a day may have lost records.
	fx.lost(old)
	expect(t, "retries", fx.events.retries, 0)
}

func TestStartInTheUnreadPast(t *testing.T) {
	fx := newFixture(t, 1)
	latest, err := fx.src.Resolve(fx.ctx, 0, ingest.Start{Kind: ingest.StartLatest})
	fx.must(err)
	fx.put(0, 8)
	fx.trim(5)
	out := fx.lost(fx.open(0, latest))
	values, _ := fx.read(fx.open(0, out.Earliest), 3)
	expect(t, "values", values, numbers(5, 3))

	// Resolving the same timestamp now gives the trim horizon.
	from, err := fx.src.Resolve(fx.ctx, 0, ingest.Start{Kind: ingest.StartTimestamp, Timestamp: startMillis})
	fx.must(err)
	expect(t, "start", strings.HasPrefix(fx.src.FormatOffset(from), "TRIM_HORIZON@"), true)
	values, _ = fx.read(fx.open(0, from), 3)
	expect(t, "values", values, numbers(5, 3))
}

func TestExplicitOffsetThatWasTrimmed(t *testing.T) {
	fx := newFixture(t, 1)
	seqs := fx.put(0, 4)
	fx.trim(2)
	fx.lost(fx.open(0, fx.at(seqs[0])))
	fx.lost(fx.open(0, fx.at(seqs[1]+"+")))
	values, _ := fx.read(fx.open(0, fx.at(seqs[2])), 2)
	expect(t, "values", values, numbers(2, 2))
}

// awaitRetries waits until the source has reported n retries in total.
func (fx *fixture) awaitRetries(n int) {
	fx.t.Helper()
	testutil.Eventually(fx.t, func() error {
		if got := fx.events.retryCount(); got < n {
			return fmt.Errorf("the source has reported %d retries, want %d", got, n)
		}
		return nil
	})
}

func TestStreamRecreated(t *testing.T) {
	fx := newFixture(t, 1)
	fx.put(0, 3)
	_, last := fx.read(fx.open(0, trimHorizon), 3)
	_, err := fx.client.DeleteStream(fx.ctx, &kinesis.DeleteStreamInput{StreamName: &fx.stream})
	fx.must(err)
	r := fx.open(0, trimHorizon)
	fx.awaitRetries(1) // the reader waits for the stream
	fx.create(1)
	fx.put(10, 9)
	values, _ := fx.read(r, 9)
	expect(t, "values", values, numbers(10, 9))

	// A sequence number beyond the new stream's end is invalid.
	p, err := decodeOffset(last.Next)
	fx.must(err)
	p.seq.Lsh(p.seq, 1)
	before := fx.events.retryCount()
	stray := fx.open(0, p.offset())
	fx.awaitRetries(before + 1)
	ctx, cancel := context.WithTimeout(fx.ctx, time.Millisecond)
	defer cancel()
	if _, err := stray.Fetch(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

func TestClosedShardTrimmedWhole(t *testing.T) {
	fx := newFixture(t, 1)
	fx.put(0, 4)
	fx.src.limit = 2
	_, last := fx.read(fx.open(0, trimHorizon), 2)
	stood := last.Next
	fx.split("shardId-000000000000")
	fx.trim(4)
	out := fx.lost(fx.open(0, stood))
	if _, err := fx.open(0, out.Earliest).Fetch(fx.ctx); !errors.Is(err, ingest.ErrEndOfPartition) {
		t.Errorf("fetch after the gap: %v", err)
	}
}

// Another server may be the first to notice that a stream was recreated.
func TestPositionNewerThanTheCachedSummary(t *testing.T) {
	inBubble(t, 1, func(fx *fixture) {
		_, err := fx.src.Partitions(fx.ctx)
		fx.must(err)
		time.Sleep(time.Minute)
		_, err = fx.client.DeleteStream(fx.ctx, &kinesis.DeleteStreamInput{StreamName: &fx.stream})
		fx.must(err)
		fx.create(1)
		fx.putOne("x")
		recreated, err := fx.src.stream.describe(fx.ctx)
		fx.must(err)
		values, _ := fx.read(fx.from(fx.src, 0, ingest.Position{Offset: trimHorizon, Stream: recreated.identity}), 1)
		expect(t, "values", values, "[x]")
	})
}

// The check for data loss reads the last consumed record again, which must not be all that the reader ever gets.
func TestCheckForLossMakesProgress(t *testing.T) {
	for name, tc := range map[string]struct {
		limit      int32
		firstBytes int
		age        time.Duration
	}{
		"the limit is one record":      {limit: 1, firstBytes: 1, age: minRetention - clockSlack/2},
		"the record ends its response": {limit: maxLimit, firstBytes: 10 << 20, age: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(fx *fixture) {
				fx.must(fx.fake.Put(fx.stream, "k", make([]byte, tc.firstBytes)))
				fx.putOne("x")
				fx.src.limit = tc.limit
				oldest, err := (&poller{shard: fx.src.stream.shard(fx.src.shardID(0))}).first(fx.ctx)
				fx.must(err)
				time.Sleep(tc.age)
				ctx, cancel := context.WithTimeout(fx.ctx, 20*time.Second)
				defer cancel()
				fx.ctx = ctx
				values, _ := fx.read(fx.open(0, fx.at(oldest.seq.String()+"+")), 1)
				expect(t, "values", values, "[x]")
			})
		})
	}
}

// On a sparse shard, many empty reads lie between the last consumed record and the next one. They must not each repeat
// the check for data loss, unless records may have expired before the reader has passed them.
func TestCheckForLossOnSparseShard(t *testing.T) {
	for name, tc := range map[string]struct {
		span, delay time.Duration // how much of the stream each read covers, and how long it takes
		lost        bool
	}{
		"the reader outruns the trim horizon":   {span: time.Minute},
		"the trim horizon overtakes the reader": {span: time.Second, delay: 5 * time.Second, lost: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(fx *fixture) {
				fx.putOne("consumed")
				oldest, err := (&poller{shard: fx.src.stream.shard(fx.src.shardID(0))}).first(fx.ctx)
				fx.must(err)
				time.Sleep(clockSlack)
				fx.putOne("x")
				time.Sleep(minRetention - clockSlack - clockSlack/4)
				fx.putOne("y")
				fx.fake.LimitScans(fx.stream, tc.span)
				fx.fake.SetDelay(tc.delay)
				ctx, cancel := context.WithTimeout(fx.ctx, time.Hour)
				defer cancel()
				go func() {
					for retry.Sleep(ctx, time.Second) {
						fx.fake.Trim(fx.stream, time.Now().Add(-minRetention))
					}
				}()
				r := fx.open(0, fx.at(oldest.seq.String()+"+"))
				b, err := r.Fetch(ctx)
				for err == nil && len(b.Records) == 0 {
					b, err = r.Fetch(ctx)
				}
				if lost := errors.As(err, new(*ingest.OutOfRangeError)); lost != tc.lost || !lost && (err != nil || string(b.Records[0].Value) != "x") {
					t.Errorf("got %+v, %v", b, err)
				}
			})
		})
	}
}
