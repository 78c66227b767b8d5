package scatter

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// A temporal table stores its changes as events, and the visibility of a row depends on all events
// with the same key. One server therefore reads all segments of a bucket (hash partition), together
// with the transaction's uncommitted writes to that bucket.
//
// The leaf's commit numbers determine the result, regardless of how the events are divided into
// segments. A bucket can thus be read from the segments of any later cluster state in which no
// events have expired or been erased.

// routeTemporal resolves the time clauses of a temporal leaf and routes its buckets.
func (l *leafRun) routeTemporal(ctx *fn.Context, st *clusterview.State) (*routing.Route, error) {
	leaf, newer, err := l.r.atTimes(ctx, l.leaf)
	if err != nil {
		return nil, err
	}
	l.leaf = leaf
	var src *tableSource
	if newer != nil {
		src = &tableSource{st: newer, router: l.r.s.router, index: newer.Index}
	} else if src, err = l.r.source(ctx, l.leaf, st); err != nil {
		return nil, err
	}
	l.src = *src
	if l.leaf, err = l.r.applyHorizon(ctx, l.leaf, src.st); err != nil {
		return nil, err
	}
	route, err := l.routeSource(ctx)
	if now := l.r.s.view.State(); err == nil && len(route.Unserved) > 0 && l.sameHistory(now) {
		// Some segments have no server. A snapshot can list segments that have since been replaced,
		// and replaced segments do not follow their bucket to another server. Read the current
		// segments instead, which hold the same history.
		l.src.st, l.src.router = now, l.r.s.router
		route, err = l.routeSource(ctx)
	}
	if err != nil {
		return nil, err
	}
	return l.withOwnWrites(route)
}

// sameHistory reports whether the temporal table still has, in the newer cluster state st, all the
// history that it had when the scan was routed: nothing has expired, been erased or changed buckets since.
func (l *leafRun) sameHistory(st *clusterview.State) bool {
	then, now := l.src.st.Tables[l.leaf.Table.ID], st.Tables[l.leaf.Table.ID]
	return now != nil && now.LayoutID() == then.LayoutID() &&
		proto.Equal(then.Horizon(), now.Horizon()) && len(now.Erasures(l.src.st.Head())) == 0
}

// place reassigns the segments of asg for a retry or a hedge. See Router.Place.
func (l *leafRun) place(
	ctx *fn.Context, st *clusterview.State, asg routing.Assignment, avoid []string,
) (parts []routing.Assignment, unserved []string, gone bool) {
	if l.leaf.Temporal != nil && l.sameHistory(st) {
		parts, unserved = l.r.s.router.PlaceBuckets(ctx, st, l.leaf.ForPruning(), asg.Buckets, avoid)
	} else {
		parts, unserved, gone = l.r.s.router.Place(st, l.leaf.Table.ID, asg, avoid)
	}
	for i := range parts {
		// In a versioned table, one request reads both segments and the transaction's uncommitted
		// rows, so the reassigned requests must keep this flag.
		parts[i].Uncommitted = asg.Uncommitted
	}
	return parts, unserved, gone
}

// bucketMarks returns the row position that a server must reach in each bucket (hash partition)
// with a consuming segment in asg before it reads a temporal table. st is the cluster state in
// which asg was assigned. It is needed because asg may name segments that were created after the
// scan was first routed.
func (l *leafRun) bucketMarks(st *clusterview.State, asg *routing.Assignment) (out []plan.SnapshotMark) {
	id := l.leaf.Table.ID
	for _, name := range asg.Consuming {
		if seg := cmp.Or(l.src.st.Segment(id, name), st.Segment(id, name)); seg != nil {
			end := l.src.st.Tables[id].BucketOf(seg.Partition).NextSeq()
			if i := slices.IndexFunc(l.src.cut, func(m plan.SnapshotMark) bool { return m.Partition == seg.Partition }); i >= 0 {
				end = l.src.cut[i].Seq
			}
			out = append(out, plan.SnapshotMark{Partition: seg.Partition, Seq: end})
		}
	}
	return out
}
