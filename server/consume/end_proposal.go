package consume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/streams"
)

// endResponseWait is how long a consumer blocks on an end proposal before it continues reading, so
// that a stalled controller does not delay new rows.
const endResponseWait = 100 * time.Millisecond

// endCall is an EndSegment request whose response has not been handled.
type endCall struct {
	reason string
	start  time.Time
	done   chan struct{} // closed when the fields below are set
	res    *pb.EndSegmentResponse
	err    error
}

// end proposes to end the segment at the current offset and waits for the response. It returns true
// if the segment is complete. It returns false if the request failed or a later end offset won, and
// the consumer then continues.
func (c *Consumer) end(ctx context.Context, reason string, partitionDone bool) bool {
	if c.pendingEnd != nil && c.awaitEndResponse(ctx, instance.ProposeTimeout) {
		return true
	}
	c.sendEnd(ctx, reason, partitionDone)
	return c.awaitEndResponse(ctx, instance.ProposeTimeout)
}

// endAtThreshold is like end, but continues reading if the response is slow. Rows past the agreed
// end are carried over to the next segment.
func (c *Consumer) endAtThreshold(ctx context.Context, reason string) bool {
	if !canCarryOver(reason) || c.exceeds(hardBound) {
		return c.end(ctx, reason, false)
	}
	c.sendEnd(ctx, reason, false)
	return c.awaitEndResponse(ctx, endResponseWait)
}

// canCarryOver reports whether a segment that ends for this reason may keep reading and pass the
// surplus to the next segment.
func canCarryOver(reason string) bool {
	return reason == "rows" || reason == "bytes" || reason == "time" || reason == "memory"
}

// sendEnd sends an end proposal asynchronously.
func (c *Consumer) sendEnd(ctx context.Context, reason string, partitionDone bool) {
	a := &endCall{reason: reason, start: time.Now(), done: make(chan struct{})}
	c.pendingEnd, c.lastTry = a, a.start
	c.recordProposal()
	request := c.endRequest(reason, partitionDone)
	safego.Go(&c.env.WG, func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, instance.ProposeTimeout)
		defer cancel()
		a.res, err = c.env.Controller.EndSegment(ctx, request)
		return err
	}, func(err error) {
		a.err = err
		close(a.done)
		c.wake()
	})
}

// awaitEndResponse handles the response to the pending proposal if it arrives in time. Its result
// has the same meaning as that of end.
func (c *Consumer) awaitEndResponse(ctx context.Context, patience time.Duration) bool {
	a, limit := c.pendingEnd, time.NewTimer(patience)
	defer limit.Stop()
	select {
	case <-a.done:
	case <-limit.C:
		return false
	case <-ctx.Done():
		return false
	}
	c.pendingEnd = nil
	if a.err != nil {
		c.endFailed(ctx, a.err)
		return false
	}
	c.env.Health.Set("controller", "ok")
	c.env.Metrics.Steps.WithLabelValues(metrics.StepSeal).Observe(time.Since(a.start).Seconds())
	c.env.Metrics.Sealed.WithLabelValues(a.reason).Inc()
	return c.applyEnd(a.res, a.reason)
}

// hasEndResponse reports whether the pending proposal has finished.
func (c *Consumer) hasEndResponse() bool {
	if c.pendingEnd == nil {
		return false
	}
	select {
	case <-c.pendingEnd.done:
		return true
	default:
		return false
	}
}

// recordProposal remembers the current offset as a possible end, since a proposal can win even if
// its response is lost.
func (c *Consumer) recordProposal() {
	if n := len(c.proposals); n == 0 || c.proposals[n-1].end != c.next {
		c.proposals = append(c.proposals, proposal{end: c.next, first: c.seg.FirstSeq + uint64(c.live.Rows())})
	}
}

func (c *Consumer) endRequest(reason string, partitionDone bool) *pb.EndSegmentRequest {
	r := &pb.EndSegmentRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: c.env.Instance.Id, Segment: c.seg.Name,
		EndOffset: []byte(c.next), EndOffsetText: c.src.FormatOffset(c.next), Rows: uint64(c.live.Rows()),
		Records: c.records, Rejected: c.rejected, PartitionDone: partitionDone,
		TimeMicros: c.env.Now().UnixMicro(), Reason: reason, EndMark: c.mark,
	}
	if l := c.pendingSkip; l != nil {
		r.Gap, r.NewGeneration, r.Stream, r.EndMark = l.gap(c, r.TimeMicros), l.newGeneration, l.stream, ""
	}
	return r
}

// endFailed handles a failed proposal. It pauses if the segment must not grow further, or if the
// segment was deleted or reassigned, which the reconcile loop will notice.
func (c *Consumer) endFailed(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	c.env.Metrics.StepErrors.WithLabelValues(metrics.StepSeal).Inc()
	c.env.Log.Warn("could not propose segment end", "table", c.table.Name, "segment", c.seg.Name, "err", err)
	refused := errors.Is(err, api.ErrNotFound) || errors.Is(err, api.ErrFenced)
	if !refused {
		c.env.Health.Set("controller", err.Error())
	}
	if refused || c.exceeds(hardBound) {
		c.setState(streams.ConsumerRetrying, fmt.Errorf("waiting for the controller: %w", err))
		c.pause(ctx, time.Second)
	}
}

// yieldTime is how long a lagging replica lets the others end a segment. Its own end offset would
// force them to truncate.
const yieldTime = 10 * time.Second

// defersToReplicas reports whether this replica lags and should leave a time or schema threshold to
// the others for now.
func (c *Consumer) defersToReplicas() bool {
	if len(c.seg.Replicas) < 2 || !c.backlogged && !c.h.Cold.Load() {
		c.dueSince = time.Time{}
		return false
	}
	if c.dueSince.IsZero() {
		c.dueSince = time.Now()
	}
	return time.Since(c.dueSince) < yieldTime
}

// startNext starts the partition's next segment with the carried-over rows, without waiting for the
// view to show the segment. If it cannot, the reconcile loop starts the segment later and the rows
// are reread.
func (c *Consumer) startNext(next *pb.Segment, left *carryOver) {
	s := c.svc
	if next == nil || next.Status != pb.SegmentStatus_SEGMENT_CONSUMING || !s.env.Assigned(next) || s.segments.Get(next.Name) != nil {
		return
	}
	t := s.env.View.State().Tables[next.TableId]
	if t == nil || t.Def == nil || t.Def.Schema.Version < next.SchemaVersion {
		return
	}
	if err := s.launch(c.rt, t, next, &handoff{carried: left, cold: c.h.Cold.Load(), refilling: c.h.Refilling.Load(), saved: c.h.Saved.Load()}); err != nil {
		s.env.Log.Warn("cannot consume next segment yet", "table", t.Name, "segment", next.Name, "err", err)
	}
}

// endPartition ends the last segment of a closed partition, retrying until it succeeds.
func (c *Consumer) endPartition(ctx context.Context) (done bool, err error) {
	c.rt.requestDiscovery() // discover the child partitions
	for ctx.Err() == nil {
		if c.completeIfEnded() || c.goal == nil && c.end(ctx, "shard_end", true) {
			return true, nil
		}
		if c.goal == nil {
			c.pause(ctx, time.Second)
		} else if err := c.advanceToGoal(); err != nil {
			return false, err
		}
	}
	return false, nil
}

// proposal is an end offset that this replica has proposed.
type proposal struct {
	end   ingest.Offset
	first uint64 // sequence number of the next segment if it begins here
	// marks are the sequence marks that the next segment would have.
	marks []segment.SeqMark
}
