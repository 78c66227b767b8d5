package consume

import (
	"context"
	"errors"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/streams"
)

// segmentSink appends the records of a partition to a consumer's segment.
type segmentSink struct{ *Consumer }

// Start implements streams.Sink. An ended segment completes, and an empty one pauses, even if the stream
// is unreachable.
func (c segmentSink) Start(ctx context.Context) (at ingest.Position, ready bool, err error) {
	c.keys.TryAdvance(c.live) // index the restored rows even if no record arrives
	if c.waitToComplete(ctx) {
		return at, false, nil
	}
	if c.completeIfEnded() {
		return at, false, streams.ErrDone
	}
	if !c.completion.catchingUp() && c.pausedAndEmpty() {
		c.waitPaused(ctx)
		return at, false, nil
	}
	src, err := c.reader.Connect(ctx)
	if err == nil {
		c.src = src
		err = c.boundWatermark(ctx)
	}
	return c.position(), err == nil, err
}

// Prepare implements streams.Sink. It ends the segment when that is due, and applies backpressure.
func (c segmentSink) Prepare(ctx context.Context) (timeout time.Duration, err error) {
	if c.waitToComplete(ctx) {
		return 0, nil
	}
	if c.completeIfEnded() {
		return 0, streams.ErrDone
	}
	c.adoptBlocks()
	c.h.Account(c.heldBytes()) // queries grow the cache of JSON paths, even if no rows arrive
	c.keys.TryAdvance(c.live)  // the primary-key index may have been locked after the last batch
	if c.reconnect.Swap(false) {
		c.reader.Close()
		return 0, nil
	}
	if c.completion.catchingUp() {
		if c.svc.isTooLarge(c.completion.goal, c.live) {
			c.abandon(c.completion.goal, errTooLarge) // its replay splits it, unless another replica has built it
			return 0, streams.ErrDone
		}
		if c.waitToRefetch(ctx) {
			return 0, nil
		}
		return c.pollTimeout(), nil
	}
	if c.completion.hasResponse() && c.awaitEndResponse(ctx, instance.ProposeTimeout) {
		return 0, streams.ErrDone
	}
	if reason := c.flushReason(); reason != "" && c.endAtThreshold(ctx, reason) {
		return 0, streams.ErrDone
	}
	if c.copyFromServing(ctx, c.progress.Err()) { // Kafka's reader waits for a deleted topic to return
		return 0, streams.ErrDone
	}
	if to := c.skipTo(); to != "" {
		return 0, c.skip(ctx, to)
	}
	if c.paused() {
		c.waitPaused(ctx)
		return 0, nil
	}
	if c.waitIfOutdated(ctx) || c.waitForMemory(ctx) || c.waitToRefetch(ctx) || c.waitForKeyIndex(ctx) || c.completion.hasResponse() {
		return 0, nil
	}
	return c.pollTimeout(), nil
}

// pollTimeout returns how long a fetch may wait, which is not beyond the flush deadline.
func (c *Consumer) pollTimeout() time.Duration {
	period := time.Second
	if schema.IsWritePartition(c.seg.Partition) {
		// A commit wakes the reader immediately, so a longer timeout adds no latency.
		period *= instance.PollMultiplier(c.env.View.State())
	}
	wait := c.reader.PollTimeout(period)
	if !c.isEmpty() && !c.completion.catchingUp() {
		wait = min(wait, max(time.Until(c.flushDeadline()), 10*time.Millisecond))
	}
	return wait
}

// Append implements streams.Sink. It publishes the rows of a batch together with its offset.
func (c segmentSink) Append(ctx context.Context, b *ingest.RawBatch) (records int, err error) {
	if !c.agreeOnFirstRecord(ctx, b) {
		return 0, nil
	}
	if c.completion.catchingUp() {
		b = truncateBatch(b, ingest.Offset(c.completion.goal.EndOffset))
	} else if seg := c.endReachedInState(); seg != nil {
		c.NotifyEnded(seg)
		return 0, nil
	} else if c.outdated() {
		// Keep the batch. This segment still needs it if another replica picks an end offset after
		// these records.
		c.reader.Unread(b)
		return 0, nil
	} else if ok, err := c.keysAreInPlace(ctx, b); !ok {
		c.reader.Unread(b)
		return 0, err
	}
	defer c.reader.ReleaseRows()
	err = c.reader.WithCPUSlot(b, func() (err error) { b, err = c.appendWithinLimit(ctx, b); return err })
	if errors.Is(err, errSplit) {
		return 0, nil
	}
	if errors.Is(err, errMemory) {
		c.reader.Unread(b)
		c.pauseForMemory(ctx)
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	if c.firstRecordMicros.Load() == 0 && len(b.Records) > 0 {
		c.firstRecordMicros.Store(min(b.Records[0].Timestamp, time.Now().UnixMicro()))
	}
	c.keys.TryAdvance(c.live)
	c.checkWatermark(b)
	if c.refilled() {
		c.endRefill()
	}
	c.svc.segments.NotifyRows()
	c.env.Metrics.Rows.WithLabelValues(metrics.TableLabel(c.rt.Def().Name)).Add(float64(c.out.Rows.N))
	c.reportLateRows()
	if !streams.IsBacklog(b) {
		c.markCaughtUp()
	}
	c.followServing(ctx)
	summary := c.reader.Summarize(b, c.out.Rows.N, c.rejections)
	c.progress.Record(&summary)
	c.reader.ObserveFields(c.table.Schema, &c.out)
	c.rt.AddUnknownColumns(c.table.Schema, &c.out)
	if schema.IsWritePartition(c.seg.Partition) {
		c.out.Runs = nil // a block's values are not reused, and an idle consumer must not keep them
	}
	c.reader.ReleaseRows()
	c.markHealthy(ctx)
	return len(b.Records), nil
}

// CaughtUp implements streams.Sink.
func (c segmentSink) CaughtUp(time.Time) { c.markCaughtUp() }

// Recover implements streams.Sink.
func (c segmentSink) Recover(ctx context.Context, err error) error {
	var out *ingest.OutOfRangeError
	var other *ingest.ReplacedError
	switch {
	case !c.completion.catchingUp() && errors.As(err, &out) && c.completeIfDurable():
		return streams.ErrDone
	case errors.Is(err, ingest.ErrEndOfPartition):
		return c.endPartition(ctx)
	case c.completion.catchingUp() && (errors.As(err, &out) || errors.As(err, &other)):
		c.abandon(c.completion.goal, err)
		return streams.ErrDone
	case errors.As(err, &out):
		return c.handleOutOfRange(ctx, out)
	case errors.As(err, &other):
		return c.switchStream(ctx, other)
	case c.h.Refilling.Load() && c.copyJournalFromPeer(ctx):
		// The block could not be fetched, but another replica had the rows in its journal.
		return streams.ErrDone
	case c.copyFromServing(ctx, err):
		return streams.ErrDone
	case errors.Is(err, ingest.ErrUnknownPartition):
		c.clearUnknownWatermark()
	}
	return err
}

// RateLimit implements streams.Sink. A replica that is catching up to the end of its segment, or with
// the serving replicas, has no limit.
func (c segmentSink) RateLimit() float64 {
	limit, t := c.streamConfig().RowsPerSecond, c.env.View.State().Tables[c.table.ID]
	if t == nil || c.completion.catchingUp() || c.trailing && c.h.Cold.Load() {
		return 0
	}
	return limit / float64(max(len(t.Partitions), 1))
}

// Interrupted implements streams.Sink. It reports whether the consumer has yet to act on its segment's end.
func (c segmentSink) Interrupted() bool {
	return c.endedSeg.Load() != nil && !c.completion.catchingUp()
}
