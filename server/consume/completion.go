package consume

import (
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/server/streams"
)

// Segment completion. Each replica consumes independently and proposes an end offset when it
// reaches a threshold. The Raft log accepts the first proposal. Decoding is deterministic, so all
// replicas have the same rows up to that offset. A replica that is ahead truncates its segment and
// carries the surplus over to the next one. A replica that is behind catches up. If it cannot,
// because the records have expired or it is too slow, it discards its rows and downloads the file.

// NotifyEnded passes the consumer the latest state of its segment, which has an end offset. It is
// safe to call from any goroutine.
func (c *Consumer) NotifyEnded(seg *pb.Segment) {
	if old := c.endedSeg.Swap(seg); old == nil || old.Status != seg.Status {
		c.reader.Wake()
	}
}

// completeIfEnded completes the segment if its end offset is known. It returns false if there is no
// end yet or the consumer still has to reach it.
func (c *Consumer) completeIfEnded() bool {
	end := c.completion.knownEnd(c.endedSeg.Load())
	return end != nil && c.applyEnd(end, "observed")
}

// completeIfDurable completes the segment if the cluster view shows that it is already in the deep
// store, even if the reconcile loop has not notified the consumer yet. The cluster state drops the
// write blocks of such a segment, so a view that catches up after a controller restart may never
// see them. The missing blocks must not be mistaken for lost rows.
func (c *Consumer) completeIfDurable() bool {
	seg := c.env.View.State().Segment(c.seg.TableId, c.seg.Name)
	if seg.GetStatus() != pb.SegmentStatus_SEGMENT_DURABLE {
		return false
	}
	c.endedSeg.Store(seg)
	return c.completeIfEnded()
}

// applyEnd completes the segment at its agreed end and starts the next one. It returns false if the
// consumer has to catch up first.
func (c *Consumer) applyEnd(res *pb.EndSegmentResponse, reason string) bool {
	switch end := res.Ended; c.completion.decide(res, c.next, time.Now()) {
	case endCatchUp:
		return false
	case endDownload:
		c.abandon(end, fmt.Errorf("this replica is %d rows behind the replica that completed the segment", int64(end.Rows)-int64(c.live.Rows())))
	case endSeal:
		c.sealAt(end, res.Next, reason)
	}
	return true
}

// sealAt seals the rows up to the agreed end, which the consumer has reached or passed.
func (c *Consumer) sealAt(end, next *pb.Segment, reason string) {
	c.live.Seal()
	c.clearStopped()
	c.passWatermark(end)
	view, err := c.truncate(end)
	c.progress.SetState(streams.ConsumerEnded, nil)
	c.env.Log.Info("segment ended", "table", c.table.Name, "partition", end.Partition, "segment", end.Name, "reason", reason,
		"rows", end.Rows, "start", end.StartOffsetText, "end", end.EndOffsetText)
	if next == nil {
		next = c.svc.successor(end)
	}
	var carried *carryOver
	if err == nil {
		carried = c.carryOver(view.Position(), next)
		c.h.Account(c.heldBytes() + c.live.OverheadBytes())
		c.h.Seal(view, next.GetName())
	} else {
		c.env.Log.Error("local rows do not match the committed segment; downloading or re-ingesting it", "segment", end.Name, "err", err)
		c.svc.segments.Remove(end.Name)
	}
	c.rollOver(next, carried)
}

// abandon drops the in-memory rows of a replica that cannot reach the agreed end. The journal
// stays, in case no other server has the segment.
func (c *Consumer) abandon(end *pb.Segment, why error) {
	c.env.Log.Warn("replica cannot consume up to the segment's end offset; downloading the segment from another replica",
		"segment", end.Name, "end", end.EndOffsetText, "err", why)
	if err := c.FlushJournal(); err != nil {
		c.svc.journalFailed(c.Name(), err)
	}
	c.live.Seal()
	c.clearStopped()
	c.passWatermark(end)
	c.progress.SetState(streams.ConsumerEnded, nil)
	c.svc.segments.Remove(end.Name)
	c.rollOver(c.svc.successor(end), nil)
}

// rollOver starts the next segment and wakes the queries that wait for it.
func (c *Consumer) rollOver(next *pb.Segment, carried *carryOver) {
	c.startNext(next, carried)
	// The ended segment has all its rows, so clear the flags that keep it from being queried or reported as
	// serving. Nothing else would clear them, because this consumer is about to exit. If this replica is
	// still behind the stream, it is the next segment that waits for it to catch up.
	c.h.Behind.Store(false)
	c.h.Cold.Store(false)
	c.h.Refilling.Store(false)
	c.svc.segments.Notify()
	c.env.RequestReconcile()
}

// markCaughtUp records that the consumer is near the end of the stream, so a new replica may start
// serving.
func (c *Consumer) markCaughtUp() {
	if c.h.Cold.Swap(false) {
		c.env.RequestReconcile()
	}
}

// successor returns the partition's next segment, or nil if the view has none.
func (s *Service) successor(seg *pb.Segment) *pb.Segment {
	return s.neighbor(seg, clusterstate.LastSequence(seg)+1)
}

// predecessor returns the partition's previous segment, or nil if the view has none or it covers several sequence numbers.
func (s *Service) predecessor(seg *pb.Segment) *pb.Segment { return s.neighbor(seg, seg.Sequence-1) }

func (s *Service) neighbor(seg *pb.Segment, sequence uint64) *pb.Segment {
	t := s.env.View.State().Tables[seg.TableId]
	if t == nil {
		return nil
	}
	for x := range t.From(seg.Partition, sequence) {
		if x.Sequence != sequence {
			return nil
		}
		if x.Load == seg.Load {
			return x
		}
	}
	return nil
}
