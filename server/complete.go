package server

import (
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// Segment completion. Each replica consumes independently and proposes an end offset when it
// reaches a threshold. The Raft log accepts the first proposal. Decoding is deterministic, so all
// replicas have the same rows up to that offset. A replica that is ahead truncates its segment and
// carries the surplus over to the next one. A replica that is behind catches up. If it cannot,
// because the records have expired or it is too slow, it discards its rows and downloads the file.

// catchUpTime is how long a replica tries to reach the end offset before it downloads a committed
// file instead.
const catchUpTime = 5 * time.Second

// notifyEnded passes the consumer the latest state of its segment, which has an end offset. It is
// safe to call from any goroutine.
func (c *consumer) notifyEnded(seg *pb.Segment) {
	if old := c.endedSeg.Swap(seg); old == nil || old.Status != seg.Status {
		c.wake()
	}
}

// completeIfEnded completes the segment if its end offset is known. It returns false if there is no
// end yet or the consumer still has to reach it.
func (c *consumer) completeIfEnded() bool {
	f := c.endedSeg.Load()
	if f == nil {
		f = c.goal
	}
	return f != nil && c.applyEnd(&pb.EndSegmentResponse{Ended: f}, "observed")
}

// observedDurable is completeIfEnded for a segment that the view already shows in the deep store, which
// reconcile may not have passed on yet. The state drops the write blocks of such a segment, so a
// view that catches up after a controller restart can skip them. Their rows are not lost.
func (c *consumer) observedDurable() bool {
	seg := c.env.view.State().Segment(c.seg.TableId, c.seg.Name)
	if seg.GetStatus() != pb.SegmentStatus_SEGMENT_DURABLE {
		return false
	}
	c.endedSeg.Store(seg)
	return c.completeIfEnded()
}

// applyEnd completes the segment at its agreed end and starts the next one. If the consumer is
// behind, applyEnd sets the end as its goal and returns false, until it is time to download the
// file instead.
func (c *consumer) applyEnd(res *pb.EndSegmentResponse, reason string) bool {
	end := res.Ended
	if c.next < ingest.Offset(end.EndOffset) {
		if c.goal == nil {
			c.goalSet = time.Now()
		}
		c.goal = end
		if end.Status < pb.SegmentStatus_SEGMENT_COMMITTED || time.Since(c.goalSet) < c.svc.catchUpTime {
			return false
		}
		c.abandon(end, fmt.Errorf("other replicas are ahead by %d rows", int64(end.Rows)-int64(c.live.Rows())))
		return true
	}
	c.sealAt(end, res.Next, reason)
	return true
}

// sealAt seals the rows up to the agreed end, which the consumer has reached or passed.
func (c *consumer) sealAt(end, next *pb.Segment, reason string) {
	c.live.Seal()
	c.clearStopped()
	c.passWatermark(end)
	view, err := c.truncate(end)
	c.setState(consumerEnded, nil)
	c.env.log.Info("segment ended", "table", c.table.Name, "partition", end.Partition, "segment", end.Name, "reason", reason,
		"rows", end.Rows, "start", end.StartOffsetText, "end", end.EndOffsetText)
	if next == nil {
		next = c.svc.successor(end)
	}
	var left *carryOver
	if err == nil {
		left = c.carryOver(view.Position(), next)
		c.h.seal(view, c.svc.nameIfAssigned(next))
	} else {
		c.env.log.Error("local rows do not match the committed segment; downloading or re-ingesting it", "segment", end.Name, "err", err)
		c.svc.segments.remove(end.Name)
	}
	c.rollOver(next, left)
}

// abandon drops the in-memory rows of a replica that cannot reach the agreed end. The journal
// stays, in case no other server has the segment.
func (c *consumer) abandon(end *pb.Segment, why error) {
	c.env.log.Warn("replica cannot consume up to the segment's end offset; downloading the segment from another replica", "segment", end.Name, "end", end.EndOffsetText, "err", why)
	if err := c.flushJournal(); err != nil {
		c.svc.journalFailed(c.name(), err)
	}
	c.live.Seal()
	c.clearStopped()
	c.passWatermark(end)
	c.setState(consumerEnded, nil)
	c.svc.segments.remove(end.Name)
	c.rollOver(c.svc.successor(end), nil)
}

// rollOver starts the next segment and wakes the queries that wait for it.
func (c *consumer) rollOver(next *pb.Segment, left *carryOver) {
	c.startNext(next, left)
	c.h.behind.Store(false) // the next segment has inherited any watermark
	c.svc.segments.notify()
	c.env.requestReconcile()
}

// truncate returns the rows up to the agreed end.
func (c *consumer) truncate(end *pb.Segment) (*mutable.View, error) {
	all := c.live.Snapshot()
	at := all.Position()
	if at.NextOffset == string(end.EndOffset) {
		if uint64(at.Rows) != end.Rows {
			return nil, fmt.Errorf("this replica consumed %d rows up to the segment's end offset, expected %d", at.Rows, end.Rows)
		}
		return all, nil
	}
	earlier, err := all.Cut(mutable.Position{
		Rows: uint32(end.Rows), NextOffset: string(end.EndOffset), Records: end.Records, Rejected: end.Rejected,
		MaxEventMicros: at.MaxEventMicros, MaxArrivalMicros: at.MaxArrivalMicros,
	})
	if err != nil {
		return nil, err
	}
	earlier.Seal()
	return earlier.Snapshot(), nil
}

// advanceToGoal moves the offset to the goal when a closed partition has no more records.
func (c *consumer) advanceToGoal() error {
	c.next = ingest.Offset(c.goal.EndOffset)
	return c.live.Commit(mutable.Commit{NextOffset: string(c.next)})
}

// markCaughtUp records that the consumer is near the end of the stream, so a new replica may start
// serving.
func (c *consumer) markCaughtUp() {
	if c.h.cold.Swap(false) {
		c.env.requestReconcile()
	}
}
