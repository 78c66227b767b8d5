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

// onlyIfPredicate plans the security barrier CASE WHEN first THEN then ELSE FALSE END as a
// conjunction. Conjuncts of the THEN branch that a dictionary or index has resolved can no longer
// fail, so they are ordered by cost. The remaining conjuncts run only on rows that satisfy the WHEN
// condition.
func (flt *Filter) onlyIfPredicate(ctx *fn.Context, first, then plan.Expr) (predicate, error) {
	given := flt.given
	// The WHEN condition guards the THEN branch against rows that it must not see. Plan all of the
	// condition, even the parts that the enclosing AND (flt.given) also checks.
	flt.given = nil
	guard, err := flt.predicates(ctx, first, false)
	flt.given = given
	if err != nil || guard == predicate(predConst(false)) {
		return guard, err
	}
	var out []predicate
	if slices.ContainsFunc(plan.Conjuncts(first), flt.notGiven) {
		out = addPredicate(out, guard, true)
	}
	for _, c := range plan.Conjuncts(then) {
		p, err := flt.predicates(ctx, c, false)
		if err != nil {
			// Planning c failed. Evaluate it per row instead, so that the error is raised only for
			// a row that satisfies the WHEN condition.
			p = &predExpr{x: scan.NewExpr(c), src: c}
		}
		addGuard(p, guard)
		out = addPredicate(out, p, true)
	}
	return connect(out, true), nil
}

// notGiven reports whether e is missing from the conjuncts of the enclosing AND, and so must still
// be checked.
func (flt *Filter) notGiven(e plan.Expr) bool {
	return !slices.ContainsFunc(flt.given, func(g plan.Expr) bool { return plan.SameExpr(g, e) })
}

// addGuard makes every per-row expression in p run after guard.
func addGuard(p, guard predicate) {
	if guard == predicate(predConst(true)) {
		return
	}
	switch p := p.(type) {
	case *predExpr:
		p.guards = append(p.guards, guard)
	case And:
		for _, q := range p {
			addGuard(q, guard)
		}
	case predOr:
		for _, q := range p {
			addGuard(q, guard)
		}
	}
}

// buildGuarded applies the guards of an expression, the outermost first, and then the expression.
func (b *filterBuilder) buildGuarded(p *predExpr, rows float64) (filterNode, error) {
	x := &andNode{}
	for _, guard := range slices.Backward(p.guards) {
		n, err := b.build(guard, rows)
		if err != nil {
			return nil, err
		}
		x.parts = append(x.parts, n)
	}
	x.parts = append(x.parts, b.buildExpr(p))
	return x, nil
}
