package scatter

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// Where a table is sorted or partitioned by a column that is grouped by, each server has all rows
// of most groups. It finishes these itself: what HAVING and LIMIT leave out never travels, and
// nothing is merged. Groups that several servers have rows of, as at the bounds of segments, are
// read by a leaf of their own and merged as ever.

// division says how the groups of a leaf lie on servers.
type division struct {
	col    int             // of the leaf: the column whose values lie apart
	shared []plan.Interval // the values that several servers have nevertheless
}

const (
	// From so many rows, and values of the column, on it pays to run a second leaf.
	apartRows   = 200_000
	apartValues = 10_000
	// maxShared is how many ranges of values several servers may have: all conditions of a
	// leaf are looked at for each segment.
	maxShared = 64
)

// Finished implements leaf.Exchanger.
func (r *runner) Finished(leaf *plan.Leaf) bool {
	halves, err := r.halves(leaf)
	switch {
	case err != nil:
		return false
	case leaf.Temporal != nil:
		return true // one server reads all of it
	case len(halves) > 1:
		return false
	}
	src := source{st: r.pinned(), router: r.s.router}
	route, err := src.router.Route(src.st, halves[0])
	return err == nil && (len(route.Parts) == 1 || r.s.division(&src, halves[0], route.Parts) != nil)
}

// division returns how groups lie apart on the parts of a route, nil if they do not.
func (l *leafRun) division(route *routing.Route) *division {
	if l.want == nil || l.leaf.Temporal != nil || len(route.Parts) < 2 || len(route.Unserved) > 0 {
		return nil
	}
	return l.r.s.division(&l.src, l.leaf, route.Parts)
}

func (s *Scatter) division(src *source, leaf *plan.Leaf, parts []routing.Assignment) *division {
	rows := int64(0)
	for i := range parts {
		if parts[i].Private || len(parts[i].Consuming) > 0 {
			return nil
		}
		rows += parts[i].Rows
	}
	if rows < apartRows && !s.eager {
		return nil
	}
	for i, e := range leaf.GroupBy {
		at := leaf.GroupColumn(i)
		if at < 0 {
			continue
		}
		col := &leaf.Cols[at]
		if src.router.Partitioned(src.st, leaf, col, parts) {
			return &division{col: at}
		}
		if !wholeNumber(e) {
			continue
		}
		spans := src.router.Spans(src.st, leaf, col, parts)
		if shared, ok := sharedValues(spans, s.eager); ok && len(spans) == segmentsOf(parts) {
			return &division{at, shared}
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

// sharedValues returns the values that spans of several servers have. It returns false if these
// are more than a few, or if there are so few values that nothing is gained.
func sharedValues(spans []routing.Span, eager bool) (shared []plan.Interval, ok bool) {
	if slices.ContainsFunc(spans, func(s routing.Span) bool { return s.Nulls }) {
		return nil, false
	}
	slices.SortFunc(spans, func(a, b routing.Span) int { return cmp.Compare(a.Min, b.Min) })
	reach := map[string]int64{} // how far the spans of each server went
	var both []routing.Span
	width, common := 0.0, 0.0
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
	shared = together(both)
	for _, s := range shared {
		common += float64(s.Max) - float64(s.Min) + 1
	}
	return shared, (width >= apartValues && common <= width/20 || eager) && len(shared) <= maxShared
}

// runApart has the servers finish their groups, and reads those that several of them have beside
// it.
func (l *leafRun) runApart(ctx *fn.Context, st *clusterview.State, parts []routing.Assignment, a *division) error {
	if len(a.shared) == 0 {
		return l.parts(ctx, st, parts, l.want)
	}
	rest, others, err := l.divide(a)
	if err != nil {
		return err
	}
	err = abreast(ctx, 2, func(ctx *fn.Context, i int) error {
		switch {
		case i == 0:
			return l.parts(ctx, st, parts, l.want)
		case len(others) == 0:
			return nil
		}
		return rest.parts(ctx, st, others, nil)
	})
	l.tally.stats.Merge(rest.tally.repeated())
	l.tally.lines = append(l.tally.lines, rest.tally.lines...)
	l.tally.missing = append(l.tally.missing, rest.tally.missing...)
	return err
}

// divide leaves the groups that several servers have to another leaf, which is returned with its
// parts.
func (l *leafRun) divide(a *division) (*leafRun, []routing.Assignment, error) {
	own, common, err := l.leaf.Apart(a.col, a.shared)
	if err != nil || len(a.shared) == 0 {
		return nil, nil, err
	}
	l.leaf = own
	rest := &leafRun{r: l.r, leaf: common, emit: l.deliver, until: l.until, src: l.src, within: a}
	route, err := l.src.router.Route(l.src.st, common)
	if err != nil {
		return nil, nil, err
	}
	if len(route.Unserved) > 0 {
		return nil, nil, unserved(route.Unserved)
	}
	parts := slices.Clone(route.Parts)
	for i := range parts {
		parts[i].Rows = 0 // it is as quick as a leaf over few
	}
	return rest, parts, nil
}

// repeated returns what a leaf cost whose segments another one has counted.
func (t *tally) repeated() *stats.Leaf {
	s := t.stats
	s.TotalDocs, s.SegmentsQueried, s.SegmentsProcessed, s.SegmentsMatched, s.SegmentsPruned = 0, 0, 0, 0, 0
	s.Remote.Segments = 0
	return &s
}
