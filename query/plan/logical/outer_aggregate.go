package logical

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// OuterAgg is an aggregate in a subquery that references only columns of an enclosing query. By the
// SQL standard, that query computes it, and it is a constant in the subquery.
type OuterAgg struct {
	Of  *aggOwner
	Agg *AggExpr
}

// aggOwner is a token, compared by pointer, that links an aggregate written in a subquery
// (OuterAgg) to the enclosing SELECT that computes it.
type aggOwner struct{ _ byte } // not empty, because pointers to zero-size values may compare equal

// Type implements plan.Expr.
func (e *OuterAgg) Type() schema.Type { return e.Agg.Typ }

// eachOuterAgg calls f for each aggregate in the subquery s that belongs to b.
func (b *SelectBody) eachOuterAgg(s *SubqueryExpr, f func(*AggExpr)) {
	if b.AggOwner == nil {
		return
	}
	EachQueryExpr(s.Query, func(e plan.Expr) {
		if o, ok := e.(*OuterAgg); ok && o.Of == b.AggOwner {
			f(o.Agg)
		}
	})
}

// NewOuterAgg returns a reference by which a subquery reads an aggregate of the SELECT.
func (b *SelectBody) NewOuterAgg(a *AggExpr) plan.Expr {
	if b.AggOwner == nil {
		b.AggOwner = &aggOwner{}
	}
	return &OuterAgg{Of: b.AggOwner, Agg: a}
}
