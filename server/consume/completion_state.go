package consume

import (
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
)

// catchUpTime is how long a replica tries to reach the end offset before it downloads a committed
// file instead.
const catchUpTime = 5 * time.Second

// yieldTime is how long a lagging replica waits for another replica to propose a segment's end. If
// the lagging replica's earlier offset won, the other replicas would have to truncate their
// segments.
const yieldTime = 10 * time.Second

// proposalInterval is the minimum time between end proposals while a segment may still grow.
const proposalInterval = 500 * time.Millisecond

// completion is one replica's state in the segment completion protocol. It does no I/O and reads no
// clock: the consumer reports events to it and carries out its decisions.
type completion struct {
	catchUpTime time.Duration

	dueSince     time.Time // when this replica began waiting for another replica to propose the end
	pending      *endCall  // the latest EndSegment request; nil once its response is handled
	lastProposal time.Time

	goal      *pb.Segment // the ended segment, while the replica catches up to its end
	goalNext  *pb.Segment // the segment that follows goal, if the EndSegment response named one
	goalSince time.Time
}

// endCall is an EndSegment request whose response has not been handled.
type endCall struct {
	reason string
	start  time.Time
	done   chan struct{} // closed when the fields below are set
	res    *pb.EndSegmentResponse
	err    error
}

// endAction is a replica's reaction to the agreed end of its segment.
type endAction int

const (
	endCatchUp  endAction = iota // keep reading up to the end
	endSeal                      // seal at the end, truncating any later rows
	endDownload                  // discard the rows and download the committed file
)

// shouldDeferProposal reports whether a replica that has reached a flush threshold should wait for another
// replica to propose the segment's end. A lagging replica waits up to yieldTime.
func (c *completion) shouldDeferProposal(lagging bool, now time.Time) bool {
	if !lagging {
		c.dueSince = time.Time{}
		return false
	}
	if c.dueSince.IsZero() {
		c.dueSince = now
	}
	return now.Sub(c.dueSince) < yieldTime
}

// mayPropose reports whether the replica may propose an end offset now: no proposal is pending, and
// the previous one was sent at least proposalInterval ago.
func (c *completion) mayPropose(now time.Time) bool {
	return c.pending == nil && (c.lastProposal.IsZero() || now.Sub(c.lastProposal) >= proposalInterval)
}

// propose starts a proposal. The caller sends the request and completes the returned call.
func (c *completion) propose(reason string, now time.Time) *endCall {
	c.pending, c.lastProposal = &endCall{reason: reason, start: now, done: make(chan struct{})}, now
	return c.pending
}

// hasResponse reports whether the pending proposal has finished.
func (c *completion) hasResponse() bool {
	if c.pending == nil {
		return false
	}
	select {
	case <-c.pending.done:
		return true
	default:
		return false
	}
}

// responseHandled ends the pending proposal.
func (c *completion) responseHandled() { c.pending = nil }

// catchingUp reports whether the segment has ended at an offset that this replica had not reached.
func (c *completion) catchingUp() bool { return c.goal != nil }

// knownEnd returns the agreed end, or nil if it is unknown. observed is the segment in the cluster
// view if it has ended there, and nil otherwise.
func (c *completion) knownEnd(observed *pb.Segment) *pb.EndSegmentResponse {
	switch {
	case observed != nil:
		return &pb.EndSegmentResponse{Ended: observed}
	case c.goal != nil:
		// The view lags behind the controller's response, so only the response names the next
		// segment. Without that name, queries would take this segment for the end of the partition.
		return &pb.EndSegmentResponse{Ended: c.goal, Next: c.goalNext}
	}
	return nil
}

// decide chooses the action of a replica that has consumed up to offset at, given the segment's
// agreed end. A replica that has reached the end seals the segment. A replica that is behind keeps
// consuming, but after catchUpTime it downloads the segment file instead, if one has been
// committed.
func (c *completion) decide(end *pb.EndSegmentResponse, at ingest.Offset, now time.Time) endAction {
	if at >= ingest.Offset(end.Ended.EndOffset) {
		return endSeal
	}
	if c.goal == nil {
		c.goalSince = now
	}
	c.goal, c.goalNext = end.Ended, end.Next
	if c.goal.Status < pb.SegmentStatus_SEGMENT_COMMITTED || now.Sub(c.goalSince) < c.catchUpTime {
		return endCatchUp
	}
	return endDownload
}
