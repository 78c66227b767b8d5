package scatter

import (
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// splitHybrid splits a leaf on a hybrid table into OFFLINE and REALTIME leaves, and returns other
// leaves unchanged. The time boundary comes from the pinned state, so all leaves of a query agree
// on it.
func (r *runner) splitHybrid(leaf *plan.Leaf) ([]*plan.Leaf, error) {
	if leaf.Offline == nil {
		return []*plan.Leaf{leaf}, nil
	}
	snap, err := r.explicitSnapshot(leaf)
	if snap != nil || err != nil {
		return splitHybridAt(leaf, snap, err)
	}
	st := r.pinned()
	offline := st.Tables[leaf.Offline.ID]
	if st.Tables[leaf.Table.ID] == nil && offline != nil {
		return []*plan.Leaf{leaf.On(leaf.Offline)}, nil // the REALTIME table was dropped after planning
	}
	b := offline.Boundary()
	if b == nil {
		return []*plan.Leaf{leaf.On(leaf.Table)}, nil
	}
	return leaf.SplitHybrid(b.Time)
}

// splitHybridAt splits a hybrid leaf at a snapshot's time boundary.
func splitHybridAt(leaf *plan.Leaf, snap *namedSnapshot, err error) ([]*plan.Leaf, error) {
	if err != nil {
		return nil, err
	}
	at := snap.Table(leaf.Table.ID, nil)
	if at == nil {
		at = snap.Table(leaf.Offline.ID, nil)
	}
	switch {
	case at != nil && at.Boundary != nil:
		return leaf.SplitHybrid(*at.Boundary)
	case at != nil && at.ID == leaf.Offline.ID:
		return []*plan.Leaf{leaf.On(leaf.Offline)}, nil
	}
	return []*plan.Leaf{leaf.On(leaf.Table)}, nil
}

// Explain implements leaf.Runner.
func (r *runner) Explain(leaf *plan.Leaf) []string {
	if leaf.Offline == nil {
		return nil
	}
	parts, err := r.splitHybrid(leaf)
	if err != nil {
		return []string{err.Error()}
	}
	return plan.DescribeHybrid(parts)
}

// runHybrid runs the OFFLINE and REALTIME leaves concurrently. The caller merges their partial
// results like those of different servers.
func (r *runner) runHybrid(ctx *fn.Context, leaf *plan.Leaf, pushdown *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	parts, err := r.splitHybrid(leaf)
	if err != nil {
		return err
	}
	if len(parts) == 1 {
		err := r.runTable(ctx, leaf, parts[0], pushdown, emit)
		if err == nil {
			r.recordOffline(leaf, parts[0])
		}
		return err
	}
	var mu sync.Mutex // serializes emit
	return parallel(ctx, len(parts), func(ctx *fn.Context, i int) error {
		return r.runTable(ctx, leaf, parts[i], nil, func(b *column.Batch, finished bool) error {
			mu.Lock()
			defer mu.Unlock()
			return emit(b, finished)
		})
	})
}

// recordOffline adds the OFFLINE part of a hybrid table to the query's snapshot if the query read
// only the REALTIME part. A later query on the same snapshot may need both.
func (r *runner) recordOffline(leaf, part *plan.Leaf) {
	b := r.pinned().Tables[leaf.Offline.ID].Boundary()
	if part.Table.ID == leaf.Table.ID && b != nil && leaf.AsOf == "" && r.opt.Snapshot == "" {
		r.reading.Note(&snapshot.Table{ID: leaf.Offline.ID, Index: r.pinned().Index, Boundary: &b.Time})
	}
}

// coversPinnedBoundary reports whether the scan of the OFFLINE or REALTIME part of a hybrid table
// can be retried in the newer cluster state now. The query keeps the time boundary that it started
// with. If the boundary has moved since then, segments that the query still needs from this part
// may have been deleted, because the other part now covers their rows.
func (r *runner) coversPinnedBoundary(part *plan.Leaf, now *clusterview.State) bool {
	if part.AsOf != "" || r.opt.Snapshot != "" || r.reading.PinBeforeRead {
		return true // a snapshot read still sees segments that were removed later
	}
	was := r.pinned()
	boundary := func(st *clusterview.State) (at int64, ok bool) {
		for _, t := range st.Tables {
			if b := t.Boundary(); b != nil && t.Name == part.Table.Name {
				return b.Time, true
			}
		}
		return 0, false
	}
	before, had := boundary(was)
	after, has := boundary(now)
	if before == after && had == has {
		return true
	}
	for old, seg := range now.Tables[part.Table.ID].Changed(was.Tables[part.Table.ID]) {
		if old != nil && clusterstate.Visible(old) && (seg == nil || !clusterstate.Visible(seg)) {
			return false
		}
	}
	return true
}
