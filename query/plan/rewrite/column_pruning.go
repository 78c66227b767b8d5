package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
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

// pruneSharedCTE replaces the outputs of a CTE of q that no reference reads with NULL. PostgreSQL
// computes all outputs of a shared CTE, so an output that can fail is kept.
func pruneSharedCTE(q *logical.Query, c *logical.CTEDef) {
	if !isRewritableShared(c) {
		return
	}
	var refs []*logical.Relation
	eachReference(q, c, func(ref *logical.Relation, _ *logical.FromGroup) { refs = append(refs, ref) })
	if len(refs) != c.Refs {
		// The CTE is also referenced outside q, where its column uses cannot be counted.
		return
	}
	uses := logical.CountUses(q)
	pruneOutputs(c.Query, func(i int) bool {
		read := func(ref *logical.Relation) bool { return uses.Count(ref, i) > 0 }
		return !slices.ContainsFunc(refs, read) && outputCannotFail(c.Query, i)
	})
}

// outputCannotFail reports whether computing output col of q never raises an error.
func outputCannotFail(q *logical.Query, col int) bool {
	switch b := q.Body.(type) {
	case *logical.SetBody:
		return outputCannotFail(b.Left, col) && outputCannotFail(b.Right, col)
	case *logical.SelectBody:
		a, ok := b.Targets[col].Expr.(*logical.AggExpr)
		if !ok {
			return cannotFailAtSource(b.Targets[col].Expr)
		}
		name := a.Call.Spec.Name
		exact := a.Typ == schema.Int64 || a.Typ.ID == schema.TypeNumeric // floats and intervals can overflow
		safe := name == "count" || name == "min" || name == "max" || exact && (name == "sum" || name == "avg")
		a.Call.EachExpr(func(e plan.Expr) { safe = safe && cannotFailAtSource(e) })
		return safe
	}
	return false
}

// pruneClauses are the clauses that a subquery may have if its unused outputs are to be dropped.
// Clauses such as ORDER BY are safe because in a SELECT they hold their own expressions instead of
// referencing outputs.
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
		// A reference to the outer row makes a volatile query run again for each row, even if its value is unused.
		volatile := logical.IsVolatile(q)
		matters := func(e plan.Expr) bool {
			return plan.Contains(e, plan.IsSetCall) || volatile && (logical.HasVolatile(e) || !logical.DefinedIn(q).Covers(e))
		}
		for i, t := range b.Targets {
			if unused(i) && q.Cols[i].Record == nil && !matters(t.Expr) {
				b.Targets[i].Expr = &plan.Const{Value: column.NullValue(q.Cols[i].Typ)}
			}
		}
	}
}
