package exec

import (
	"slices"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/query/reduce"
	"github.com/alluviumdb/alluvium/segment"
)

// Segments in an object store (segment.Remote) use the same operators as local ones, but latency
// dominates and the data may exceed memory. They are therefore planned concurrently, prefetched
// (readahead.go), and processed in waves: batches of segments whose dictionaries and indexes fit in
// memory together.

// maxRemotePlanners is the number of remote segments planned concurrently. Planning is I/O-bound.
const maxRemotePlanners = 32

// minFilteredWave is the least number of remote segments in a wave of a leaf with a filter and a limit.
// Metadata does not tell how many segments have matches, and every further wave takes several round trips.
const minFilteredWave = 8

// remoteLeaf is a leaf's state for reading remote segments.
type remoteLeaf struct {
	// budget limits the memory, in bytes, of the remote segments that are loaded at the same time.
	// The same limit applies separately to prefetched rows.
	budget int64
	// read is the number of bytes of row data read from earlier batches (waves) of segments.
	read int64
	// costs holds an upper bound on the memory of each segment not pruned by metadata.
	costs map[segment.Segment]int64
	// charged holds the bytes reserved for each planned segment.
	charged map[*scan.Segment]int64
	// These lists hold column indexes, classified by how the query uses the column:
	//   - opened: columns whose dictionaries are needed
	//   - keys: inputs of the probe keys of joins
	//   - joined: inputs of probe keys, residual join predicates and the post-join filter
	//   - ordered: inputs of the first ORDER BY key
	opened, keys, joined, ordered []int
	deferred                      deferredRows
}

// prepareRemote tells each remote segment which columns the query needs, and records the segment's memory
// estimate. It returns nil if the query reads no remote segment.
func (q *query) prepareRemote(segs []segment.Segment) *remoteLeaf {
	var l *remoteLeaf
	for _, seg := range segs {
		r := segment.RemoteOf(seg)
		if r == nil || !filter.CanMatch(q.Task, seg) {
			continue
		}
		q.AbortIfCanceled()
		if l == nil {
			l = q.newRemoteLeaf(r)
		}
		n := l.needs(q, seg)
		l.costs[seg] = r.Expect(n) + q.onDemandBytes(seg, &n)
	}
	return l
}

func (q *query) newRemoteLeaf(r segment.Remote) *remoteLeaf {
	l := &remoteLeaf{costs: map[segment.Segment]int64{}, charged: map[*scan.Segment]int64{}}
	limit, _ := r.CacheUsage()
	if q.Mem.Limit > 0 {
		limit = min(limit, q.Mem.Limit)
	}
	l.budget = limit / 4
	add := func(dst *[]int, e plan.Expr) {
		if e != nil {
			*dst = append(*dst, scan.ColumnsOf(e)...)
		}
	}
	for i := range q.Leaf.Joins {
		for _, key := range q.Leaf.Joins[i].Keys {
			add(&l.keys, key)
		}
		add(&l.joined, q.Leaf.Joins[i].Residual)
	}
	add(&l.joined, q.Leaf.After)
	l.joined = append(l.joined, l.keys...)
	if keys := q.sortKeys(); len(keys) > 0 {
		l.ordered = q.Exprs[keys[0]].Cols
	}
	l.opened = slices.Clone(l.joined)
	if _, rows := q.op.(*rows); !rows {
		for _, x := range q.scanned() {
			l.opened = append(l.opened, q.Exprs[x].Cols...)
		}
	}
	return l
}

// scanned returns the expressions that the operator evaluates for every matching row.
func (q *query) scanned() []int {
	switch op := q.op.(type) {
	case *topN:
		return op.keys
	case *partitionTopN:
		return slices.Concat(op.partition, op.keys)
	}
	all := make([]int, len(q.Exprs))
	for i := range all {
		all[i] = i
	}
	return all
}

// needs classifies the leaf's columns by their use in a segment.
func (l *remoteLeaf) needs(q *query, seg segment.Segment) segment.Needs {
	r, leaf := segment.RemoteOf(seg), q.LeafFor(seg)
	m, searched := r.Metadata(), slices.Clone(l.keys)
	treed, _ := r.(segment.StarTreeIndexed)
	n := segment.Needs{Trees: q.Leaf.Aggregate && q.joins == nil && treed != nil && len(treed.StarTrees()) > 0}
	for _, cond := range conditions(leaf.Filter) {
		if cols := scan.ColumnsOf(cond); n.Trees || !q.holdsByBounds(leaf, cond, cols, m) {
			searched = append(searched, cols...)
		}
	}
	opened, ordered := l.opened, l.ordered
	if p := q.SubColumns(seg); p != nil {
		opened, ordered = p.WithInputs(opened), p.WithInputs(ordered)
		for _, in := range p.Inputs {
			n.Opened = append(n.Opened, in.Reads...)
		}
	}
	_, top := q.op.(*topN)
	for i := range leaf.Cols {
		id := leaf.Cols[i].ID
		switch {
		case id == 0:
			continue
		case slices.Contains(searched, i):
			if !n.Trees && !slices.Contains(opened, i) && !slices.Contains(n.Opened, id) {
				addLookups(&n, leaf, i, m.Column(id))
			}
			n.Opened, n.Searched = append(n.Opened, id), append(n.Searched, id)
		case slices.Contains(opened, i):
			n.Opened = append(n.Opened, id)
		case !top: // a top-N reads its output after the last wave, within the budget for rows
			n.Late = append(n.Late, id)
		}
		if slices.Contains(ordered, i) {
			n.Ordered = append(n.Ordered, id)
		}
	}
	hidden := q.TruncatedIDs(m)
	n.Opened, n.Searched = append(n.Opened, hidden...), append(n.Searched, hidden...)
	return n
}

// addLookups adds column i to n.Lookups if the filter only searches its dictionary for constants. stored may be nil.
func addLookups(n *segment.Needs, leaf *plan.Leaf, i int, stored *segment.ColumnMeta) {
	c := &leaf.Cols[i]
	if stored == nil || stored.Cardinality == 0 || !scan.SameValues(stored.Type, c.Type) {
		return
	}
	if values, ok := filter.AppendLookups(nil, leaf.Filter, i, c.Type); ok {
		if n.Lookups == nil {
			n.Lookups = map[uint32][]column.Value{}
		}
		n.Lookups[c.ID] = values
	}
}

// onDemandBytes bounds the dictionaries that the scan may read without a prefetch. Expect does not count
// their blocks, but they stay pinned until the end of the wave.
func (q *query) onDemandBytes(seg segment.Segment, n *segment.Needs) (bytes int64) {
	m := segment.RemoteOf(seg).Metadata()
	for i, c := range q.LeafFor(seg).Cols {
		_, lookups := n.Lookups[c.ID]
		var read bool
		switch q.op.(type) {
		case *rows: // an expression may be evaluated for every value of the dictionary
			read = lookups && slices.ContainsFunc(q.Exprs, func(x *scan.Expr) bool { return !x.IsColumn() && slices.Contains(x.Cols, i) })
		case *partitionTopN: // the output of rows that pass through is not prefetched
			read = lookups || slices.Contains(n.Late, c.ID)
		}
		if stored := m.Column(c.ID); read && stored != nil && (stored.Cardinality > 0 || stored.Encoding == segment.EncodingShredded) {
			bytes += storedBytes(m, stored)
		}
	}
	return bytes
}

// holdsByBounds reports whether min/max metadata proves a predicate on one integer column for all
// rows, as is common for time ranges. The filter then need not fetch the column.
func (q *query) holdsByBounds(leaf *plan.Leaf, cond plan.Expr, cols []int, m *segment.Metadata) bool {
	return len(cols) == 1 && isInteger(leaf.Cols[cols[0]].Type.Kind()) && pruning.MustMatch(q.Ctx, leaf, cond, pruning.MetadataRanges(m))
}

// reads reports whether seg is remote and not pruned by metadata.
func (l *remoteLeaf) reads(seg segment.Segment) bool {
	if l == nil {
		return false
	}
	_, ok := l.costs[seg]
	return ok
}

// wave returns how many of segs to process in the next batch: the longest prefix that fits the
// memory budget, but at least one segment. The parameter most limits the number of remote segments
// in the batch.
func (l *remoteLeaf) wave(segs []segment.Segment, most int) int {
	if l == nil {
		return len(segs)
	}
	var bytes int64
	n := 0
	for i, seg := range segs {
		cost, remote := l.costs[seg]
		if !remote {
			continue
		}
		if bytes += cost; n >= most && i > 0 || n > 0 && bytes > l.budget {
			return i
		}
		n++
	}
	return len(segs)
}

// planRemote calls planOne concurrently for the remote segments and reserves their memory.
func (q *query) planRemote(segs []segment.Segment, plans []*segPlan, planOne func(int, *planningTurn) error) error {
	var g safego.Group
	var failed atomic.Bool
	g.SetLimit(maxRemotePlanners)
	for i := 0; i < len(segs) && !failed.Load(); i++ {
		if q.remote.reads(segs[i]) {
			g.Start(func() error {
				var turn planningTurn
				defer turn.end()
				err := pool.Guard(func() error { return planOne(i, &turn) })
				failed.CompareAndSwap(false, err != nil)
				return err
			})
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for i, sp := range plans {
		if sp == nil || !q.remote.reads(segs[i]) {
			continue
		}
		r := segment.RemoteOf(segs[i])
		held := r.Held()
		if err := q.Mem.Reserve(held); err != nil {
			return err
		}
		if sp.tree == nil {
			sp.remote = r
		}
		q.remote.charged[sp.Segment] = held
	}
	return nil
}

// unload releases the loaded data of the remote segments in segs.
func (l *remoteLeaf) unload(segs []segment.Segment) {
	for _, seg := range segs {
		if l.reads(seg) {
			segment.RemoteOf(seg).Unload()
		}
	}
}

// releaseUnreferencedSegments releases the memory reserved for remote segments, except for segments that a top-N
// candidate row still refers to.
func (q *query) releaseUnreferencedSegments() {
	held := map[*scan.Segment]bool{}
	note := func(rows []topRow) {
		for i := range rows {
			held[rows[i].seg] = true
		}
	}
	for _, w := range q.workers {
		if w == nil {
			continue
		}
		switch s := w.sink.(type) {
		case *topSink:
			note(s.rows)
		case *partitionTopSink:
			for i := range s.parts {
				note(s.parts[i])
			}
		}
	}
	for seg, bytes := range q.remote.charged {
		if !held[seg] {
			_ = q.Mem.Reserve(-bytes) // releasing never fails
			delete(q.remote.charged, seg)
		}
	}
}

// readWave plans and scans one batch of segments for a non-aggregating leaf. If the leaf has remote
// segments, it then discards the plans of the batch.
func (q *query) readWave(segs []segment.Segment) error {
	planned := len(q.segs)
	if err := q.planSegments(segs); err != nil {
		return err
	}
	if err := q.scan(q.segs[planned:]); err != nil || q.remote == nil {
		return err
	}
	q.collectSegments()
	q.segs = nil
	q.remote.unload(segs)
	q.releaseUnreferencedSegments()
	return nil
}

// minRemoteWave returns the least number of remote segments in a wave of a leaf with a limit.
func (q *query) minRemoteWave() int {
	if q.Leaf.Filter != nil {
		return minFilteredWave
	}
	return 1
}

// readRows scans segments, some of them remote, for a leaf with unordered output. With a LIMIT, it
// reads the local segments first and then the remote segments in batches of doubling size, until it
// has enough rows.
func (q *query) readRows(segs []segment.Segment) error {
	op, _ := q.op.(*rows)
	limited, most := op != nil && q.Leaf.Limit >= 0, len(segs)
	if limited {
		segs, most = slices.Clone(segs), 0
		slices.SortStableFunc(segs, func(a, b segment.Segment) int { return b2i(q.remote.reads(a)) - b2i(q.remote.reads(b)) })
		if q.remote.reads(segs[0]) {
			most = q.minRemoteWave()
		}
	}
	for more := true; more; more = len(segs) > 0 && !(limited && op.full()) {
		n := q.remote.wave(segs, most)
		if err := q.readWave(segs[:n]); err != nil {
			return err
		}
		segs, most = segs[n:], min(max(2*most, q.minRemoteWave()), len(segs))
	}
	for _, seg := range segs {
		q.countUnread(seg, "pruned by limit")
	}
	return nil
}

// aggregateInWaves aggregates remote segments that do not fit in memory together, by running the
// leaf once for each batch (wave) of segments that fits. The partial states are merged here if
// Options.Pushdown is set, and by the caller otherwise.
func (q *query) aggregateInWaves(segs []segment.Segment, parts []*cacheEntry, emit func(*column.Batch) error) error {
	opt, take := q.opt, emit
	opt.Pushdown, opt.Codes = nil, nil
	var merger *reduce.Merger
	mem := q.Mem.Share()
	if q.opt.Pushdown != nil {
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
		n := q.remote.wave(segs, len(segs))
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
	all, err := merger.Finish(agg.Limits{Check: q.Ctx.Canceled, Memory: q.Ctx.Memory})
	for from := 0; err == nil && from < all.N; from += batchRows {
		err = emit(all.Slice(from, min(from+batchRows, all.N)))
	}
	return err
}
