package rewrite

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// splitAggregation moves the aggregation of a SELECT into a derived table, so that correlated
// subqueries in HAVING and the select list can be decorrelated.
func (u *unnester) splitAggregation(b *logical.SelectBody) {
	if !b.Grouped || !hasSubqueryOverGroups(b) {
		return
	}
	groups := logical.SelectBody{From: b.From, Grouped: true, GroupBy: b.GroupBy}
	q := &logical.Query{Body: &groups}
	aggs := make([]plan.Expr, 0, 4)
	for _, a := range b.Aggregates() {
		aggs = append(aggs, a)
	}
	for _, list := range [][]plan.Expr{b.GroupBy, aggs} {
		for _, e := range list {
			groups.Targets = append(groups.Targets, logical.Target{Name: logical.ExprName(e), Expr: e})
			q.Cols = append(q.Cols, logical.OutputColumn{Name: logical.ExprName(e), Typ: e.Type()})
		}
	}
	rel := logical.NewQueryRelation("groups", q)
	var groupAt, aggAt logical.ExprIndex
	group := func(x plan.Expr) plan.Expr {
		if i := groupAt.Find(groups.GroupBy, x); i >= 0 {
			return rel.Ref(i, -1)
		}
		return x
	}
	column := func(x plan.Expr) plan.Expr {
		switch x := x.(type) {
		case *logical.ColumnVar:
			return group(x)
		case *logical.OuterAgg:
			if x.Of == b.AggOwner {
				return rel.Ref(len(groups.GroupBy)+aggAt.Find(aggs, x.Agg), -1)
			}
		}
		return x
	}
	b.RewriteOutput(func(e plan.Expr) plan.Expr {
		return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
			if key := group(x); key != x {
				return key
			}
			switch x := x.(type) {
			case *logical.AggExpr:
				return rel.Ref(len(groups.GroupBy)+aggAt.Find(aggs, x), -1)
			case *logical.SubqueryExpr:
				// Inside a subquery, redirect only the columns and aggregates that belong to b. An
				// aggregate of the subquery itself, such as count(*), may equal one of b's but must
				// not be replaced.
				logical.Substitute(x.Query, column)
			}
			return x
		})
	})
	b.From = &logical.FromGroup{Items: []logical.FromItem{&logical.RelItem{Rel: rel}}, Where: plan.Conjuncts(b.Having)}
	b.Grouped, b.GroupBy, b.Having = false, nil, nil
}

// hasSubqueryOverGroups reports whether a correlated subquery occurs above the aggregation.
func hasSubqueryOverGroups(b *logical.SelectBody) bool {
	local := logical.RelsOf(b.From)
	found := false
	look := func(e plan.Expr) {
		plan.Walk(e, func(x plan.Expr) bool {
			if _, isAgg := x.(*logical.AggExpr); isAgg {
				return false
			}
			for _, g := range b.GroupBy {
				if plan.SameExpr(g, x) {
					return false
				}
			}
			if s, ok := x.(*logical.SubqueryExpr); ok && len(local.Used(s)) > 0 && readsStored(s.Query) && !logical.IsVolatile(s.Query) {
				found = true
			}
			return !found
		})
	}
	b.EachOutput(look)
	look(b.Having)
	return found
}
