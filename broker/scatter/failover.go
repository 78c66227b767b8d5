package scatter

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// part runs one server's assignment with retries. tried lists the instances that have already
// failed for its segments. pushdown, which lets the server finalize groups, must be nil unless the
// assignment has all rows of its groups.
func (l *leafRun) part(ctx *fn.Context, st *clusterview.State, asg routing.Assignment, pushdown *plan.GroupPushdown, tried ...string) error {
	for {
		a := l.sendHedged(ctx, st, &asg, pushdown, tried)
		if a.err == nil || !a.retryable {
			return a.err
		}
		tried = append(slices.Clip(tried), a.tried...)
		parts, now, stop := l.failover(ctx, st, asg, tried, a.err)
		if stop != nil {
			replaced := l.replaceSplit(st, now, asg)
			if replaced == nil || ctx.Err() != nil {
				return stop
			}
			parts, tried = []routing.Assignment{*replaced}, nil
			l.extendedUntil.Store(new(time.Now().Add(retryTimeout)))
		}
		st = now
		l.r.s.fleet.RecordRetry(peers.AfterFailure)
		switch len(parts) {
		case 0:
			return l.empty()
		case 1:
			asg = parts[0]
		default:
			return l.parts(ctx, st, parts, nil, tried...)
		}
	}
}

// retryBackoff is the delay before a retry if the state has not changed, for example while a server
// restarts.
const retryBackoff = 200 * time.Millisecond

// failover reassigns the segments of a failed request. Replicas that have not been tried are used
// immediately. Segments without such a replica are dropped if partial results are allowed;
// otherwise failover waits before a retry. routed is the state in which asg was assigned.
func (l *leafRun) failover(
	ctx *fn.Context, routed *clusterview.State, asg routing.Assignment, tried []string, cause error,
) ([]routing.Assignment, *clusterview.State, error) {
	st := l.r.s.view.State()
	if asg.Uncommitted && len(asg.Segments) == 0 {
		return l.failoverOwnWrites(st, asg, tried, cause)
	}
	parts, missing, gone := l.place(ctx, st, asg, tried)
	switch {
	case gone && l.r.opt.AllowPartial && l.emitted():
		l.recordMissingSegments(asg.Segments)
		return nil, st, nil
	case gone && l.emitted() && l.replaceSplit(routed, st, asg) == nil:
		return l.wait(ctx, st, asg, errStale)
	case gone:
		return nil, st, errStale
	}
	fresh, stuck := untried(parts, tried)
	stuck = append(stuck, missing...)
	if len(stuck) == 0 {
		return fresh, st, nil
	}
	if isReplicaSpecific(cause) {
		return nil, st, cause // all replicas failed, and waiting will not help
	}
	if l.r.opt.AllowPartial {
		l.recordMissingSegments(stuck)
		l.recordFailedServers(tried)
		return fresh, st, nil
	}
	return l.wait(ctx, st, asg, cause)
}

// wait backs off until every segment of a failed request has a known server, which may be the one
// that failed, or until the retry deadline passes.
func (l *leafRun) wait(ctx *fn.Context, st *clusterview.State, asg routing.Assignment, cause error) ([]routing.Assignment, *clusterview.State, error) {
	for until := l.retryDeadline(asg); time.Now().Before(until); {
		wctx, cancel := context.WithTimeout(ctx, retryBackoff)
		old := st.Index
		st, _ = l.r.s.view.WaitFor(wctx, func(s *clusterview.State) bool { return s.Index > old })
		cancel()
		if ctx.Err() != nil {
			return nil, st, l.interrupted(ctx, ctx.Err())
		}
		parts, missing, gone := l.place(ctx, st, asg, []string{asg.Instance})
		switch {
		case gone && l.emitted():
			// The scan can no longer be routed again, but a replica that is catching up may soon
			// serve a sealed segment together with its successors.
			cause = errStale
		case gone:
			return nil, st, errStale
		case len(missing) == 0:
			return parts, st, nil
		}
	}
	return nil, st, outage(cause)
}

// retryDeadline returns when the retries of a failed request end. With a second replica, they last
// retryTimeout from the first time that all replicas have failed. A busy server can take all of
// retryTimeout to fail, and must get another chance if the other replica is down.
func (l *leafRun) retryDeadline(asg routing.Assignment) time.Time {
	if asg.Replicated {
		extended := time.Now().Add(retryTimeout)
		l.extendedUntil.CompareAndSwap(nil, &extended)
	}
	if extended := l.extendedUntil.Load(); extended != nil {
		return *extended
	}
	return l.until
}

// replaceSplit returns asg with the parts of the segments that were split between two states in their
// place. It returns nil if there are none. Unlike a new route, this works after other servers have emitted rows.
func (l *leafRun) replaceSplit(then, now *clusterview.State, asg routing.Assignment) *routing.Assignment {
	t := now.Tables[l.leaf.Table.ID]
	if t == nil || len(l.ownWrites().Deletes) > 0 { // those deletes may name the old segment
		return nil
	}
	var names, consuming []string
	for _, name := range asg.Segments {
		whole := then.Segment(l.leaf.Table.ID, name)
		if slices.Contains(asg.Consuming, name) {
			rest := segmentsAcrossSplit(t, whole)
			if rest == nil {
				rest = []string{name}
			}
			names, consuming = append(names, rest...), append(consuming, rest[len(rest)-1])
			continue
		}
		if t.Segment(name) != nil || !clusterstate.CanSplit(whole) {
			names = append(names, name)
			continue
		}
		rows := uint64(0)
		for part := range t.From(whole.Partition, whole.Sequence) {
			if part.Sequence <= whole.LastSequence && part.EndReason == clusterstate.SplitEndReason {
				names, rows = append(names, part.Name), rows+part.Rows
			}
		}
		if rows != whole.Rows {
			return nil
		}
	}
	if len(names) == len(asg.Segments) {
		return nil
	}
	asg.Segments, asg.Consuming = names, consuming
	return &asg
}

// segmentsAcrossSplit lists the segments from the position of first, which was routed while it was consuming, to the one
// that is consuming now. A server finds such successors itself, but not across a split. The result is nil if there has
// been no split, or if a task has rewritten any of the segments. first may be nil.
//
// The last segment needs no read watermark, because the split segment ended after all rows that the query must see.
func segmentsAcrossSplit(t *clusterview.Table, first *pb.Segment) (names []string) {
	if first == nil {
		return nil
	}
	next, split := first.Sequence, false
	for seg := range t.From(first.Partition, first.Sequence) {
		if seg.Staged {
			continue
		}
		if seg.Sequence != next || seg.Rows != clusterstate.SeqCount(seg) {
			return nil
		}
		names, next = append(names, seg.Name), next+seg.SpareSequences+1
		if split = split || seg.EndReason == clusterstate.SplitEndReason; split && seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			return names
		}
	}
	return nil
}

// followsSplit reports whether an attempt that was routed in st may have failed because a segment of the leaves has
// since been split. Its server is working through a backlog, so the query tries again however long it has waited.
func (r *runner) followsSplit(st *clusterview.State, err error, leaves ...*plan.Leaf) bool {
	if !errors.Is(err, errStale) && !isOutage(err) {
		return false
	}
	for _, leaf := range leaves {
		for old, seg := range r.s.view.State().Tables[leaf.Table.ID].Changed(st.Tables[leaf.Table.ID]) {
			if old == nil && seg.EndReason == clusterstate.SplitEndReason {
				return true
			}
		}
	}
	return false
}

// untried returns the assignments whose servers have not been tried yet, and the segments of all
// other assignments.
func untried(parts []routing.Assignment, tried []string) (fresh []routing.Assignment, stuck []string) {
	for _, asg := range parts {
		if slices.Contains(tried, asg.Instance) {
			stuck = append(stuck, asg.Segments...)
		} else {
			fresh = append(fresh, asg)
		}
	}
	return fresh, stuck
}
