package plan

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// outerAgg is an aggregate in a subquery that references only columns of an enclosing query. By the
// SQL standard, that query computes it, and it is a constant in the subquery.
type outerAgg struct {
	of  *aggOwner
	agg *aggExpr
}

// aggOwner identifies the SELECT that computes an outerAgg.
type aggOwner struct{ _ byte } // nonzero size keeps pointers distinct

func (e *outerAgg) Type() schema.Type { return e.agg.typ }

// eachOuterAgg calls f for each aggregate in the subquery s that belongs to b.
func (b *selectBody) eachOuterAgg(s *subqueryExpr, f func(*aggExpr)) {
	if b.aggOwner == nil {
		return
	}
	eachQueryExpr(s.query, func(e Expr) {
		if o, ok := e.(*outerAgg); ok && o.of == b.aggOwner {
			f(o.agg)
		}
	})
}

// assignAggregate assigns an aggregate to the innermost SELECT whose columns it references.
func (x *exprBinder) assignAggregate(a *aggExpr) (Expr, error) {
	home, at := x.owningSelect(a), x
	if home != x.sel {
		at = home.around
	}
	switch {
	case at == nil:
		return nil, sqlerr.New(sqlerr.GroupingError, "aggregate functions are not allowed in FROM clause of their own query level").At(a.loc)
	case at.inAgg, home != nil && contains(a, func(e Expr) bool { o, ok := e.(*outerAgg); return ok && o.of == home.body.aggOwner }):
		return nil, sqlerr.New(sqlerr.GroupingError, "aggregate function calls cannot be nested").At(a.loc)
	case !at.aggs:
		return nil, sqlerr.New(sqlerr.GroupingError, "aggregate functions are not allowed in %s", at.clause).At(a.loc)
	}
	if home == nil {
		return a, nil
	}
	home.hasAggs = true
	if home == x.sel {
		return a, nil
	}
	return home.body.newOuterAgg(a), nil
}

// newOuterAgg returns a reference by which a subquery reads an aggregate of the SELECT.
func (b *selectBody) newOuterAgg(a *aggExpr) Expr {
	if b.aggOwner == nil {
		b.aggOwner = &aggOwner{}
	}
	return &outerAgg{of: b.aggOwner, agg: a}
}

// owningSelect returns the SELECT that an aggregate or a GROUPING argument belongs to.
func (x *exprBinder) owningSelect(a Expr) *selectBinder {
	read := relSet{}
	walkDeep(a, func(e Expr) {
		if v, ok := e.(*columnVar); ok {
			read[v.rel] = true
		}
	})
	for sc := x.sc; sc != nil && len(read) > 0; sc = sc.parent {
		if sc.sel != nil && relsOf(sc.sel.body.from).intersects(read) {
			return sc.sel
		}
	}
	return x.sel
}
