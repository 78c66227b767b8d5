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
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestTrimmedRecordsAreReported(t *testing.T) {
	b := newFixture(t, 1)
	b.put(0, 10)
	b.src.limit = 4
	r := b.open(0, trimHorizon)
	_, last := b.read(r, 4)
	stood := last.Next
	b.trim(6)
	out := b.lost(b.open(0, stood))

	// Reading can resume after the gap.
	values, _ := b.read(b.open(0, out.Earliest), 4)
	expect(t, "values", values, numbers(6, 4))

	// Once a reader has reported the data loss, later fetches report it again.
	gone := b.open(0, stood)
	b.lost(gone)
	b.lost(gone)
}

// idle fetches a batch without records and returns its position.
func (b *fixture) idle(r ingest.Reader) ingest.Offset {
	b.t.Helper()
	batch, err := r.Fetch(b.ctx)
	b.must(err)
	if len(batch.Records) > 0 || batch.Lag != 0 || batch.LagMillis != 0 {
		b.t.Fatalf("not idle: %+v", batch)
	}
	return batch.Next
}

func TestIdleShardLosesNothing(t *testing.T) {
	b := newFixture(t, 1)
	b.put(0, 3)
	r := b.open(0, trimHorizon)
	_, last := b.read(r, 3)
	stood := last.Next
	var at ingest.Offset
	for range 3 {
		// Each step expires the shard iterators. From the second step on, the last consumed record
		// is also past the 24-hour retention.
		b.clock.advance(20 * time.Hour)
		b.fake.Trim(b.stream, b.clock.Now().Add(-24*time.Hour))
		next := b.idle(r)
		if next <= stood || next <= at {
			t.Errorf("%s does not follow %s", b.src.FormatOffset(next), b.src.FormatOffset(at))
		}
		at = next
	}
	fresh, old := b.open(0, at), b.open(0, stood)
	b.put(3, 1)
	for _, r := range []ingest.Reader{r, fresh} {
		values, _ := b.read(r, 1)
		expect(t, "values", values, numbers(3, 1))
	}
	// A position that was not refreshed for a day may have lost records.
	b.lost(old)
	expect(t, "retries", b.events.retries, 0)
}

func TestStartInTheUnreadPast(t *testing.T) {
	b := newFixture(t, 1)
	latest, err := b.src.Resolve(b.ctx, 0, ingest.Start{Kind: ingest.StartLatest})
	b.must(err)
	b.put(0, 8)
	b.trim(5)
	out := b.lost(b.open(0, latest))
	values, _ := b.read(b.open(0, out.Earliest), 3)
	expect(t, "values", values, numbers(5, 3))

	// Resolving the same timestamp now gives the trim horizon.
	from, err := b.src.Resolve(b.ctx, 0, ingest.Start{Kind: ingest.StartTimestamp, Timestamp: startMillis})
	b.must(err)
	expect(t, "start", strings.HasPrefix(b.src.FormatOffset(from), "TRIM_HORIZON@"), true)
	values, _ = b.read(b.open(0, from), 3)
	expect(t, "values", values, numbers(5, 3))
}

func TestExplicitOffsetThatWasTrimmed(t *testing.T) {
	b := newFixture(t, 1)
	seqs := b.put(0, 4)
	b.trim(2)
	b.lost(b.open(0, b.at(seqs[0])))
	b.lost(b.open(0, b.at(seqs[1]+"+")))
	values, _ := b.read(b.open(0, b.at(seqs[2])), 2)
	expect(t, "values", values, numbers(2, 2))
}

// awaitRetries waits until the source has reported n retries in total.
func (b *fixture) awaitRetries(n int) {
	b.t.Helper()
	testutil.Eventually(b.t, func() error {
		if got := b.events.retryCount(); got < n {
			return fmt.Errorf("the source has reported %d retries, want %d", got, n)
		}
		return nil
	})
}

func TestStreamRecreated(t *testing.T) {
	b := newFixture(t, 1)
	b.put(0, 3)
	_, last := b.read(b.open(0, trimHorizon), 3)
	_, err := b.client.DeleteStream(b.ctx, &kinesis.DeleteStreamInput{StreamName: &b.stream})
	b.must(err)
	r := b.open(0, trimHorizon)
	b.awaitRetries(1) // the reader waits for the stream
	b.create(1)
	b.put(10, 9)
	values, _ := b.read(r, 9)
	expect(t, "values", values, numbers(10, 9))

	// A sequence number beyond the new stream's end is invalid.
	p, err := decodeOffset(last.Next)
	b.must(err)
	p.seq.Lsh(p.seq, 1)
	before := b.events.retryCount()
	stray := b.open(0, p.offset())
	b.awaitRetries(before + 1)
	ctx, cancel := context.WithTimeout(b.ctx, time.Millisecond)
	defer cancel()
	if _, err := stray.Fetch(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

func TestClosedShardTrimmedWhole(t *testing.T) {
	b := newFixture(t, 1)
	b.put(0, 4)
	b.src.limit = 2
	_, last := b.read(b.open(0, trimHorizon), 2)
	stood := last.Next
	b.split("shardId-000000000000")
	b.trim(4)
	out := b.lost(b.open(0, stood))
	if _, err := b.open(0, out.Earliest).Fetch(b.ctx); !errors.Is(err, ingest.ErrEndOfPartition) {
		t.Errorf("fetch after the gap: %v", err)
	}
}
