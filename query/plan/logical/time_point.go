package logical

import "github.com/alluviumdb/alluvium/query/plan"

// If the argument of a time clause, such as FOR SYSTEM_TIME AS OF, contains a subquery or a
// volatile function, the broker computes it before the scan starts. When the clause applies to a
// view, all of the view's tables must get the same value, so the value is computed once, in a CTE.

// ComputedPoint wraps a point in time in a scalar subquery if constant folding cannot evaluate it.
func ComputedPoint(e plan.Expr) plan.Expr {
	if !HasSubquery(e) && !HasVolatile(e) {
		return e
	}
	body := &SelectBody{From: &FromGroup{}, Targets: []Target{{Name: "point", Expr: e}}}
	return scalarOf(&Query{Body: body, Cols: []OutputColumn{{Name: "point", Typ: e.Type()}}})
}

func scalarOf(q *Query) plan.Expr {
	return &SubqueryExpr{Kind: plan.SubqueryScalar, Query: q, Typ: q.Cols[0].Typ}
}

// SharePoints moves the computed bounds of c, a time clause on a view, into CTEs, so that all scans
// in the view see the same values. c may be nil.
func SharePoints(view *Query, c *plan.TimeClause) {
	if c == nil {
		return
	}
	for _, point := range []plan.Expr{c.From.Expr, c.To.Expr} {
		sub, ok := point.(*SubqueryExpr)
		if !ok {
			continue
		}
		cte := &CTEDef{Name: "point", Cols: sub.Query.Cols, Query: sub.Query, Materialized: true}
		for r := range DefinedIn(view) {
			r.Temporal.EachExpr(func(e *plan.Expr) {
				if *e == point {
					*e = scalarOf(cte.SelectAll())
				}
			})
		}
		view.CTEs = append([]*CTEDef{cte}, view.CTEs...)
	}
}

// VariesByRow reports whether a bound of the time clause c is correlated, as in FOR SYSTEM_TIME AS
// OF o.created_at. c may be nil.
func VariesByRow(c *plan.TimeClause) bool {
	varies := func(e plan.Expr) bool {
		if sub, ok := e.(*SubqueryExpr); ok {
			return !DefinedIn(sub.Query).CoversQuery(sub.Query)
		}
		return e != nil && !(RelSet{}).Covers(e)
	}
	return c != nil && (varies(c.From.Expr) || varies(c.To.Expr))
}
