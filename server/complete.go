package server

import (
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// How replicas come to the same segment. Each reads the stream by itself, in batches
// of its own, and proposes an end when a threshold is reached; the log takes the first
// proposal. Decoding is deterministic, so the rows up to that end are the same
// everywhere: a replica beyond it cuts there and gives what lies behind to the next
// segment, one before it reads on up to it. One that cannot (the stream has forgotten
// the records, or it is so far behind that the others have built the file meanwhile)
// gives its rows up and fetches the file.

// catchUpTime is how long a replica may take to reach an end once the file of the
// segment can be had from elsewhere.
const catchUpTime = 5 * time.Second

// fix tells the consumer that the state shows its segment's end, and how far the
// segment has come since.
func (c *consumer) fix(seg *pb.Segment) {
	if old := c.fixed.Swap(seg); old == nil || old.Status != seg.Status {
		c.wake()
	}
}

// observedEnd takes up an end that is known, from an answer or from the state. false
// means that there is none yet, or that it is still to be reached.
func (c *consumer) observedEnd() bool {
	if f := c.fixed.Load(); f != nil {
		return c.ended(&pb.EndSegmentResponse{Ended: f}, "observed")
	}
	// The cluster view lags behind the controller's response, so only the response names the next
	// segment. Without that name, queries would take this segment for the end of the partition.
	return c.goal != nil && c.ended(&pb.EndSegmentResponse{Ended: c.goal, Next: c.goalNext}, "observed")
}

// observedDurable is observedEnd for a segment that the view already shows in the deep store, which
// reconcile may not have passed on yet. The state drops the write blocks of such a segment, so a
// view that catches up after a controller restart can skip them. Their rows are not lost.
func (c *consumer) observedDurable() bool {
	seg := c.srv.view.State().Segment(c.seg.TableId, c.seg.Name)
	if seg.GetStatus() != pb.SegmentStatus_SEGMENT_DURABLE {
		return false
	}
	c.fixed.Store(seg)
	return c.observedEnd()
}

// ended takes up the fixed end and begins the next segment. Before the end it sets it
// as the goal of consumption and returns false.
func (c *consumer) ended(res *pb.EndSegmentResponse, reason string) bool {
	end := res.Ended
	if c.next < ingest.Offset(end.EndOffset) {
		if c.goal == nil {
			c.goalSet = time.Now()
		}
		c.goal, c.goalNext = end, res.Next
		if end.Status < pb.SegmentStatus_SEGMENT_COMMITTED || time.Since(c.goalSet) < c.srv.catchUpTime {
			return false
		}
		c.abandon(end, fmt.Errorf("other replicas are ahead by %d rows", int64(end.Rows)-int64(c.live.Rows())))
		return true
	}
	c.over(end, res.Next, reason)
	return true
}

// over ends consumption at or behind the fixed end: the rows up to it become the
// sealed view.
func (c *consumer) over(end, next *pb.Segment, reason string) {
	c.live.Seal()
	c.standsNoMore()
	c.leaveFloor(end)
	view, err := c.cut(end)
	c.setState(consumerEnded, nil)
	c.srv.log.Info("segment ended", "table", c.table.Name, "partition", end.Partition, "segment", end.Name, "reason", reason,
		"rows", end.Rows, "start", end.StartOffsetText, "end", end.EndOffsetText)
	if next == nil {
		next = c.srv.successor(end)
	}
	var left *leftover
	if err == nil {
		left = c.leftover(view.Position(), next)
		c.h.seal(view, next.GetName())
	} else {
		c.srv.log.Error("local rows do not match the committed segment; downloading or re-ingesting it", "segment", end.Name, "err", err)
		c.srv.set.remove(end.Name)
	}
	c.goOver(next, left)
}

// abandon drops rows that cannot be brought up to the fixed end. Those in the data
// folder stay, in case nobody else has the segment.
func (c *consumer) abandon(end *pb.Segment, why error) {
	c.srv.log.Warn("replica cannot consume up to the segment's end offset; downloading the segment from another replica", "segment", end.Name, "end", end.EndOffsetText, "err", why)
	if err := c.keep(); err != nil {
		c.srv.keptFailed(c.name(), err)
	}
	c.live.Seal()
	c.standsNoMore()
	c.leaveFloor(end)
	c.setState(consumerEnded, nil)
	c.srv.set.remove(end.Name)
	c.goOver(c.srv.successor(end), nil)
}

// goOver begins the next segment and lets queries that wait for it look.
func (c *consumer) goOver(next *pb.Segment, left *leftover) {
	c.beginNext(next, left)
	c.h.behind.Store(false) // the next one is, if need be
	c.srv.set.announce()
	c.srv.poke()
}

// cut returns the rows up to the fixed end.
func (c *consumer) cut(end *pb.Segment) (*mutable.View, error) {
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

// readAll notes that a closed partition has no more records before the goal.
func (c *consumer) readAll() error {
	c.next = ingest.Offset(c.goal.EndOffset)
	return c.live.Commit(mutable.Commit{NextOffset: string(c.next)})
}

// level notes that the partition is near the end of its stream: a copy that was new
// is as good as the others.
func (c *consumer) level() {
	if c.h.cold.Swap(false) {
		c.srv.poke()
	}
}
