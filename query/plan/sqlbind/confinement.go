package sqlbind

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// The caller of a confined statement (plan.Confinement) could make a conjunct fail for chosen rows, as with an
// overflow, and learn from the error that such a row exists.
//
// INVARIANT: such a conjunct raises an error only for a row that the joins and the other conjuncts of its SELECT have kept.

// confine gives the tables of a confined statement the precautions of a row policy. finalize.Confine later orders
// the predicates of each scan.
func (b *binder) confine(q *logical.Query) {
	b.hides = true
	expectPolicies(q)
	var parts []*logical.Query
	eachQuery(q, func(part *logical.Query) { parts = append(parts, part) })
	for _, part := range parts {
		if body, ok := part.Body.(*logical.SelectBody); ok && b.needsBarrier(body.From) {
			if late := b.takeCallersErrors(body.From); len(late) > 0 {
				filterLast(part, body, late)
			}
		}
	}
}

// needsBarrier reports whether anything but the guard of a scan could remove rows of from.
func (b *binder) needsBarrier(from *logical.FromGroup) bool {
	rels := logical.RelsOf(from)
	for rel := range rels {
		if len(rels) > 1 || !rel.HasPolicy {
			return true
		}
	}
	return slices.ContainsFunc(from.Where, func(c plan.Expr) bool {
		return !b.failsForCaller(c) && (norm.CanFail(c) || logical.HasSubquery(c) || !norm.LeafSafe(c, b.Dialect))
	})
}

// takeCallersErrors removes the conjuncts that the caller can make fail from a WHERE clause and from the inner joins that
// it filters, and returns them. Where possible, it leaves a prefilter that cannot fail in their place.
func (b *binder) takeCallersErrors(item logical.FromItem) (late []plan.Expr) {
	var conjuncts *[]plan.Expr
	switch item := item.(type) {
	case *logical.FromGroup:
		for _, inner := range item.Items {
			late = append(late, b.takeCallersErrors(inner)...)
		}
		conjuncts = &item.Where
	case *logical.JoinItem:
		if item.Kind == plan.JoinInner && !item.Asof {
			late, conjuncts = append(b.takeCallersErrors(item.Left), b.takeCallersErrors(item.Right)...), &item.On
		} else if item.Kind == plan.JoinLeft {
			late = b.takeCallersErrors(item.Left)
		}
	}
	if conjuncts == nil {
		return late
	}
	var kept []plan.Expr
	for _, c := range *conjuncts {
		if !b.failsForCaller(c) {
			kept = append(kept, c)
		} else if late = append(late, c); norm.CanCatch(c) {
			kept = append(kept, norm.Prefilter(c))
		}
	}
	*conjuncts = kept
	return late
}

// failsForCaller reports whether the caller can decide for which rows the conjunct c fails. The value of a
// subquery counts as the caller's. It is false for a conjunct that only a scan or a join can evaluate.
func (b *binder) failsForCaller(c plan.Expr) bool {
	if norm.IsJoinEquality(c) || plan.Contains(c, plan.IsSimilarity) || plan.Contains(c, plan.IsElement) || plan.IsHiding(c) {
		return false
	}
	readsFree := func(e plan.Expr) (found bool) {
		logical.WalkDeep(e, func(x plan.Expr) { found = found || b.opt.Confinement.IsFree(x) })
		return found
	}
	return plan.Contains(c, func(e plan.Expr) bool {
		if s, ok := e.(*logical.SubqueryExpr); ok {
			matchesPatterns := s.Op != nil && !plan.IsComparison(s.Op.Fn.Name) // as in LIKE ANY (SELECT …)
			return matchesPatterns || norm.CanFail(s) && readsFree(s)
		}
		return plan.NodeCanFail(e) && len(norm.RelationsOf(e)) > 0 && (readsFree(e) || logical.HasSubquery(e))
	})
}

// filterLast moves the FROM and WHERE clauses of q, whose body is given, behind a barrier, and applies conjuncts to its rows.
func filterLast(q *logical.Query, body *logical.SelectBody, conjuncts []plan.Expr) {
	inner := &logical.SelectBody{From: body.From}
	barrier := &logical.Query{Body: inner, Barrier: true, Fenced: true}
	moved, outer, places := logical.RelsOf(body.From), logical.NewQueryRelation("filtered", barrier), map[logical.VarKey]int{}
	body.From = &logical.FromGroup{Where: conjuncts}
	logical.Substitute(q, func(e plan.Expr) plan.Expr {
		v, ok := e.(*logical.ColumnVar)
		if !ok || !moved[v.Rel] {
			return e
		}
		key := logical.VarKey{Rel: v.Rel, Col: v.Col}
		if _, ok := places[key]; !ok {
			name := v.Rel.Cols[v.Col].Name
			places[key] = len(barrier.Cols)
			inner.Targets = append(inner.Targets, logical.Target{Name: name, Expr: v})
			barrier.Cols = append(barrier.Cols, logical.OutputColumn{Name: name, Typ: v.Typ})
		}
		return &logical.ColumnVar{Rel: outer, Col: places[key], Typ: v.Typ, Loc: v.Loc}
	})
	outer.AddColumns(barrier.Cols)
	body.From.Items = []logical.FromItem{&logical.RelItem{Rel: outer}}
}
