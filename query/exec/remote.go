package exec

import (
	"slices"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/query/reduce"
	"github.com/alluviumdb/alluvium/segment"
)

// Segments in an object store (segment.Remote) are read by the same operators as others. What
// differs is that waiting costs more than computing, and that they may be far larger than the
// memory. So they are planned many at a time, their rows are fetched ahead of the workers
// (readahead.go), and only as many are open at once as their dictionaries have room: a wave.

// planners is the number of remote segments that a leaf plans at the same time. They mostly wait.
const planners = 32

// remoteLeaf is what a leaf knows of its remote segments.
type remoteLeaf struct {
	// room is the memory that the segments of a wave may hold, and again the rows that are
	// fetched ahead.
	room int64
	// read is the bytes of rows that earlier waves have read.
	read int64
	// costs has the most that each segment holds. Those that metadata rules out are not in it.
	costs map[segment.Segment]int64
	// charged is what the leaf's memory counts for segments that were planned.
	charged map[*scan.Segment]int64
	// opened are the columns of the leaf whose dictionaries are of use, keys those that joins
	// look up, joined all that joins read, ordered those of ORDER BY.
	opened, keys, joined, ordered []int
}

// expect tells the remote segments of a leaf what it is going to read. It returns nil if the
// leaf reads none.
func (q *query) expect(segs []segment.Segment) *remoteLeaf {
	var far *remoteLeaf
	for _, seg := range segs {
		r := segment.RemoteOf(seg)
		if r == nil || !filter.CanMatch(q.Task, seg.Metadata()) {
			continue
		}
		if far == nil {
			far = q.newRemoteLeaf(r)
		}
		far.costs[seg] = r.Expect(far.needs(q, r))
	}
	return far
}

func (q *query) newRemoteLeaf(r segment.Remote) *remoteLeaf {
	far := &remoteLeaf{costs: map[segment.Segment]int64{}, charged: map[*scan.Segment]int64{}}
	limit, _ := r.Room()
	if q.Mem.Limit > 0 {
		limit = min(limit, q.Mem.Limit)
	}
	far.room = limit / 4
	add := func(dst *[]int, e plan.Expr) {
		if e != nil {
			*dst = append(*dst, scan.ColumnsOf(e)...)
		}
	}
	for i := range q.Leaf.Joins {
		for _, key := range q.Leaf.Joins[i].Keys {
			add(&far.keys, key)
		}
		add(&far.joined, q.Leaf.Joins[i].Residual)
	}
	add(&far.joined, q.Leaf.After)
	far.joined = append(far.joined, far.keys...)
	if op, ok := q.op.(*topN); ok {
		far.ordered = q.Exprs[op.keys[0]].Cols
	}
	far.opened = slices.Clone(far.joined)
	if _, rows := q.op.(*rows); !rows {
		for _, x := range q.scanned() {
			far.opened = append(far.opened, q.Exprs[x].Cols...)
		}
	}
	return far
}

// scanned returns the expressions that the operator reads of all rows that pass.
func (q *query) scanned() []int {
	switch op := q.op.(type) {
	case *topN:
		return op.keys
	case *firsts:
		return slices.Concat(op.partition, op.keys)
	}
	all := make([]int, len(q.Exprs))
	for i := range all {
		all[i] = i
	}
	return all
}

// needs sorts the columns of the leaf by their use in a segment.
func (far *remoteLeaf) needs(q *query, r segment.Remote) segment.Needs {
	m, searched := r.Metadata(), slices.Clone(far.keys)
	treed, _ := r.(segment.StarTreed)
	n := segment.Needs{Trees: q.Leaf.Aggregate && q.joins == nil && treed != nil && len(treed.StarTrees()) > 0}
	for _, cond := range conditions(q.Leaf.Filter) {
		if cols := scan.ColumnsOf(cond); n.Trees || !q.holdsByBounds(cond, cols, m) {
			searched = append(searched, cols...)
		}
	}
	for i := range q.Leaf.Cols {
		id := q.Leaf.Cols[i].ID
		switch {
		case id == 0:
			continue
		case slices.Contains(searched, i):
			n.Opened, n.Searched = append(n.Opened, id), append(n.Searched, id)
		case slices.Contains(far.opened, i):
			n.Opened = append(n.Opened, id)
		default:
			n.Late = append(n.Late, id)
		}
		if slices.Contains(far.ordered, i) {
			n.Ordered = append(n.Ordered, id)
		}
	}
	hidden := q.TruncatedIDs(m)
	n.Opened, n.Searched = append(n.Opened, hidden...), append(n.Searched, hidden...)
	return n
}

// holdsByBounds tells that a condition over one column of whole numbers is true for all rows of a
// segment, as the bounds of a time mostly are. Planning then needs nothing of that column.
func (q *query) holdsByBounds(cond plan.Expr, cols []int, m *segment.Metadata) bool {
	return len(cols) == 1 && isWhole(q.Leaf.Cols[cols[0]].Type.Kind()) && pruning.MustMatch(q.Leaf, cond, pruning.MetadataRanges(m))
}

// reads tells that a segment is remote and not ruled out by its metadata.
func (far *remoteLeaf) reads(seg segment.Segment) bool {
	if far == nil {
		return false
	}
	_, ok := far.costs[seg]
	return ok
}

// wave returns how many of the first segments can be open together, at least one. Of them at
// most so many are remote.
func (far *remoteLeaf) wave(segs []segment.Segment, most int) int {
	if far == nil {
		return len(segs)
	}
	var bytes int64
	n := 0
	for i, seg := range segs {
		cost, remote := far.costs[seg]
		if !remote {
			continue
		}
		if bytes += cost; n >= most && i > 0 || n > 0 && bytes > far.room {
			return i
		}
		n++
	}
	return len(segs)
}

// planRemote calls planOne for the remote ones of some segments, side by side, and counts what
// they hold then.
func (q *query) planRemote(segs []segment.Segment, plans []*segPlan, planOne func(i int) error) error {
	var g safego.Group
	var failed atomic.Bool
	g.SetLimit(planners)
	for i := 0; i < len(segs) && !failed.Load(); i++ {
		if q.far.reads(segs[i]) {
			g.Start(func() error {
				err := pool.Guard(func() error { return planOne(i) })
				failed.CompareAndSwap(false, err != nil)
				return err
			})
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for i, sp := range plans {
		if sp == nil || !q.far.reads(segs[i]) {
			continue
		}
		r := segment.RemoteOf(segs[i])
		held := r.Held()
		if err := q.Mem.Take(held); err != nil {
			return err
		}
		if sp.tree == nil {
			sp.remote = r
		}
		q.far.charged[sp.Segment] = held
	}
	return nil
}

// unload lets go of what the remote ones of some segments hold.
func (far *remoteLeaf) unload(segs []segment.Segment) {
	for _, seg := range segs {
		if far.reads(seg) {
			segment.RemoteOf(seg).Unload()
		}
	}
}

// uncharge stops counting the segments that no row refers to which the operator holds.
func (q *query) uncharge() {
	held := map[*scan.Segment]bool{}
	note := func(rows []topRow) {
		for i := range rows {
			held[rows[i].sp] = true
		}
	}
	for _, w := range q.workers {
		if w == nil {
			continue
		}
		switch s := w.sink.(type) {
		case *topSink:
			note(s.rows)
		case *firstSink:
			for i := range s.parts {
				note(s.parts[i].rows)
			}
		}
	}
	for sp, bytes := range q.far.charged {
		if !held[sp] {
			_ = q.Mem.Take(-bytes) // giving back never fails
			delete(q.far.charged, sp)
		}
	}
}

// readWave plans and reads some segments of a leaf that is not aggregated. With remote ones
// among the leaf's it forgets their plans afterwards.
func (q *query) readWave(segs []segment.Segment) error {
	planned := len(q.segs)
	if err := q.planSegments(segs); err != nil {
		return err
	}
	if err := q.scan(q.segs[planned:]); err != nil || q.far == nil {
		return err
	}
	q.collectSegments()
	q.segs = nil
	q.far.unload(segs)
	q.uncharge()
	return nil
}

// readRows reads the segments of a leaf that hands out rows in no order. With a limit the local
// ones come first, then one remote one, then twice as many each time.
func (q *query) readRows(segs []segment.Segment) error {
	op, _ := q.op.(*rows)
	limited, most := op != nil && q.Leaf.Limit >= 0, len(segs)
	if limited {
		segs, most = slices.Clone(segs), 0
		slices.SortStableFunc(segs, func(a, b segment.Segment) int { return b2i(q.far.reads(a)) - b2i(q.far.reads(b)) })
	}
	for more := true; more; more = len(segs) > 0 && !(limited && op.full()) {
		n := q.far.wave(segs, most)
		if err := q.readWave(segs[:n]); err != nil {
			return err
		}
		segs, most = segs[n:], min(max(2*most, 1), len(segs))
	}
	for _, seg := range segs {
		q.countUnread(seg, "pruned by limit")
	}
	return nil
}

// aggregateInWaves runs an aggregating leaf whose segments cannot be open together, as a leaf for
// each wave. Who asked for states gets those of each, and merges them as those of several servers.
func (q *query) aggregateInWaves(segs []segment.Segment, parts []*cacheEntry, emit func(*column.Batch) error) error {
	opt, take := q.opt, emit
	opt.Wanted = nil
	var merger *reduce.Merger
	mem := q.Mem.Share()
	if q.opt.Wanted != nil {
		types := make([]schema.Type, len(q.Leaf.GroupBy))
		for i, e := range q.Leaf.GroupBy {
			types[i] = e.Type()
		}
		merger = reduce.NewMerger(len(types), types, q.Leaf.Aggs)
		take = func(b *column.Batch) error {
			if err := mem.Set(merger.Bytes() + merger.Growth(b.N)); err != nil {
				return err
			}
			return merger.Add(b)
		}
	}
	for ; len(segs) > 0; parts = nil {
		n := q.far.wave(segs, len(segs))
		st, cost, err := q.e.runLeaf(q.Ctx, q.Leaf, segs[:n], parts, opt, take)
		peak := max(q.stats.PeakBytes, st.PeakBytes)
		q.stats.Merge(&st)
		q.stats.PeakBytes = peak
		q.cost = leafCost{reading: q.cost.reading + cost.reading, merging: q.cost.merging + cost.merging, groups: q.cost.groups + cost.groups}
		if err != nil {
			return err
		}
		segs = segs[n:]
	}
	if merger == nil {
		return nil
	}
	if err := mem.Set(merger.Bytes() + merger.ResultBytes()); err != nil {
		return err
	}
	all, err := merger.Finish()
	for from := 0; err == nil && from < all.N; from += batchRows {
		err = emit(all.Slice(from, min(from+batchRows, all.N)))
	}
	return err
}
