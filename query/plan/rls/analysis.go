package rls

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// evaluatedAhead is a callback for Leakproof. It reports whether e is constant within one
// execution, like $1::int, and if so appends e to a.Ahead. Those expressions are evaluated before
// any row is read, so their errors cannot reveal hidden rows.
func (a *Analysis) evaluatedAhead(e plan.Expr) bool {
	if !norm.FoldsAtBind(e) {
		return false
	}
	a.Ahead = append(a.Ahead, e)
	return true
}

// PlainPolicy reports whether a row policy is leakproof and certain to become part of the filter of
// the table scan (the leaf).
func (a *Analysis) PlainPolicy(d fn.Dialect, cond plan.Expr) bool {
	return norm.LeafSafe(cond, d) && Leakproof(cond, a.evaluatedAhead)
}

// HideOnError returns a form of the conjunct c that hides the rows for which c fails. Its error would quote a row that
// the user may not see, and the user's predicates would choose that row. The errors of constants are still raised.
func (a *Analysis) HideOnError(c plan.Expr) plan.Expr {
	if !norm.CanFail(c) || !norm.CanCatch(c) || plan.Contains(c, plan.IsSimilarity) {
		return c
	}
	plan.Walk(c, func(e plan.Expr) bool { return !plan.CanFail(e) || !a.evaluatedAhead(e) })
	return plan.OnError(c, column.BoolValue(false))
}

// MarkHiding gives the mark of plan.Hiding to those of conjuncts that a scan of one of rels can evaluate, in
// place. anchor is a column that the statement reads from the only relation, or nil. It reports whether any has a mark.
func MarkHiding(d fn.Dialect, rank plan.HidingRank, conjuncts []plan.Expr, rels logical.RelSet, anchor plan.Expr) (marked bool) {
	staysOutside := func(c plan.Expr) bool {
		reads := norm.RelationsOf(c)
		return len(reads) > 1 || !rels.ContainsAll(reads) || !norm.LeafSafe(WithoutSets(c), d) || plan.Contains(c, plan.IsSimilarity)
	}
	// A marked conjunct runs first, so it must not be able to fail on a row that an unmarked one would remove.
	partial := slices.ContainsFunc(conjuncts, staysOutside)
	for i, c := range conjuncts {
		switch {
		case staysOutside(c), partial && norm.CanFail(c):
		case len(norm.RelationsOf(c)) == 1:
			conjuncts[i], marked = plan.Hiding(rank, c), true
		case anchor != nil:
			conjuncts[i], marked = plan.Hiding(rank, c, anchor), true
		}
	}
	return marked
}

// LeakyConditions reports whether q has an expression whose errors could leak rows that a policy
// hides. It ignores the top-level select list, GROUP BY and ORDER BY, except for items with
// subqueries. It also collects constant subexpressions in a.predicateConstants.
func (a *Analysis) LeakyConditions(q *logical.Query) bool {
	before := a.Ahead
	defer func() { a.predicateConstants, a.Ahead = slices.Clone(a.Ahead[len(before):]), before }()
	leaky := false
	var given func(e plan.Expr) bool
	var visit func(q *logical.Query)
	check := func(e *plan.Expr) { leaky = !Leakproof(*e, given) || leaky }
	visit = func(q *logical.Query) { q.EachSlot(check); q.EachNested(visit) }
	given = func(e plan.Expr) bool {
		if s, ok := e.(*logical.SubqueryExpr); ok && s.Kind != plan.SubqueryScalar {
			visit(s.Query)
			return s.Arg == nil || Leakproof(s.Arg, given)
		}
		return a.evaluatedAhead(e)
	}
	top, ok := q.Body.(*logical.SelectBody)
	if !ok {
		visit(q)
		return leaky
	}
	outputs := map[*plan.Expr]bool{}
	for i := range top.Targets {
		outputs[&top.Targets[i].Expr] = true
	}
	for i := range top.Order {
		outputs[&top.Order[i].Expr] = true
	}
	logical.SlotList(top.GroupBy, func(e *plan.Expr) { outputs[e] = true })
	q.EachSlot(func(e *plan.Expr) {
		if !outputs[e] || plan.Contains(*e, func(x plan.Expr) bool { _, sub := x.(*logical.SubqueryExpr); return sub }) {
			check(e)
		}
	})
	q.EachNested(visit)
	return leaky
}

// Analysis classifies the expressions of one statement before parameters are known. The zero value is
// ready to use.
type Analysis struct {
	// Ahead lists the constants that were accepted as leakproof. Each execution must evaluate them
	// before it reads a row.
	Ahead []plan.Expr
	// predicateConstants holds the constant subexpressions of the statement's predicates that could
	// fail. AddBarrier moves them to Ahead, because their errors can leak rows only if a predicate
	// is pushed into a security barrier.
	predicateConstants []plan.Expr
}

// AddBarrier records that the statement has a security barrier. Predicates may be pushed into the
// barrier, so it adds their constant subexpressions to Ahead, where an error cannot depend on a
// hidden row.
func (a *Analysis) AddBarrier() {
	a.Ahead, a.predicateConstants = append(a.Ahead, a.predicateConstants...), nil
}
