package filter

import (
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// onlyIf matches CASE WHEN a THEN b ELSE FALSE END and returns a and b. The expression selects the
// same rows as a AND b, but b may raise errors only on rows that satisfy a.
func onlyIf(e plan.Expr) (first, then plan.Expr, ok bool) {
	c, ok := e.(*plan.Case)
	if !ok || len(c.Whens) != 1 || hasSimilarity(c) {
		return nil, nil, false
	}
	k, ok := c.Else.(*plan.Const)
	return c.Whens[0].Cond, c.Whens[0].Then, ok && (k.Value.Null || k.Value.I == 0)
}

// hasSimilarity reports whether e contains VECTOR_SIMILARITY, whose result depends on its input
// rows.
func hasSimilarity(e plan.Expr) bool {
	found := plan.IsSimilarity(e)
	plan.EachChild(e, func(c plan.Expr) { found = found || hasSimilarity(c) })
	return found
}

// onlyIfPredicate plans CASE WHEN first THEN then ELSE FALSE END as a conjunction. All per-row
// expressions of the THEN branch count as fallible, so they run only on rows that satisfy first.
func (flt *Filter) onlyIfPredicate(ctx *fn.Context, first, then plan.Expr) (predicate, error) {
	guard, err := flt.predicates(ctx, first, false)
	if err != nil || guard == predicate(predConst(false)) {
		return guard, err
	}
	out := addPredicate(nil, guard, true)
	for _, c := range cheapFirst(plan.Conjuncts(then)) {
		p, err := flt.predicates(ctx, c, false)
		if err != nil {
			// Planning c failed. Evaluate it per row instead, so that the error is raised only for
			// a row that satisfies the WHEN condition.
			p = perRow(scan.NewExpr(c), c, false)
		}
		containsExpr(p, func(x *predExpr) bool { x.fallible = true; return false })
		out = addPredicate(out, p, true)
	}
	return connect(out, true), nil
}
