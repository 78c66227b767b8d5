package filter

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// onlyIf matches CASE WHEN a THEN b ELSE FALSE END and returns a and b. The expression selects the
// same rows as a AND b, but b may raise errors only on rows that satisfy a. The planner uses this
// form as a security barrier for row-level security.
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
	var out []predicate
	if slices.ContainsFunc(plan.Conjuncts(first), flt.notGiven) {
		guard, err := flt.predicates(ctx, first, false)
		if err != nil || guard == predicate(predConst(false)) {
			return guard, err
		}
		out = addPredicate(out, guard, true)
	}
	conjuncts := cheapFirst(plan.Conjuncts(then))
	if flt.Task.Leaf.HasPolicy && plan.Contains(then, hasBranches) {
		// A dictionary can decide one branch, which skips the others. Whether those fail for a visible row would
		// then depend on the values of hidden rows. A single comparison has nothing to skip, and may use indexes.
		all := plan.Conjoin(conjuncts)
		p := perRow(scan.NewExpr(all), all, false)
		p.fallible = true
		return connect(addPredicate(out, p, true), true), nil
	}
	for _, c := range conjuncts {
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

func hasBranches(e plan.Expr) bool {
	switch e.(type) {
	case *plan.And, *plan.Or, *plan.Case:
		return true
	}
	return false
}

// notGiven reports whether e is missing from the preceding conjuncts of the enclosing AND, and so
// must still be checked.
func (flt *Filter) notGiven(e plan.Expr) bool {
	return !slices.ContainsFunc(flt.given, func(g plan.Expr) bool { return plan.SameExpr(g, e) })
}
