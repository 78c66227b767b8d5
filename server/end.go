package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// endTimeout bounds one proposal; consumption goes on when it passes.
const endTimeout = 3 * time.Second

// endPatience is how long a consumer that may read on does nothing but wait for the
// answer: a controller that stands still must not keep new rows from queries.
const endPatience = 100 * time.Millisecond

// asked is a proposal to end the segment whose answer was not taken up yet.
type asked struct {
	reason string
	start  time.Time
	done   chan struct{} // closed when the fields below are set
	res    *pb.EndSegmentResponse
	err    error
}

// end proposes to end the segment where it stands and waits for the answer. It returns
// true when the segment is over here and the next one was begun; false when there was
// no answer, or another replica's proposal won whose end lies further on (the consumer
// goes on).
func (c *consumer) end(ctx context.Context, reason string, partitionDone bool) bool {
	if c.asked != nil && c.answer(ctx, endTimeout) {
		return true
	}
	c.ask(ctx, reason, partitionDone)
	return c.answer(ctx, endTimeout)
}

// endAtThreshold is end for a segment that has reached a threshold. While no answer comes
// the consumer reads on: what it has read behind the end goes to the next segment.
func (c *consumer) endAtThreshold(ctx context.Context, reason string) bool {
	if !readsOn(reason) || c.beyond(hardBound) {
		return c.end(ctx, reason, false)
	}
	c.ask(ctx, reason, false)
	return c.answer(ctx, endPatience)
}

// readsOn tells whether more rows may come to a segment that is due for a reason, and the
// next one would take them over.
func readsOn(reason string) bool {
	return reason == "rows" || reason == "bytes" || reason == "time" || reason == "memory"
}

// ask sends a proposal.
func (c *consumer) ask(ctx context.Context, reason string, partitionDone bool) {
	a := &asked{reason: reason, start: time.Now(), done: make(chan struct{})}
	c.asked, c.lastTry = a, a.start
	c.propose()
	request := c.endRequest(reason, partitionDone)
	safego.Go(&c.srv.wg, func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, endTimeout)
		defer cancel()
		a.res, err = c.srv.cfg.Controller.EndSegment(ctx, request)
		return err
	}, func(err error) {
		a.err = err
		close(a.done)
		c.wake()
	})
}

// answer takes up the answer to the proposal if it comes within patience; the result is
// that of end.
func (c *consumer) answer(ctx context.Context, patience time.Duration) bool {
	a, limit := c.asked, time.NewTimer(patience)
	defer limit.Stop()
	select {
	case <-a.done:
	case <-limit.C:
		return false
	case <-ctx.Done():
		return false
	}
	c.asked = nil
	if a.err != nil {
		c.endFailed(ctx, a.err)
		return false
	}
	c.srv.health.set("controller", "ok")
	c.srv.metrics.steps.WithLabelValues(stepSeal).Observe(time.Since(a.start).Seconds())
	c.srv.metrics.sealed.WithLabelValues(a.reason).Inc()
	return c.ended(a.res, a.reason)
}

// answered tells that the answer to a proposal waits to be taken up.
func (c *consumer) answered() bool {
	if c.asked == nil {
		return false
	}
	select {
	case <-c.asked.done:
		return true
	default:
		return false
	}
}

// propose notes where the segment may turn out to end although no answer says so.
func (c *consumer) propose() {
	if n := len(c.proposals); n == 0 || c.proposals[n-1].end != c.next {
		c.proposals = append(c.proposals, proposal{end: c.next, first: c.seg.FirstSeq + uint64(c.live.Rows())})
	}
}

func (c *consumer) endRequest(reason string, partitionDone bool) *pb.EndSegmentRequest {
	r := &pb.EndSegmentRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: c.srv.cfg.Instance.Id, Segment: c.seg.Name,
		EndOffset: []byte(c.next), EndOffsetText: c.src.FormatOffset(c.next), Rows: uint64(c.live.Rows()),
		Records: c.records, Rejected: c.rejected, PartitionDone: partitionDone,
		TimeMicros: c.srv.cfg.Now().UnixMicro(), Reason: reason, EndMark: c.mark,
	}
	if l := c.leap; l != nil {
		r.Gap, r.NewGeneration, r.Stream, r.EndMark = l.gap(c, r.TimeMicros), l.anew, l.stream, ""
	}
	return r
}

// endFailed notes that a proposal had no answer, or was refused because the
// segment is gone or belongs to another server, which reconcile will see. It
// waits only when the segment must not grow further.
func (c *consumer) endFailed(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	c.srv.metrics.stepErrors.WithLabelValues(stepSeal).Inc()
	c.srv.log.Warn("could not propose segment end", "table", c.table.Name, "segment", c.seg.Name, "err", err)
	refused := errors.Is(err, api.ErrNotFound) || errors.Is(err, api.ErrFenced)
	if !refused {
		c.srv.health.set("controller", err.Error())
	}
	if refused || c.beyond(hardBound) {
		c.setState(consumerRetrying, fmt.Errorf("waiting for the controller: %w", err))
		c.pause(ctx, time.Second)
	}
}

// yieldTime is how long a copy that is behind leaves it to the other replicas to end
// a segment: at its own place they would have to cut off what they have read since.
const yieldTime = 10 * time.Second

// yields tells whether the copy leaves a threshold to others that it reached without
// having the rows for it.
func (c *consumer) yields() bool {
	if len(c.seg.Replicas) < 2 || !c.late && !c.h.cold.Load() {
		c.dueSince = time.Time{}
		return false
	}
	if c.dueSince.IsZero() {
		c.dueSince = time.Now()
	}
	return time.Since(c.dueSince) < yieldTime
}

// beginNext begins the next segment of the partition without waiting for the
// state to show it, with the rows of it that were read already. Where it cannot be
// begun yet, reconcile does it later and reads them again.
func (c *consumer) beginNext(next *pb.Segment, left *leftover) {
	s := c.srv
	if next == nil || next.Status != pb.SegmentStatus_SEGMENT_CONSUMING || !s.placedHere(next) || s.set.get(next.Name) != nil {
		return
	}
	t := s.view.State().Tables[next.TableId]
	if t == nil || t.Def == nil || t.Def.Schema.Version < next.SchemaVersion {
		return
	}
	if err := s.launch(c.rt, t, next, &heritage{left: left, cold: c.h.cold.Load(), refilling: c.h.refilling.Load(), saved: c.h.saved.Load()}); err != nil {
		s.log.Warn("cannot consume next segment yet", "table", t.Name, "segment", next.Name, "err", err)
	}
}

func (s *Server) placedHere(seg *pb.Segment) bool {
	return slices.Contains(seg.Replicas, s.cfg.Instance.Id)
}

// endPartition ends the segment of a partition that has no more records, as
// often as it takes.
func (c *consumer) endPartition(ctx context.Context) (done bool, err error) {
	c.rt.lookNow() // for those that follow it
	for ctx.Err() == nil {
		if c.observedEnd() || c.goal == nil && c.end(ctx, "shard_end", true) {
			return true, nil
		}
		if c.goal == nil {
			c.pause(ctx, time.Second)
		} else if err := c.readAll(); err != nil {
			return false, err
		}
	}
	return false, nil
}
