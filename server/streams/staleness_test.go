package streams

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// scriptedStream is a source whose only reader returns the responses that a test gives it.
type scriptedStream struct {
	ingest.Source
	batches chan *ingest.RawBatch
	heard   atomic.Pointer[time.Time]
}

func (s *scriptedStream) Open(context.Context, uint32, ingest.Position) (ingest.Reader, error) {
	return s, nil
}

func (s *scriptedStream) Close() error { return nil }

func (s *scriptedStream) LastResponse() time.Time { return *s.heard.Load() }

func (s *scriptedStream) Fetch(ctx context.Context) (*ingest.RawBatch, error) {
	select {
	case b := <-s.batches:
		return b, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestStalenessTracker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tick = 500 * time.Millisecond
		stream, tracker := &scriptedStream{batches: make(chan *ingest.RawBatch)}, &StalenessTracker{currentAt: time.Now()}
		stream.heard.Store(&time.Time{})
		r := Reader{Tracker: tracker, src: &Conn{Source: stream}}
		if err := r.Open(t.Context(), ingest.Position{Offset: "0"}); err != nil {
			t.Fatal(err)
		}
		go func() {
			for t.Context().Err() == nil {
				r.Fetch(t.Context())
			}
		}()
		check := func(what string, want time.Duration) {
			t.Helper()
			synctest.Wait()
			if got := tracker.Staleness(); got != want {
				t.Errorf("%s: got %v, want %v", what, got, want)
			}
		}
		respond := func(b *ingest.RawBatch) {
			time.Sleep(tick)
			stream.heard.Store(new(time.Now()))
			if b != nil {
				stream.batches <- b
			}
		}
		respond(nil)
		check("an idle stream", 0)
		time.Sleep(20 * tick)
		check("a silent stream", 20*tick)
		respond(nil)
		check("the first response may carry a backlog", 21*tick)
		respond(&ingest.RawBatch{Next: "2", HighWatermark: "4", Lag: 2})
		check("a backlog", 22*tick)
		respond(&ingest.RawBatch{Next: "4", HighWatermark: "6", Lag: 2})
		check("the end that the stream had one response ago", tick)
		respond(&ingest.RawBatch{Next: "6", HighWatermark: "6"})
		check("the end", 0)
		respond(nil)
		tracker.FetchFailed()
		check("an error", tick)
		time.Sleep(20 * tick)
		respond(nil)
		check("one empty response", 22*tick)
		respond(nil)
		check("two empty responses", 0)
		respond(&ingest.RawBatch{Next: "7", Lag: -1, LagMillis: 100})
		check("a lag in time", 100*time.Millisecond)
	})
}

// The consumers of two consecutive segments share a tracker, and can both be fetching.
func TestOverlappingFetches(t *testing.T) {
	stream, tracker, now := &scriptedStream{}, &StalenessTracker{}, time.Now()
	stream.heard.Store(&now)
	tracker.beginFetch(stream)
	tracker.beginFetch(stream)
	tracker.endFetch(stream, nil, true)
	tracker.endFetch(stream, &ingest.RawBatch{Next: "1"}, false)
	tracker.beginFetch(stream)
	if staleness := tracker.Staleness(); staleness > time.Since(now) {
		t.Errorf("the partition is %v behind", staleness)
	}
}
