package filter

import (
	"slices"
	"unsafe"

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
	vectors         *plan.Vectors
	// applied holds the trace entries of the predicates that ran before a nearest-neighbor search.
	applied []stats.Filter
	// bitmaps is the number of bitmaps that reserveBitmap has counted.
	bitmaps int
	// unreservedBytes is the size of the first unreservedBitmaps of them.
	unreservedBytes int64
	// prepaid is true while a guarded lookup is planned or built. Its real size must not affect the charge.
	prepaid bool
	// operands is the number of predicates that reserveBitmaps has seen.
	operands int
}

// unreservedBitmaps is the number of bitmaps that the filter of one segment can hold without a
// reservation. A reservation lasts for the whole scan, which may have dropped the filter long before.
// PlanBytes counts these bitmaps instead, and its charge ends with the segment's plan.
const unreservedBitmaps = 64

// reserveBitmaps accounts for the bitmaps of predicates that the filter keeps.
func (flt *Filter) reserveBitmaps(kept []predicate) error {
	flt.operands += len(kept)
	for _, p := range kept {
		var size int64
		switch p := p.(type) {
		case *IDs:
			size = 8 * int64(len(p.set.bits))
		case *predDocs:
			size = int64(p.docs.GetSizeInBytes())
		}
		if err := flt.reserveBitmap(size); err != nil {
			return err
		}
	}
	return nil
}

func (flt *Filter) reserveBitmap(bytes int64) error {
	if flt.prepaid {
		return nil
	}
	if bytes == 0 {
		return nil
	}
	if flt.bitmaps++; flt.bitmaps <= unreservedBitmaps {
		flt.unreservedBytes += bytes
		return nil
	}
	return flt.Task.Mem.Reserve(bytes)
}

// PlanBytes estimates the memory of the segment's columns, expression plans and predicates, without their reserved bitmaps.
func (flt *Filter) PlanBytes() int64 {
	const operandBytes = 160 // a predicate and its filterNode
	plans := len(flt.Cols)*int(unsafe.Sizeof(scan.Column{})) + len(flt.Exprs)*int(unsafe.Sizeof(scan.ExprPlan{}))
	return int64(plans+flt.operands*operandBytes) + flt.unreservedBytes
}

// Rows estimates the rows that pass the filter.
func (flt *Filter) Rows() float64 {
	if flt.None {
		return 0
	}
	return flt.share * float64(flt.Docs)
}

// Plan initializes flt, which must be a zero Filter, for one segment. It combines the scan's WHERE
// condition with joined, the runtime filters derived from the build sides of joins. matches may be
// nil to disable caching.
func (flt *Filter) Plan(view *scan.Segment, matches *MatchCache, joined []scan.RuntimeFilter, vectors *plan.Vectors) error {
	flt.Segment, flt.matches, flt.share, flt.rowsHint = view, matches, 1, float64(view.Docs)
	flt.vectors = vectors
	rest, similar := splitSimilarity(flt.FilterExpr())
	switch err := flt.plan(rest, joined); {
	case err != nil || flt.None:
		return err
	case len(similar) > 0:
		return flt.applySimilarity(similar)
	case vectors.First != nil:
		return flt.applyNearestTopN(vectors.First)
	}
	return nil
}

// None returns a Filter that has no condition, so every row passes. rows is the estimated number of
// rows to read, which Rows reports.
func None(view *scan.Segment, rows int) *Filter {
	return &Filter{Segment: view, share: float64(rows) / float64(max(view.Docs, 1)), rowsHint: float64(rows)}
}

// All reports whether every row passes.
func (flt *Filter) All() bool { return flt.pred == nil && flt.filter == nil && !flt.None }

// plan translates a condition, which may be nil, into predicates.
func (flt *Filter) plan(e plan.Expr, joined []scan.RuntimeFilter) error {
	if e == nil && len(joined) == 0 && segment.VisibleDocs(flt.Source) == nil {
		return nil
	}
	p := predicate(predConst(true))
	if e != nil {
		var err error
		if p, err = flt.predicates(flt.Task.Ctx, e, false); err != nil {
			return err
		}
	}
	p = flt.withVisibility(addRuntimeFilters(flt, p, joined))
	if c, ok := p.(predConst); ok {
		flt.None = !bool(c)
		return nil
	}
	flt.pred, flt.share = p, flt.selectivity(p)
	return nil
}

// Build chooses the access paths. It may read indexes.
func (flt *Filter) Build() error {
	if flt.pred == nil {
		return nil
	}
	b := filterBuilder{flt: flt}
	var err error
	flt.filter, err = b.build(flt.pred, float64(flt.Docs))
	return err
}

// BuildRest is like Build for a star-tree scan. It chooses access paths only for rest, the
// predicates that Split could not assign to the tree's dimensions.
func (flt *Filter) BuildRest(rest And) error {
	if len(rest) == 0 {
		return nil
	}
	b := filterBuilder{flt: flt}
	var err error
	flt.filter, err = b.build(rest, flt.Rows())
	return err
}

// Skips reports whether it is known that no row of a block passes.
func (flt *Filter) Skips(b scan.Block) bool { return flt.filter != nil && flt.filter.skips(b) }

// Apply clears the bits of sel for the rows of block b that fail the filter. flt must have a
// condition, and Build or BuildRest must have been called.
func (flt *Filter) Apply(run *Run, b scan.Block, sel column.Bitmap) error {
	return flt.filter.apply(run, b, sel)
}

// Trace describes the predicates in the order in which they are applied.
func (flt *Filter) Trace() []stats.Filter {
	switch {
	case flt.None:
		return []stats.Filter{{Method: "none"}}
	case flt.filter == nil:
		return []stats.Filter{{Method: "all", Selectivity: 1}}
	}
	return flt.filter.trace(flt, slices.Clone(flt.applied))
}

// TraceSet returns the query trace entry for a predicate that the caller has evaluated itself.
// method names the access method, such as "star-tree".
func (flt *Filter) TraceSet(ids *IDs, method string) stats.Filter {
	return stats.Filter{Predicate: describe(ids.src, ids.neg), Method: method, Selectivity: flt.selectivity(ids)}
}

// DictIDs returns the matching dictionary IDs.
func (ids *IDs) DictIDs() segment.IDSet { return ids.set.segmentSet() }
