package ingest

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/safego"
)

// BackgroundReader is a Reader whose batches a goroutine produces, one batch ahead of Fetch. It is for
// sources whose requests can outlast the deadline of a Fetch and must not be restarted each time.
type BackgroundReader struct {
	batches      chan *RawBatch // closed when the goroutine has ended
	err          error          // the goroutine's result; valid once batches is closed
	stop         context.CancelFunc
	lastResponse atomic.Pointer[time.Time]
}

// NewBackgroundReader starts run, which calls Send for each batch until it fails or Close cancels ctx.
// run must return an error, which every later Fetch returns.
func NewBackgroundReader(run func(ctx context.Context, out *BackgroundReader) error) *BackgroundReader {
	ctx, cancel := context.WithCancel(context.Background())
	r := &BackgroundReader{batches: make(chan *RawBatch), stop: cancel}
	r.SetLastResponse(time.Time{})
	safego.Go(nil, func() error { return run(ctx, r) }, func(err error) {
		r.err = err
		close(r.batches)
	})
	return r
}

// Send waits until Fetch has taken b.
func (r *BackgroundReader) Send(ctx context.Context, b *RawBatch) error {
	select {
	case r.batches <- b:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// SetLastResponse sets the result of LastResponse.
func (r *BackgroundReader) SetLastResponse(at time.Time) { r.lastResponse.Store(&at) }

// Fetch implements Reader.
func (r *BackgroundReader) Fetch(ctx context.Context) (*RawBatch, error) {
	select {
	case b, ok := <-r.batches:
		if !ok {
			return nil, r.err
		}
		return b, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// LastResponse implements Reader.
func (r *BackgroundReader) LastResponse() time.Time { return *r.lastResponse.Load() }

// Close implements Reader. It waits until the goroutine has ended.
func (r *BackgroundReader) Close() error {
	r.stop()
	for range r.batches { //nolint:revive // until the goroutine has ended
	}
	return nil
}
