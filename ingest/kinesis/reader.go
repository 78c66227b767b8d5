package kinesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// reader delivers the batches of a poller, which runs one response ahead in its own goroutine. A
// Kinesis call can outlast the deadline of a Fetch and must not be restarted each time. A reader
// holds two responses of up to 10 MiB each, plus its queue in the tailer or subscription.
type reader struct {
	lastResponse *atomic.Pointer[time.Time] // result of LastResponse; updated by the poller
	results      chan result
	cancel       context.CancelFunc
	done         chan struct{}
	err          error // the error that stopped the poller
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
	r.lastResponse = &p.lastResponse
	// Only previews, such as ingest.Sample, open a position without a stream identity. They do not
	// use fan-out.
	if s.consumer != nil && from.Stream != "" {
		p.fanOut = s.consumer.fanOut(p.shard)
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

// Fetch implements ingest.Reader. An empty batch signals that the reader is caught up.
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

// LastResponse implements ingest.Reader.
func (r *reader) LastResponse() (time.Time, bool) {
	if at := r.lastResponse.Load(); at != nil {
		return *at, true
	}
	return time.Time{}, true
}

// Close stops the poller and waits for it.
func (r *reader) Close() error {
	r.cancel()
	<-r.done
	return nil
}

// run sends batches until a permanent error occurs or ctx is done.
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

// fetch polls until it has a batch, retrying transient errors.
func (p *poller) fetch(ctx context.Context) (*ingest.RawBatch, error) {
	for attempt := 0; ; {
		if b := p.batches.next(); b != nil {
			return b, nil
		}
		answered := p.responseAt
		p.lastResponse.Store(&answered)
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
		case isPermanent(err):
			return nil, err
		}
		attempt++
		p.report(attempt, err)
		if err := retry.Wait(ctx, backoff(attempt)); err != nil {
			return nil, err
		}
	}
}

const (
	minBackoff = 100 * time.Millisecond
	// maxBackoff caps the retry backoff. It is short so that a persistent error is reported
	// continuously.
	maxBackoff = 4 * time.Second
)

// backoff returns an exponential delay with jitter, so that shards do not retry in lockstep.
func backoff(attempt int) time.Duration {
	d := retry.Delay(attempt-1, minBackoff, maxBackoff)
	return d*3/4 + rand.N(d/2)
}

// isPermanent reports whether retrying cannot fix err.
func isPermanent(err error) bool {
	var gone *ingest.OutOfRangeError
	var other *ingest.ReplacedError
	return errors.As(err, &gone) || errors.As(err, &other) || errors.Is(err, ingest.ErrUnknownPartition)
}

// throttleErrorThreshold is the number of consecutive throttled reads that is reported as an error.
// Occasional throttling is normal with several consumers.
const throttleErrorThreshold = 3

func (p *poller) report(attempt int, err error) {
	if p.src.events == nil {
		return
	}
	if isThrottle(err) {
		p.src.events.Throttled(p.partition)
		if attempt < throttleErrorThreshold {
			return
		}
		err = fmt.Errorf("kinesis: reads of shard %s are throttled (all consumers of a shard share its read limit): %w", p.shard.id, err)
	}
	p.src.events.FetchRetry(p.partition, attempt, err)
}
