// Package rewrite implements the optimizer rules that transform a logical query in place: CTE
// inlining, subquery pull-up, predicate pushdown, column pruning, decorrelation and eager
// aggregation. The rules run on the output of package sqlbind, before package physical builds the
// plan.
package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// Simplify inlines CTEs, pulls up subqueries, pushes predicates down and prunes unused columns, in
// q and all nested queries.
func Simplify(ctx *fn.Context, q *logical.Query, rules optrule.Config) {
	if b, ok := q.Body.(*logical.SelectBody); ok {
		b.From.Where = slices.DeleteFunc(b.From.Where, func(e plan.Expr) bool { return plan.IsTrue(norm.Fold(ctx, e, false)) })
		for merged := true; merged; {
			if rules.Enabled(optrule.InlineCTE) {
				inlineCTEs(b.From)
			}
			merged = rules.Enabled(optrule.PullUpSubquery) && pullUp(q, b)
		}
		if rules.Enabled(optrule.NullSafeKeys) {
			splitNullSafeKeys(b.From, ctx.Dialect)
		}
		if rules.Enabled(optrule.PushImpliedFilter) {
			pushImpliedFilters(ctx, b)
		}
		if rules.Enabled(optrule.PushPredicate) {
			pushPredicates(ctx, b)
		}
		if rules.Enabled(optrule.PruneColumns) {
			pruneTargets(q, b)
		}
	}
	q.EachSlot(func(e *plan.Expr) {
		plan.Walk(*e, func(x plan.Expr) bool {
			if s, ok := x.(*logical.SubqueryExpr); ok {
				if s.Kind == plan.SubqueryExists && rules.Enabled(optrule.SimplifyExists) {
					simplifyExists(s.Query)
				}
				Simplify(ctx, s.Query, rules)
			}
			return true
		})
	})
	q.EachInput(func(c *logical.Query) { Simplify(ctx, c, rules) })
	// Simplify each CTE after the queries that read it, which include later CTEs. By then their
	// predicates have been pushed down to the CTE's references, where filterSharedCTE finds them.
	for _, c := range slices.Backward(q.CTEs) {
		if rules.Enabled(optrule.FilterSharedCTE) {
			filterSharedCTE(ctx, q, c)
		}
		if rules.Enabled(optrule.PruneSharedCTE) {
			pruneSharedCTE(q, c)
		}
		Simplify(ctx, c.Query, rules)
		if c.Step != nil {
			Simplify(ctx, c.Step, rules)
		}
	}
}

// emptyQuery returns a query without rows. It replaces the definition of a CTE whose query has been
// moved to its only reference.
func emptyQuery() *logical.Query { return &logical.Query{Body: &logical.ValuesBody{}} }

// simplifyExists drops the select list, DISTINCT, ORDER BY and LIMIT 1 of an EXISTS subquery.
// Aggregating queries are left alone, because aggregation determines the row count.
func simplifyExists(q *logical.Query) {
	b := q.SelectWith(logical.ClauseWith | logical.ClauseOrderBy | logical.ClauseLimit | logical.ClauseDistinct | logical.ClauseWindow | logical.ClauseQualify)
	if b == nil {
		return
	}
	if isOne(q.Limit) {
		q.Limit = nil
	}
	for i := range b.Targets {
		if plan.Contains(b.Targets[i].Expr, logical.Immovable) {
			return
		}
	}
	b.Distinct, b.Order = false, nil
	b.Targets = []logical.Target{{Name: "one", Expr: &plan.Const{Value: column.IntValue(schema.Int32, 1)}}}
	q.Cols = []logical.OutputColumn{{Name: "one", Typ: schema.Int32}}
}
