package filter

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// Filter is the WHERE condition of a table scan, planned for one segment.
type Filter struct {
	*scan.Segment
	// matches caches predicate results across queries. It may be nil.
	matches *MatchCache
	// pred is the condition, specialized for this segment. It is nil if the outcome is known to be
	// the same for all rows: no row matches if None is true, and otherwise every row does.
	pred predicate
	None bool
	// filter is the executable form of pred, set by Build.
	filter filterNode
	// share is the estimated fraction of rows that pass the filter. rowsHint is a running estimate
	// during planning: the number of rows that pass the AND operands planned so far.
	share, rowsHint float64
	// given holds the operands of the AND that encloses the condition being planned. A security
	// barrier uses it to avoid adding a condition that this AND already checks (see notGiven).
	given   []plan.Expr
	vectors *plan.Vectors
	// applied holds the trace entries of the predicates that ran before a nearest-neighbor search.
	applied []stats.Filter
}

// Rows estimates the rows that pass the filter.
func (sp *Filter) Rows() float64 {
	if sp.None {
		return 0
	}
	return sp.share * float64(sp.Docs)
}

// Plan initializes sp, which must be a zero Filter, for one segment. It combines the scan's WHERE
// condition with joined, the runtime filters derived from the build sides of joins. matches may be
// nil to disable caching.
func (sp *Filter) Plan(view *scan.Segment, matches *MatchCache, joined []scan.RuntimeFilter, vectors *plan.Vectors) error {
	sp.Segment, sp.matches, sp.share, sp.rowsHint = view, matches, 1, float64(view.Docs)
	sp.vectors = vectors
	rest, similar := splitSimilarity(sp.FilterExpr())
	if len(similar) > 0 {
		// Ignore runtime join filters. They would remove candidates before the VECTOR_SIMILARITY
		// search and thereby change which rows are the nearest neighbors.
		joined = nil
	}
	switch err := sp.plan(rest, joined); {
	case err != nil || sp.None:
		return err
	case len(similar) > 0:
		return sp.applySimilarity(similar)
	case vectors.First != nil:
		return sp.applyNearestTopN(vectors.First)
	}
	return nil
}

// None returns a Filter that has no condition, so every row passes. rows is the estimated number of
// rows to read, which Rows reports.
func None(view *scan.Segment, rows int) *Filter {
	return &Filter{Segment: view, share: float64(rows) / float64(max(view.Docs, 1)), rowsHint: float64(rows)}
}

// All reports whether every row passes.
func (sp *Filter) All() bool { return sp.pred == nil && sp.filter == nil && !sp.None }

// plan translates a condition, which may be nil, into predicates.
func (sp *Filter) plan(e plan.Expr, joined []scan.RuntimeFilter) error {
	if e == nil && len(joined) == 0 && segment.VisibleDocs(sp.Source) == nil {
		return nil
	}
	p := predicate(predConst(true))
	if e != nil {
		var err error
		if p, err = sp.predicates(sp.Task.Ctx, e, false); err != nil {
			return err
		}
	}
	p = sp.withVisibility(addRuntimeFilters(sp, p, joined))
	if c, ok := p.(predConst); ok {
		sp.None = !bool(c)
		return nil
	}
	sp.pred, sp.share = p, sp.selectivity(p)
	return nil
}

// Build chooses the access paths. It may read indexes.
func (sp *Filter) Build() error {
	if sp.pred == nil {
		return nil
	}
	b := filterBuilder{sp: sp}
	var err error
	sp.filter, err = b.build(sp.pred, float64(sp.Docs))
	return err
}

// BuildRest is like Build for a star-tree scan. It chooses access paths only for rest, the
// predicates that Split could not assign to the tree's dimensions.
func (sp *Filter) BuildRest(rest And) error {
	if len(rest) == 0 {
		return nil
	}
	b := filterBuilder{sp: sp}
	var err error
	sp.filter, err = b.build(rest, sp.Rows())
	return err
}

// Skips reports whether it is known that no row of a block passes.
func (sp *Filter) Skips(b scan.Block) bool { return sp.filter != nil && sp.filter.skips(b) }

// Apply clears the bits of sel for the rows of block b that fail the filter. sp must have a
// condition, and Build or BuildRest must have been called.
func (sp *Filter) Apply(run *Run, b scan.Block, sel column.Bitmap) error {
	return sp.filter.apply(run, b, sel)
}

// Trace describes the predicates in the order in which they are applied.
func (sp *Filter) Trace() []stats.Filter {
	switch {
	case sp.None:
		return []stats.Filter{{Method: "none"}}
	case sp.filter == nil:
		return []stats.Filter{{Method: "all", Selectivity: 1}}
	}
	return sp.filter.trace(sp, slices.Clone(sp.applied))
}

// TraceSet returns the query trace entry for a predicate that the caller has evaluated itself.
// method names the access method, such as "star-tree".
func (sp *Filter) TraceSet(p *IDs, method string) stats.Filter {
	return stats.Filter{Predicate: describe(p.src, p.neg), Method: method, Selectivity: sp.selectivity(p)}
}

// DictIDs returns the matching dictionary IDs.
func (p *IDs) DictIDs() segment.IDSet { return p.set.segmentSet() }
