package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// impliedFilters maps derived tables and CTE references to predicates on their columns. A row that
// fails one of the predicates cannot contribute to the result, provided that all original
// predicates stay in place.
type impliedFilters map[*logical.Relation][]plan.Expr

// collect adds an entry for each derived table and CTE reference in a FROM item. above holds the
// predicates that are applied to the item's rows later.
func (f impliedFilters) collect(it logical.FromItem, above []plan.Expr) {
	found := false
	logical.EachRelation(it, func(r *logical.Relation) { found = found || r.Query != nil || r.CTE != nil })
	if !found {
		return
	}
	items, conds := logical.Flatten([]logical.FromItem{it}, predicatesOn(it, above), optrule.Config{})
	conds = withTransitiveBounds(conds)
	for _, item := range items {
		switch item := item.(type) {
		case *logical.RelItem:
			if item.Rel.Query != nil || item.Rel.CTE != nil {
				f[item.Rel] = predicatesOn(item, conds)
			}
		case *logical.JoinItem:
			f.collectJoin(item, conds)
		}
	}
}

// collectJoin collects the implied filters below a join that cannot be flattened, such as an outer
// join.
func (f impliedFilters) collectJoin(j *logical.JoinItem, above []plan.Expr) {
	preserved, other := j.Left, j.Right
	if j.Kind == plan.JoinRight {
		preserved, other = other, preserved
	}
	if j.Kind == plan.JoinFull || !j.Plain() || slices.ContainsFunc(j.On, logical.HasVolatile) {
		f.collect(preserved, nil)
		f.collect(other, nil)
		return
	}
	above = predicatesOn(preserved, above)
	f.collect(preserved, above)
	f.collect(other, withTransitiveBounds(slices.Concat(above, j.On)))
}

// predicatesOn returns the movable predicates that read only the columns of a FROM item.
func predicatesOn(it logical.FromItem, conds []plan.Expr) []plan.Expr {
	rels := logical.RelsOf(it)
	return slices.DeleteFunc(slices.Clone(conds), func(c plan.Expr) bool {
		return plan.Contains(c, computedInPlace) || !hasColumns(c) || !rels.Covers(c)
	})
}

// maxTransitivePredicates is the number of conjuncts at which withTransitiveBounds stops deriving
// more, because its cost is superlinear.
const maxTransitivePredicates = 128

// withTransitiveBounds appends the constant bounds that follow from column equalities: a = b AND
// a < 5 implies b < 5.
func withTransitiveBounds(conds []plan.Expr) []plan.Expr {
	derive := func(bound plan.Expr, from, to *logical.ColumnVar) {
		if !norm.IsConstantBound(bound, from) {
			return
		}
		conds = appendDistinct(conds, plan.Rewrite(bound, func(e plan.Expr) plan.Expr {
			if from.Equal(e) {
				return to
			}
			return e
		}))
	}
	for i := 0; i < len(conds) && len(conds) < maxTransitivePredicates; i++ {
		for _, c := range conds {
			if a, b, ok := logical.EqualColumns(c); ok {
				derive(conds[i], a, b)
				derive(conds[i], b, a)
			}
		}
	}
	return conds
}

// appendDistinct appends e unless the list already has an equal expression. Long lists are not
// searched.
func appendDistinct(list []plan.Expr, e plan.Expr) []plan.Expr {
	if len(list) <= maxTransitivePredicates && slices.ContainsFunc(list, func(x plan.Expr) bool { return plan.SameExpr(x, e) }) {
		return list
	}
	return append(list, e)
}

// pushImpliedFilters copies the implied filters of each derived table into its query.
func pushImpliedFilters(ctx *fn.Context, b *logical.SelectBody) {
	filters := impliedFilters{}
	filters.collect(b.From, nil)
	for rel, conds := range filters {
		if rel.Query == nil || len(conds) == 0 || logical.IsVolatile(rel.Query) {
			continue
		}
		for _, c := range conds {
			if canCopyInto(rel.Query, rel, c) {
				push(ctx, rel.Query, rel, c)
			}
		}
	}
}

// canCopyInto reports whether the implied filter cond can be copied into the subquery q. In
// addition to satisfying canPush, cond must be unable to fail, because it will see rows that other
// predicates would have rejected.
func canCopyInto(q *logical.Query, rel *logical.Relation, cond plan.Expr) bool {
	return canPush(q, rel, cond) && cannotFailAtSource(cond)
}

// cannotFailAtSource reports whether neither a predicate nor the expressions that compute its
// columns, in any nested derived table or CTE, can fail.
func cannotFailAtSource(cond plan.Expr) bool {
	checked := map[logical.VarKey]bool{}
	var safeExpr func(plan.Expr) bool
	var safeOutput func(*logical.Query, int) bool
	safeOutput = func(q *logical.Query, col int) bool {
		switch b := q.Body.(type) {
		case *logical.SetBody:
			return safeOutput(b.Left, col) && safeOutput(b.Right, col)
		case *logical.SelectBody:
			return safeExpr(b.Targets[col].Expr)
		}
		return true
	}
	safeExpr = func(e plan.Expr) bool {
		return !norm.CanFail(e) && !plan.Contains(e, func(x plan.Expr) bool {
			v, ok := x.(*logical.ColumnVar)
			if !ok || checked[logical.VarKey{Rel: v.Rel, Col: v.Col}] {
				return false
			}
			checked[logical.VarKey{Rel: v.Rel, Col: v.Col}] = true
			source := v.Rel.Query
			if v.Rel.CTE != nil {
				source = v.Rel.CTE.Query
			}
			return source != nil && !safeOutput(source, v.Col)
		})
	}
	return safeExpr(cond)
}
