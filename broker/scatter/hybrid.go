package scatter

import (
	"sync"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// halves returns what a leaf runs as. The time boundary is that of the query's state,
// and so the same for all its leaves.
func (r *runner) halves(leaf *plan.Leaf) ([]*plan.Leaf, error) {
	if leaf.Offline == nil {
		return []*plan.Leaf{leaf}, nil
	}
	snap, err := r.named(leaf)
	if snap != nil || err != nil {
		return halvesOf(leaf, snap, err)
	}
	st := r.pinned()
	offline := st.Tables[leaf.Offline.ID]
	if st.Tables[leaf.Table.ID] == nil && offline != nil {
		return []*plan.Leaf{leaf.On(leaf.Offline)}, nil // the other half was deleted since
	}
	b := offline.Boundary()
	if b == nil {
		return []*plan.Leaf{leaf.On(leaf.Table)}, nil
	}
	return leaf.Halves(b.Time)
}

// halvesOf returns what a leaf runs as with the time boundary of a snapshot.
func halvesOf(leaf *plan.Leaf, snap *snapshot.Snapshot, err error) ([]*plan.Leaf, error) {
	if err != nil {
		return nil, err
	}
	at := snap.Of(leaf.Table.ID)
	if at == nil {
		at = snap.Of(leaf.Offline.ID)
	}
	switch {
	case at != nil && at.Boundary != nil:
		return leaf.Halves(*at.Boundary)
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
	halves, err := r.halves(leaf)
	if err != nil {
		return []string{err.Error()}
	}
	return plan.DescribeHalves(halves)
}

// runHalves runs the halves of a leaf together. Whoever merges the partial results of
// servers merges theirs as well.
func (r *runner) runHalves(ctx *fn.Context, leaf *plan.Leaf, want *plan.Wanted, emit func(*column.Batch, bool) error) error {
	halves, err := r.halves(leaf)
	if err != nil {
		return err
	}
	if len(halves) == 1 {
		err := r.runTable(ctx, leaf, halves[0], want, emit)
		if err == nil {
			r.noteOther(leaf, halves[0])
		}
		return err
	}
	var mu sync.Mutex // receivers take one batch at a time
	return abreast(ctx, len(halves), func(ctx *fn.Context, i int) error {
		return r.runTable(ctx, leaf, halves[i], nil, func(b *column.Batch, finished bool) error {
			mu.Lock()
			defer mu.Unlock()
			return emit(b, finished)
		})
	})
}

// noteOther adds the OFFLINE half of a table to what was read, where only the other had to be:
// other conditions on the same snapshot may ask for it.
func (r *runner) noteOther(leaf, half *plan.Leaf) {
	b := r.pinned().Tables[leaf.Offline.ID].Boundary()
	if half.Table.ID == leaf.Table.ID && b != nil && leaf.AsOf == "" && r.opt.Snapshot == "" {
		r.reading.Note(&snapshot.Table{ID: leaf.Offline.ID, Index: r.pinned().Index, Boundary: &b.Time})
	}
}

// stillWhole tells whether a half has in a later state all rows that the query's time
// boundary assigns to it. Once the boundary has moved, segments may go whose rows the
// other half has from then on.
func (r *runner) stillWhole(half *plan.Leaf, now *clusterview.State) bool {
	if half.AsOf != "" || r.opt.Snapshot != "" || r.reading.Whole {
		return true // what went is read as of then
	}
	was := r.pinned()
	boundary := func(st *clusterview.State) (at int64, ok bool) {
		for _, t := range st.Tables {
			if b := t.Boundary(); b != nil && t.Name == half.Table.Name {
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
	for old, seg := range now.Tables[half.Table.ID].Changed(was.Tables[half.Table.ID]) {
		if old != nil && api.Visible(old) && (seg == nil || !api.Visible(seg)) {
			return false
		}
	}
	return true
}
