package kinesis

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// Open begins to read a shard at a position. The reader holds two responses, of about 2 MiB each in a backlog, and shares
// the buffer of a subscription. An empty batch signals that it is caught up.
func (s *Source) Open(_ context.Context, partition uint32, from ingest.Position) (ingest.Reader, error) {
	at, err := decodeOffset(from.Offset)
	if err == nil && at.kind == atHorizon && from.Mark != "" { // see ingest.RawBatch.StartMark
		at, err = sequencePosition(from.Mark)
	}
	if err != nil {
		return nil, err
	}
	p := &poller{src: s, partition: partition, shard: s.stream.shard(s.shardID(partition)), identity: from.Stream, at: at, ended: at.kind == atEnd}
	// Only previews, such as ingest.Sample, open a position without a stream identity. They do not
	// use fan-out.
	if s.consumer != nil && from.Stream != "" {
		p.fanOut = s.consumer.fanOut(p.shard)
	}
	p.shard.pollers.Add(1)
	return ingest.NewBackgroundReader(p.run), nil
}

// run sends batches until a permanent error occurs or ctx is done.
func (p *poller) run(ctx context.Context, out *ingest.BackgroundReader) error {
	defer p.shard.pollers.Add(-1)
	defer p.leave()
	for {
		b, err := p.fetch(ctx, out)
		if err == nil {
			err = out.Send(ctx, b)
		}
		if err != nil {
			return err
		}
	}
}

// fetch polls until it has a batch, retrying transient errors.
func (p *poller) fetch(ctx context.Context, out *ingest.BackgroundReader) (*ingest.RawBatch, error) {
	for attempt := 0; ; {
		if b := p.batches.next(); b != nil {
			return b, nil
		}
		out.SetLastResponse(p.responseAt)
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
	return retry.Jitter(retry.Delay(attempt-1, minBackoff, maxBackoff))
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
	if p.src.onRetry == nil || isThrottle(err) && attempt < throttleErrorThreshold {
		return
	}
	if isThrottle(err) {
		err = fmt.Errorf("kinesis: reads of shard %s are throttled (all consumers of a shard share its read limit): %w", p.shard.id, err)
	}
	p.src.onRetry(p.partition, attempt, err)
}
