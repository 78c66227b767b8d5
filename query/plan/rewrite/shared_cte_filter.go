package rewrite

import (
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// isRewritableShared reports whether c has several references and rules may change how it is
// computed.
func isRewritableShared(c *logical.CTEDef) bool {
	return c.Refs > 1 && !c.Recursive && !c.Materialized && !logical.IsVolatile(c.Query)
}

// eachReference calls f once for each reference to c in q and its nested queries, with the FROM
// clause that contains the reference.
func eachReference(q *logical.Query, c *logical.CTEDef, f func(*logical.Relation, *logical.FromGroup)) {
	seen := map[*logical.Query]bool{}
	var visit func(*logical.Query)
	visit = func(q *logical.Query) {
		if seen[q] {
			return
		}
		seen[q] = true
		if b, ok := q.Body.(*logical.SelectBody); ok {
			logical.EachRelation(b.From, func(r *logical.Relation) {
				if r.CTE == c {
					f(r, b.From)
				}
			})
		}
		q.EachNested(visit)
		q.EachSlot(func(e *plan.Expr) {
			plan.Walk(*e, func(x plan.Expr) bool {
				if s, ok := x.(*logical.SubqueryExpr); ok {
					visit(s.Query)
				}
				return true
			})
		})
	}
	visit(q)
}

// filterSharedCTE restricts a CTE of q to the rows that at least one reference needs (El-Helw et
// al., "Optimization of Common Table Expressions in MPP Database Systems", 2015). The references
// keep their own filters.
func filterSharedCTE(ctx *fn.Context, q *logical.Query, c *logical.CTEDef) {
	if !isRewritableShared(c) {
		return
	}
	output := logical.NewQueryRelation(c.Name, c.Query)
	filters, filtered := impliedFilters{}, 0
	var arms []plan.Expr
	eachReference(q, c, func(ref *logical.Relation, from *logical.FromGroup) {
		if _, ok := filters[ref]; !ok {
			filters.collect(from, nil)
		}
		var conds []plan.Expr
		for _, cond := range filters[ref] {
			if canCopyInto(c.Query, ref, cond) && !mayFailAtBind(cond) {
				conds = append(conds, logical.ReplaceRelations(cond, map[*logical.Relation]*logical.Relation{ref: output}))
			}
		}
		if len(conds) > 0 {
			arms = appendDistinct(arms, plan.Conjoin(conds))
			filtered++
		}
	})
	// A reference without a filter needs all rows of the CTE. The same is assumed for references
	// outside q, such as one in a recursive term, which c.Refs counts but the loop above does not
	// visit.
	if filtered != c.Refs {
		return
	}
	conds := []plan.Expr{&plan.Or{Args: arms}}
	if len(arms) == 1 {
		conds = plan.Conjuncts(arms[0])
	}
	for _, cond := range conds {
		if canPush(c.Query, output, cond) {
			push(ctx, c.Query, output, cond)
		}
	}
}

// mayFailAtBind reports whether a parameter or session value can make cond fail, as in $1::int.
// Such a filter must stay with its reference, which may be in a CASE arm that never runs.
func mayFailAtBind(cond plan.Expr) bool {
	return !rls.Leakproof(cond, func(fallible plan.Expr) bool {
		return !plan.Contains(fallible, func(e plan.Expr) bool {
			call, isCall := e.(*plan.Call)
			_, isParam := e.(*plan.Param)
			return isParam || isCall && call.Fn.NeedsSession
		})
	})
}
