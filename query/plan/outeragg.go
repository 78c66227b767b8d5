package plan

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// outerAgg is, in a subquery, an aggregation that has columns of an enclosing query alone:
// by the standard it belongs to that one, looks at its rows, and is a constant here.
type outerAgg struct {
	of  *lender
	agg *aggExpr
}

// lender is a SELECT whose subqueries have aggregations of it.
type lender struct{ _ byte } // not of size 0: pointers tell them apart

func (e *outerAgg) Type() schema.Type { return e.agg.typ }
func (*outerAgg) expr()               {}

// lent calls f for the aggregations of a SELECT that stand in a subquery.
func (b *selectBody) lent(s *subExpr, f func(*aggExpr)) {
	if b.lends == nil {
		return
	}
	eachQueryExpr(s.query, func(e Expr) {
		if o, ok := e.(*outerAgg); ok && o.of == b.lends {
			f(o.agg)
		}
	})
}

// settleAggregate gives an aggregation to the SELECT that it belongs to: the innermost one
// with a column that it reads.
func (x *exprBinder) settleAggregate(a *aggExpr) (Expr, error) {
	home, at := x.home(a), x
	if home != x.sel {
		at = home.around
	}
	switch {
	case at == nil:
		return nil, sqlerr.New(sqlerr.GroupingError, "aggregate functions are not allowed in FROM clause of their own query level").At(a.loc)
	case at.inAgg, home != nil && contains(a, func(e Expr) bool { o, ok := e.(*outerAgg); return ok && o.of == home.body.lends }):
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
	return home.body.lend(a), nil
}

// lend returns a reference by which a subquery reads an aggregate of the SELECT.
func (b *selectBody) lend(a *aggExpr) Expr {
	if b.lends == nil {
		b.lends = &lender{}
	}
	return &outerAgg{of: b.lends, agg: a}
}

// home finds the SELECT of an aggregation, or of an argument of GROUPING.
func (x *exprBinder) home(a Expr) *selectBinder {
	read := relSet{}
	walkDeep(a, func(e Expr) {
		if v, ok := e.(*colVar); ok {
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
