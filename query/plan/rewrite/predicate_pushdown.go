package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// pushPredicates pushes each WHERE predicate that references a single derived table into that
// table.
func pushPredicates(ctx *fn.Context, b *logical.SelectBody) {
	for _, it := range b.From.Items {
		r, ok := it.(*logical.RelItem)
		if !ok || r.Rel.Query == nil {
			continue
		}
		self := logical.RelSet{r.Rel: true}
		var keep []plan.Expr
		for _, c := range b.From.Where {
			if onlyRefersTo(c, r.Rel) && len(self.Used(c)) == 1 && canPush(r.Rel.Query, r.Rel, c) {
				push(ctx, r.Rel.Query, r.Rel, c)
				continue
			}
			keep = append(keep, c)
		}
		b.From.Where = keep
	}
}

// onlyRefersTo reports whether an expression has no subquery and no columns of
// other relations.
func onlyRefersTo(e plan.Expr, rel *logical.Relation) bool {
	return !plan.Contains(e, func(x plan.Expr) bool {
		if v, ok := x.(*logical.ColumnVar); ok {
			return v.Rel != rel
		}
		_, isSub := x.(*logical.SubqueryExpr)
		return isSub || logical.Immovable(x)
	})
}

// pushClauses are the clauses that a subquery may have if a predicate is to be pushed into it.
const pushClauses = logical.ClauseWith | logical.ClauseOrderBy | logical.ClauseBarrier | logical.ClauseGrouping | logical.ClauseHaving |
	logical.ClauseOuterAggregate | logical.ClauseWindow | logical.ClauseQualify | logical.ClauseSetFunction | logical.ClauseDistinct

// canPush reports whether filtering the rows of a query's input by a condition
// on its output is the same as filtering its output.
func canPush(q *logical.Query, rel *logical.Relation, cond plan.Expr) bool {
	if !q.Only(pushClauses) || q.Barrier && !rls.PassesBarrier(q, rel, cond) {
		return false
	}
	if matchesRows(q) && distinguishesEqualValues(cond) {
		return false
	}
	if filtersLate(q) && !cannotFailAtSource(cond) {
		return false
	}
	switch b := q.Body.(type) {
	case *logical.SetBody:
		return canPush(b.Left, rel, cond) && canPush(b.Right, rel, cond)
	case *logical.SelectBody:
		pushable := !plan.Contains(cond, func(e plan.Expr) bool {
			v, ok := e.(*logical.ColumnVar)
			return ok && !(pushableTarget(b, v.Col) && keepsPartitions(b, b.Targets[v.Col].Expr))
		})
		outputSize := func(v *logical.ColumnVar) int { return logical.NodeCount(b.Targets[v.Col].Expr) }
		return pushable && logical.SubstitutedSize(cond, outputSize)-logical.NodeCount(cond) <= logical.MaxCopiedNodes
	}
	return false
}

// filtersLate reports whether the query removes rows after its WHERE clause. A predicate that is pushed
// into that clause would see those rows.
func filtersLate(q *logical.Query) bool {
	switch b := q.Body.(type) {
	case *logical.SetBody:
		return b.Kind != plan.SetUnion
	case *logical.SelectBody:
		return b.Having != nil || b.Qualify != nil
	}
	return false
}

// matchesRows reports whether the query may group, partition or deduplicate rows by equality.
func matchesRows(q *logical.Query) bool {
	if b, ok := q.Body.(*logical.SetBody); ok {
		return b.Kind != plan.SetUnion || !b.All
	}
	return !q.Only(logical.ClauseWith | logical.ClauseOrderBy | logical.ClauseBarrier | logical.ClauseSetFunction)
}

// distinguishesEqualValues reports whether a predicate may have different results for equal column
// values, as n::text = '1.0' has for the numerics 1 and 1.0. Pushing such a predicate below a GROUP BY
// would remove only some rows of a group.
func distinguishesEqualValues(e plan.Expr) bool {
	var byValue bool // e depends only on the values of its operands, not on their representations
	switch e := e.(type) {
	case *logical.ColumnVar:
		return !kernel.EqualImpliesIdentical(e.Typ)
	case *plan.IsNull, *plan.In:
		byValue = true
	case *plan.Call:
		byValue = plan.NegatedOperators[e.Fn.Name] != "" || e.Fn.Name == "jsonb_order_key"
	}
	found := false
	plan.EachChild(e, func(operand plan.Expr) {
		if c, ok := operand.(*plan.Cast); ok && c.Typ.IsNumeric() {
			operand = c.Arg
		}
		if _, isColumn := operand.(*logical.ColumnVar); !isColumn || !byValue {
			found = found || distinguishesEqualValues(operand)
		}
	})
	return found
}

// pushableTarget reports whether a predicate on output column i of b can be evaluated in b's WHERE
// clause. The output must contain no subquery or logical.Immovable node and, if b aggregates, must
// be a group key.
func pushableTarget(b *logical.SelectBody, i int) bool {
	e := b.Targets[i].Expr
	if plan.Contains(e, func(x plan.Expr) bool { _, sub := x.(*logical.SubqueryExpr); return sub || logical.Immovable(x) }) {
		return false
	}
	if !b.Grouped {
		return true
	}
	if len(b.GroupBy) == 0 {
		return false
	}
	for _, g := range b.GroupBy {
		if plan.SameExpr(g, e) {
			return true
		}
	}
	return false
}

func push(ctx *fn.Context, q *logical.Query, rel *logical.Relation, cond plan.Expr) {
	switch b := q.Body.(type) {
	case *logical.SetBody:
		push(ctx, b.Left, rel, cond)
		push(ctx, b.Right, rel, cond)
	case *logical.SelectBody:
		b.From.Where = appendDistinct(b.From.Where, plan.Rewrite(cond, func(e plan.Expr) plan.Expr {
			plan.Charge(ctx, plan.NodeBytes)
			if v, ok := e.(*logical.ColumnVar); ok && v.Rel == rel {
				return b.Targets[v.Col].Expr
			}
			return e
		}))
	}
}

// keepsPartitions reports whether e is a partition key of every window, so that a predicate on e
// removes only whole partitions.
func keepsPartitions(b *logical.SelectBody, e plan.Expr) bool {
	ok := true
	b.EachOutput(func(out plan.Expr) {
		plan.Walk(out, func(x plan.Expr) bool {
			w, isWindow := x.(*logical.WindowExpr)
			ok = ok && (!isWindow || slices.ContainsFunc(w.PartitionBy, func(p plan.Expr) bool { return plan.SameExpr(p, e) }))
			return !isWindow
		})
	})
	return ok
}
