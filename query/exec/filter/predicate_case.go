package filter

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// onlyIf recognises CASE WHEN first THEN then ELSE FALSE END. It is TRUE for the same rows as
// first AND then, but the errors of then count only for rows that pass first. Planners put what can
// fail behind a policy in this way.
func onlyIf(e plan.Expr) (first, then plan.Expr, ok bool) {
	c, ok := e.(*plan.Case)
	if !ok || len(c.Whens) != 1 || hasSimilarity(c) {
		return nil, nil, false
	}
	k, ok := c.Else.(*plan.Const)
	return c.Whens[0].Cond, c.Whens[0].Then, ok && (k.Value.Null || k.Value.I == 0)
}

// hasSimilarity tells that a condition has a VECTOR_SIMILARITY, of which it matters among which rows it looks.
func hasSimilarity(e plan.Expr) bool {
	found := plan.IsSimilarity(e)
	plan.EachChild(e, func(c plan.Expr) { found = found || hasSimilarity(c) })
	return found
}

// onlyIfPredicate makes the predicate of what onlyIf has recognised. What dictionaries and indexes
// have answered of then cannot fail any more, and takes its place in the conjunction by its cost. What
// is left to compute for rows meets only those that pass first.
func (sp *Filter) onlyIfPredicate(ctx *fn.Context, first, then plan.Expr) (predicate, error) {
	given := sp.given
	sp.given = nil // first is needed whole
	guard, err := sp.predicates(ctx, first, false)
	sp.given = given
	if err != nil || guard == predicate(predConst(false)) {
		return guard, err
	}
	var out []predicate
	if slices.ContainsFunc(plan.Conjuncts(first), sp.notGiven) {
		out = addPredicate(out, guard, true)
	}
	for _, c := range plan.Conjuncts(then) {
		p, err := sp.predicates(ctx, c, false)
		if err != nil { // it comes again if a row passes first
			p = &predExpr{x: scan.NewExpr(c), src: c}
		}
		putBehind(p, guard)
		out = addPredicate(out, p, true)
	}
	return connect(out, true), nil
}

// notGiven tells that rows are not known to be held to a condition anyway.
func (sp *Filter) notGiven(e plan.Expr) bool {
	return !slices.ContainsFunc(sp.given, func(g plan.Expr) bool { return plan.SameExpr(g, e) })
}

// putBehind lets all that p computes for rows wait for a guard.
func putBehind(p, guard predicate) {
	if guard == predicate(predConst(true)) {
		return
	}
	switch p := p.(type) {
	case *predExpr:
		p.guards = append(p.guards, guard)
	case And:
		for _, q := range p {
			putBehind(q, guard)
		}
	case predOr:
		for _, q := range p {
			putBehind(q, guard)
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
