package filter

import "github.com/alluviumdb/alluvium/query/plan"

// describe formats a condition for the query trace.
func describe(e plan.Expr, neg bool) string {
	if e == nil {
		return "joined"
	}
	return plan.ExprString(negated(e, neg))
}
