package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// pruneTargets replaces the unused outputs of derived tables with NULL.
func pruneTargets(q *logical.Query, b *logical.SelectBody) {
	uses := logical.CountUses(q)
	logical.EachRelation(b.From, func(r *logical.Relation) {
		if r.Query != nil {
			pruneOutputs(r.Query, func(i int) bool { return uses.Count(r, i) == 0 })
		}
	})
}

// pruneClauses are the clauses under which a subquery's unused outputs can be dropped. The clauses
// of a SELECT hold their own expressions and do not reference its outputs.
const pruneClauses = logical.ClauseWith | logical.ClauseOrderBy | logical.ClauseLimit | logical.ClauseOffset | logical.ClauseBarrier |
	logical.ClauseGrouping | logical.ClauseGroupingSets | logical.ClauseHaving | logical.ClauseOuterAggregate | logical.ClauseGapFill |
	logical.ClauseWindow | logical.ClauseQualify | logical.ClauseSetFunction | logical.ClauseDistinctOn

func pruneOutputs(q *logical.Query, unused func(int) bool) {
	if !q.Only(pruneClauses) {
		return
	}
	switch b := q.Body.(type) {
	case *logical.SetBody:
		if b.Kind == plan.SetUnion && b.All {
			unsorted := func(i int) bool {
				return unused(i) && !slices.ContainsFunc(q.Order, func(k logical.SetKey) bool { return k.Col == i })
			}
			pruneOutputs(b.Left, unsorted)
			pruneOutputs(b.Right, unsorted)
		}
	case *logical.SelectBody:
		for i, t := range b.Targets {
			if unused(i) && q.Cols[i].Record == nil && !plan.Contains(t.Expr, plan.IsSetCall) && !logical.HasVolatile(t.Expr) {
				b.Targets[i].Expr = &plan.Const{Value: column.NullValue(q.Cols[i].Typ)}
			}
		}
	}
}
