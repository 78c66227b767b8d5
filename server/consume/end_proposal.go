package consume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/streams"
)

// endResponseWait is how long a consumer waits for the controller's response to EndSegment before
// it continues reading, so that a stalled controller does not delay new rows.
const endResponseWait = 100 * time.Millisecond

// end proposes to end the segment at the current offset and waits for the response. It returns true
// if the segment is complete. It returns false if the request failed or a later end offset won, and
// the consumer then continues.
func (c *Consumer) end(ctx context.Context, reason string, partitionDone bool) bool {
	if c.completion.pending != nil && c.awaitEndResponse(ctx, instance.ProposeTimeout) {
		return true
	}
	c.sendEnd(ctx, reason, partitionDone)
	return c.awaitEndResponse(ctx, instance.ProposeTimeout)
}

// endAtThreshold is like end, but continues reading if the response is slow. Rows past the agreed
// end are carried over to the next segment.
func (c *Consumer) endAtThreshold(ctx context.Context, reason string) bool {
	if !canCarryOver(reason) || c.exceedsThreshold(maxThresholdMultiple) {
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

// sendEnd proposes to the controller that the segment end. It does not wait for the response.
func (c *Consumer) sendEnd(ctx context.Context, reason string, partitionDone bool) {
	a := c.completion.propose(reason, time.Now())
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
		c.reader.Wake()
	})
}

// awaitEndResponse handles the response to the pending EndSegment request if it arrives in time. It
// returns true if the segment is complete.
func (c *Consumer) awaitEndResponse(ctx context.Context, timeout time.Duration) bool {
	a, limit := c.completion.pending, time.NewTimer(timeout)
	defer limit.Stop()
	select {
	case <-a.done:
	case <-limit.C:
		return false
	case <-ctx.Done():
		return false
	}
	c.completion.responseHandled()
	if a.err != nil {
		c.endFailed(ctx, a.err)
		return false
	}
	c.env.Health.Set("controller", "ok")
	c.env.Metrics.Steps.WithLabelValues(metrics.StepSeal).Observe(time.Since(a.start).Seconds())
	c.env.Metrics.Sealed.WithLabelValues(a.reason).Inc()
	return c.applyEnd(a.res, a.reason)
}

func (c *Consumer) endRequest(reason string, partitionDone bool) *pb.EndSegmentRequest {
	r := &pb.EndSegmentRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: c.env.Instance.Id, Segment: c.seg.Name,
		EndOffset: []byte(c.next), EndOffsetText: c.src.FormatOffset(c.next), Rows: uint64(c.live.Rows()),
		Records: c.records, Rejected: c.rejected, PartitionDone: partitionDone,
		TimeMicros: time.Now().UnixMicro(), Reason: reason, EndMark: c.mark,
		QueriedPaths: c.env.QueriedPaths.Of(c.seg.TableId, time.Now()),
	}
	if s := c.pendingSkip; s != nil {
		r.Gap, r.NewGeneration, r.Stream, r.EndMark = s.gap(c, r.TimeMicros), s.newGeneration, s.stream, ""
	}
	return r
}

// endFailed handles a failed proposal. It pauses if the segment must not grow further, or if the
// segment was deleted or reassigned, which the reconcile loop will notice.
func (c *Consumer) endFailed(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	if !errors.Is(err, api.ErrNotFound) { // DROP TABLE and TRUNCATE can delete the segment at any time
		c.env.Metrics.StepErrors.WithLabelValues(metrics.StepSeal).Inc()
		c.env.Log.Warn("could not propose the segment's end offset to the controller", "table", c.table.Name, "segment", c.seg.Name, "err", err)
	}
	refused := errors.Is(err, api.ErrNotFound) || errors.Is(err, api.ErrFenced)
	if !refused {
		c.env.Health.Set("controller", err.Error())
	}
	if refused || c.exceedsThreshold(maxThresholdMultiple) {
		c.progress.SetState(streams.ConsumerRetrying, fmt.Errorf("waiting for the controller: %w", err))
		c.reader.Sleep(ctx, time.Second)
	}
}

// defersToReplicas reports whether this replica is lagging and should, for now, let another replica
// end a segment that is due because of its age, a schema change or a forced commit.
func (c *Consumer) defersToReplicas() bool {
	return c.completion.shouldDeferProposal(len(c.seg.Replicas) > 1 && (c.reader.Backlogged() || c.h.Cold.Load()), time.Now())
}

// startNext starts the partition's next segment with the carried-over rows, without waiting for the
// view to show the segment. If it cannot, the reconcile loop starts the segment later and the rows
// are reread.
func (c *Consumer) startNext(next *pb.Segment, carried *carryOver) {
	s := c.svc
	if next == nil || next.Status != pb.SegmentStatus_SEGMENT_CONSUMING || !s.env.Assigned(next) {
		return
	}
	// Another replica may have ended the next segment already, and a task may be rebuilding it here.
	// Only one of the two may own its journal and its handle.
	if !s.env.Tasks.Begin(next.Name) {
		return
	}
	defer s.env.Tasks.End(next.Name, nil)
	t := s.env.View.State().Tables[next.TableId]
	if t == nil || t.Def == nil || t.Def.Schema.Version < next.SchemaVersion {
		return
	}
	if err := s.launch(c.rt, t, next, &handoff{carried: carried, cold: c.h.Cold.Load(), refilling: c.h.Refilling.Load(), saved: c.h.Saved.Load()}); err != nil {
		s.env.Log.Warn("cannot consume next segment yet", "table", t.Name, "segment", next.Name, "err", err)
	}
}

// endPartition ends the last segment of a closed partition, retrying until it succeeds. Its children are registered
// first, or a purge would find no partition to wait for, and miss their records.
func (c *Consumer) endPartition(ctx context.Context) error {
	c.rt.stream.RequestDiscovery()
	if !c.completion.catchingUp() {
		if ok, err := c.awaitChildren(ctx); !ok {
			return err // the reader starts again, so the segment can still be sealed or paused
		}
	}
	for ctx.Err() == nil {
		if c.completeIfEnded() || !c.completion.catchingUp() && c.end(ctx, "shard_end", true) {
			return streams.ErrDone
		}
		if !c.completion.catchingUp() {
			c.reader.Sleep(ctx, time.Second)
		} else if err := c.advanceTo(ingest.Offset(c.completion.goal.EndOffset)); err != nil {
			return err
		}
	}
	return nil
}

// awaitChildren waits briefly for the registration of the closed partition's children, and reports whether it is complete.
func (c *Consumer) awaitChildren(ctx context.Context) (bool, error) {
	parts, err := c.rt.stream.PartitionsAsOf(ctx, time.Now())
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err = c.env.View.WaitFor(ctx, func(st *clusterview.State) bool {
		t := st.Tables[c.table.ID]
		return t == nil || !slices.ContainsFunc(parts, func(p ingest.Partition) bool {
			return slices.Contains(p.Parents, c.seg.Partition) && t.Partitions[p.ID] == nil
		})
	})
	return err == nil, nil
}
