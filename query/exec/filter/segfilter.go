package filter

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// Filter is the filter of a leaf in one segment.
type Filter struct {
	*scan.Segment
	// matches keeps which values of dictionaries pass conditions, nil for none.
	matches *MatchCache
	// pred is the filter as predicates, nil when all rows pass; none tells that
	// no row does.
	pred predicate
	None bool
	// filter is how pred is applied, once it is built.
	filter filterNode
	// share is the estimated share of rows that pass, rowsHint the rows that
	// conditions planned so far let through.
	share, rowsHint float64
	// given are conditions that rows are held to beside the one that is being planned.
	given   []plan.Expr
	vectors *plan.Vectors
	// applied describes the predicates among whose rows the nearest were chosen.
	applied []stats.Filter
}

// Rows estimates the rows that pass the filter.
func (sp *Filter) Rows() float64 {
	if sp.None {
		return 0
	}
	return sp.share * float64(sp.Docs)
}

// Plan plans the leaf's filter in a segment. sp is a zero Filter, as for
// scan.Segment.Open; matches may be nil. joined is what joins imply.
func (sp *Filter) Plan(view *scan.Segment, matches *MatchCache, joined []scan.Implied, vectors *plan.Vectors) error {
	sp.Segment, sp.matches, sp.share, sp.rowsHint = view, matches, 1, float64(view.Docs)
	sp.vectors = vectors
	rest, similar := apartFromSimilar(sp.FilterExpr())
	if len(similar) > 0 {
		joined = nil // joins get the nearest rows, and do not decide which these are
	}
	switch err := sp.plan(rest, joined); {
	case err != nil || sp.None:
		return err
	case len(similar) > 0:
		return sp.narrow(similar)
	case vectors.First != nil:
		return sp.narrowToFirst(vectors.First)
	}
	return nil
}

// None is for a segment of which rows documents will be read, whatever they
// hold.
func None(view *scan.Segment, rows int) *Filter {
	return &Filter{Segment: view, share: float64(rows) / float64(max(view.Docs, 1)), rowsHint: float64(rows)}
}

// All reports whether every row passes.
func (sp *Filter) All() bool { return sp.pred == nil && sp.filter == nil && !sp.None }

// plan turns a condition, nil for none, into predicates.
func (sp *Filter) plan(e plan.Expr, joined []scan.Implied) error {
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
	p = sp.seen(imply(sp, p, joined))
	if c, ok := p.(predConst); ok {
		sp.None = !bool(c)
		return nil
	}
	sp.pred, sp.share = p, sp.selectivity(p)
	return nil
}

// Build chooses how the predicates are applied, for which it may read indexes.
func (sp *Filter) Build() error {
	if sp.pred == nil {
		return nil
	}
	b := filterBuilder{sp: sp}
	var err error
	sp.filter, err = b.build(sp.pred, float64(sp.Docs))
	return err
}

// BuildRest applies only some of the predicates, those that split left.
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

// Apply clears the rows of a block that do not pass from sel. There must be a
// filter.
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

// TraceSet describes a predicate that was applied in another way.
func (sp *Filter) TraceSet(p *IDs, method string) stats.Filter {
	return stats.Filter{Predicate: describe(p.src, p.neg), Method: method, Selectivity: sp.selectivity(p)}
}

// DictIDs returns the ids that pass, as segments take them.
func (p *IDs) DictIDs() segment.IDSet { return p.set.segmentSet() }
