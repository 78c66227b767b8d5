package kinesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// reader hands over what its poller fetched. The poller runs ahead by one
// answer, and on its own: a call to Kinesis may take longer than the caller of
// Fetch waits, and must not be begun anew each time. A reader's memory is that
// of two answers, each of at most 10 MiB of records, and what waits for it in the
// shard's feed or subscription.
type reader struct {
	heard   *atomic.Pointer[time.Time] // the poller's
	results chan result
	cancel  context.CancelFunc
	done    chan struct{}
	err     error // of the poller's end
}

// result is a batch, or the error that ended the poller.
type result struct {
	batch *ingest.RawBatch
	err   error
}

// Open begins to read a shard at a position.
func (s *Source) Open(_ context.Context, partition uint32, from ingest.Position) (ingest.Reader, error) {
	at, err := decodeOffset(from.Offset)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &reader{results: make(chan result), cancel: cancel, done: make(chan struct{})}
	p := &poller{src: s, partition: partition, shard: s.stream.shard(s.shardID(partition)), identity: from.Stream, at: at, ended: at.kind == atEnd}
	r.heard = &p.heard
	// Who names no stream only looks at it, as for a sample.
	if s.consumer != nil && from.Stream != "" {
		p.tap = s.consumer.tap(p.shard)
	}
	p.shard.pollers.Add(1)
	safego.Daemon(nil, func() {
		defer close(r.done)
		defer p.shard.pollers.Add(-1)
		defer p.leaveSubscription()
		defer p.leave()
		p.run(ctx, r.results)
	})
	return r, nil
}

// Fetch waits for records. A batch without records tells that the reader has
// come to the end of the shard, or is still there.
func (r *reader) Fetch(ctx context.Context) (*ingest.RawBatch, error) {
	if r.err != nil {
		return nil, r.err
	}
	select {
	case res := <-r.results:
		r.err = res.err
		return res.batch, res.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Heard implements ingest.Listener.
func (r *reader) Heard() time.Time {
	if at := r.heard.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// Close ends the reader.
func (r *reader) Close() error {
	r.cancel()
	<-r.done
	return nil
}

// run fetches batches until something final happens or ctx ends.
func (p *poller) run(ctx context.Context, out chan<- result) {
	for {
		var b *ingest.RawBatch
		err := safego.Call(func() (err error) {
			b, err = p.fetch(ctx)
			return err
		})
		if ctx.Err() != nil {
			return
		}
		select {
		case out <- result{b, err}:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// fetch polls until there is something to tell. Passing faults are waited out.
func (p *poller) fetch(ctx context.Context) (*ingest.RawBatch, error) {
	for attempt := 0; ; {
		if b := p.batches.next(); b != nil {
			return b, nil
		}
		answered := p.answered
		p.heard.Store(&answered)
		if p.ended {
			return nil, ingest.ErrEndOfPartition
		}
		b, err := p.poll(ctx)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err == nil && b != nil:
			return b, nil
		case err == nil:
			attempt = 0
			continue
		case isFinal(err):
			return nil, err
		}
		attempt++
		p.report(attempt, err)
		if err := pause(ctx, backoff(attempt)); err != nil {
			return nil, err
		}
	}
}

const (
	minPause = 100 * time.Millisecond
	// maxPause is so short that a fault which lasts is told without a break.
	maxPause = 4 * time.Second
)

// backoff doubles from try to try, and scatters, so that the shards of a stream
// do not come back together.
func backoff(attempt int) time.Duration {
	d := min(minPause<<min(attempt-1, 8), maxPause)
	return d*3/4 + rand.N(d/2)
}

func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// isFinal tells errors that waiting does not mend.
func isFinal(err error) bool {
	var gone *ingest.OutOfRangeError
	var other *ingest.ReplacedError
	return errors.As(err, &gone) || errors.As(err, &other) || errors.Is(err, ingest.ErrUnknownPartition)
}

// patience is how many refusals in a row are the ordinary business of a shard
// with several readers. More are shown as a fault.
const patience = 3

func (p *poller) report(attempt int, err error) {
	if p.src.events == nil {
		return
	}
	if isThrottle(err) {
		p.src.events.Throttled(p.partition)
		if attempt < patience {
			return
		}
		err = fmt.Errorf("kinesis: reads of shard %s are throttled (all consumers of a shard share its read limit): %w", p.shard.id, err)
	}
	p.src.events.FetchRetry(p.partition, attempt, err)
}
