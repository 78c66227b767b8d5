package scatter

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// Partition-wise aggregation: if a table is sorted or partitioned by a GROUP BY column, most groups
// are confined to one server. That server finalizes them and applies HAVING and LIMIT, which saves
// transfer and merging. Groups that span servers, for example at segment boundaries, are read by a
// second leaf and merged as usual. If GROUP BY includes the whole bucket key, no group spans servers.

// groupPartitioning describes how a leaf's groups are distributed over servers.
type groupPartitioning struct {
	col    int             // index of the leaf column whose values are mostly confined to one server
	shared []plan.Interval // values that occur on several servers
}

const (
	// minPartitionWiseValues is the number of possible groups below which merging them is cheap anyway.
	minPartitionWiseValues = 10_000
	// minPartitionWiseRows is the row count that pays for an extra scan of the groups that span servers.
	minPartitionWiseRows = 200_000
	// maxShared limits the number of key ranges that span servers, because each range adds a
	// predicate that is evaluated for every segment.
	maxShared = 64
)

// Finished implements leaf.Exchanger.
func (r *runner) Finished(ctx *fn.Context, leaf *plan.Leaf) bool {
	parts, err := r.splitHybrid(leaf)
	if err != nil || len(parts) > 1 {
		return false
	}
	src := tableSource{st: r.pinned(), router: r.s.router}
	route, err := src.router.Route(ctx, src.st, parts[0].ForPruning())
	return err == nil && (len(route.Parts) == 1 || r.s.groupPartitioning(ctx, &src, parts[0], route.Parts) != nil)
}

// groupPartitioning determines how the GROUP BY groups are distributed over the route's servers. It
// returns nil if partition-wise aggregation does not apply.
func (l *leafRun) groupPartitioning(ctx *fn.Context, route *routing.Route) *groupPartitioning {
	if l.pushdown == nil || len(route.Parts) < 2 || len(route.Unserved) > 0 {
		return nil
	}
	return l.r.s.groupPartitioning(ctx, &l.src, l.leaf, route.Parts)
}

func (s *Scatter) groupPartitioning(ctx *fn.Context, src *tableSource, leaf *plan.Leaf, parts []routing.Assignment) *groupPartitioning {
	grouped := routing.BucketKeyOf(src.st.Tables[leaf.Table.ID]).Positions(len(leaf.GroupBy), func(i int) *plan.LeafCol {
		if at := leaf.GroupColumn(i); at >= 0 {
			return &leaf.Cols[at]
		}
		return nil
	})
	switch {
	case grouped != nil && readsWholeBuckets(parts):
		return &groupPartitioning{col: leaf.GroupColumn(grouped[0])}
	case leaf.Temporal != nil:
		// The analysis below relies on the segments' min/max statistics. They do not describe the
		// rows of a temporal table, whose valid-time periods are computed at query time.
		return nil
	}
	rows := int64(0)
	for i := range parts {
		if parts[i].Uncommitted || len(parts[i].Consuming) > 0 {
			return nil
		}
		rows += parts[i].Rows
	}
	if rows < minPartitionWiseValues && !s.eager {
		return nil
	}
	for i, e := range leaf.GroupBy {
		at := leaf.GroupColumn(i)
		if at < 0 {
			if a := s.timePartitioning(ctx, src, leaf, parts, e); a != nil && (rows >= minPartitionWiseRows || s.eager) {
				return a
			}
			continue
		}
		col := &leaf.Cols[at]
		if src.router.Partitioned(ctx, src.st, leaf, col, parts) {
			return &groupPartitioning{col: at}
		}
		if !isIntegerExpr(e) {
			continue
		}
		spans := src.router.Spans(ctx, src.st, leaf, col, parts)
		shared, ok := sharedValues(spans, s.eager)
		if ok && len(spans) == segmentsOf(parts) && (len(shared) == 0 || rows >= minPartitionWiseRows || s.eager) {
			return &groupPartitioning{at, shared}
		}
	}
	return nil
}

func segmentsOf(parts []routing.Assignment) (n int) {
	for i := range parts {
		n += len(parts[i].Segments)
	}
	return n
}

// sharedValues returns the key ranges that occur on more than one server, given each segment's
// min/max range in spans. ok is false if there are NULLs, too much overlap, or too few values for
// partition-wise aggregation to pay off.
func sharedValues(spans []routing.Span, eager bool) (shared []plan.Interval, ok bool) {
	if slices.ContainsFunc(spans, func(s routing.Span) bool { return s.Nulls }) {
		return nil, false
	}
	slices.SortFunc(spans, func(a, b routing.Span) int { return cmp.Compare(a.Min, b.Min) })
	reach := map[string]int64{} // for each server, the largest key value in its spans so far
	var both []routing.Span
	width := 0.0
	for _, s := range spans {
		width += float64(s.Max) - float64(s.Min) + 1
		for instance, end := range reach {
			if end = min(end, s.Max); instance != s.Instance && end >= s.Min {
				both = append(both, routing.Span{Min: s.Min, Max: end})
			}
		}
		if end, known := reach[s.Instance]; !known || end < s.Max {
			reach[s.Instance] = s.Max
		}
	}
	shared = mergeSpans(both)
	return shared, (width >= minPartitionWiseValues && countValues(shared...) <= width/20 || eager) && len(shared) <= maxShared
}

// runPartitionWise lets each server finalize the groups that only it has. It concurrently fetches
// partial aggregates for the groups that span servers.
func (l *leafRun) runPartitionWise(ctx *fn.Context, st *clusterview.State, parts []routing.Assignment, a *groupPartitioning) error {
	if len(a.shared) == 0 {
		return l.parts(ctx, st, parts, l.pushdown)
	}
	rest, others, err := l.splitShared(ctx, a)
	if err != nil {
		return err
	}
	err = parallel(ctx, 2, func(ctx *fn.Context, i int) error {
		switch {
		case i == 0:
			return l.parts(ctx, st, parts, l.pushdown)
		case len(others) == 0:
			return nil
		}
		return rest.parts(ctx, st, others, nil)
	})
	if rest.brokeOff.Load() {
		l.brokeOff.Store(true)
	}
	l.tally.stats.Merge(rest.tally.withoutSegmentCounts())
	l.tally.lines = append(l.tally.lines, rest.tally.lines...)
	l.tally.missing = append(l.tally.missing, rest.tally.missing...)
	return err
}

// splitShared excludes the groups that span servers from l.leaf. It returns a second leafRun, with
// its server assignments, that reads only those groups.
func (l *leafRun) splitShared(ctx *fn.Context, a *groupPartitioning) (*leafRun, []routing.Assignment, error) {
	own, common, err := l.leaf.SplitByRanges(a.col, a.shared)
	if err != nil || len(a.shared) == 0 {
		return nil, nil, err
	}
	l.leaf = own
	rest := &leafRun{r: l.r, leaf: common, emit: l.deliver, until: l.until, src: l.src, sharedOnly: a}
	route, err := l.src.router.Route(ctx, l.src.st, common)
	if err != nil {
		return nil, nil, err
	}
	if len(route.Unserved) > 0 {
		return nil, nil, unserved(route.Unserved)
	}
	parts := slices.Clone(route.Parts)
	for i := range parts {
		// Latency statistics group requests by row count. This request reads only the few groups
		// that span servers, so classify it as small.
		parts[i].Rows = 0
	}
	return rest, parts, nil
}

// withoutSegmentCounts returns the statistics with the segment counts and the total row count set
// to zero. A partition-wise aggregation scans the same segments twice, and must count them only
// once.
func (t *tally) withoutSegmentCounts() *stats.Leaf {
	l := t.stats
	l.TotalDocs, l.SegmentsQueried, l.SegmentsProcessed, l.SegmentsMatched, l.SegmentsPruned = 0, 0, 0, 0, 0
	l.Remote.Segments = 0
	return &l
}
