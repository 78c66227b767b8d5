package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/plan"
)

// withJoinedIn returns the placements of n in which left joins replace its uncorrelated IN subqueries, or nil.
// Otherwise the values of such a subquery pass through the broker, and every server needs all of them.
//
//	SELECT x IN (SELECT y FROM i) FROM o
//	SELECT CASE WHEN d.y IS NOT NULL THEN true … END FROM o LEFT JOIN (SELECT DISTINCT y FROM i) d ON d.y = x
func (d *distributor) withJoinedIn(n plan.Node) []*placement {
	if d.servers < 2 || d.opt.HidesAboveScans {
		return nil
	}
	subqueries := joinableIn(n)
	if len(subqueries) == 0 || len(subqueries) > maxJoinedSubqueries || len(d.onServers(n.Inputs()[0])) == 0 {
		return nil
	}
	boolOr, _, err := agg.Resolve("bool_or", []schema.Type{schema.Bool}, false, d.opt.Dialect)
	if err != nil {
		return nil
	}
	input, results, flagsCost := n.Inputs()[0], map[*plan.Subquery]plan.Expr{}, 0.0
	for _, q := range subqueries {
		keys := &plan.Distinct{Input: q.Plan}
		if len(d.onServers(keys)) == 0 {
			return nil
		}
		join := &plan.Join{
			Kind: plan.JoinLeft, Left: input, Right: keys, LeftKeys: []plan.Expr{q.Arg}, RightKeys: plan.ColumnRefs(keys),
			Out: slices.Concat(input.Columns(), keys.Columns()),
		}
		hasNull := &plan.Subquery{Kind: plan.SubqueryScalar, Typ: schema.Bool, Plan: &plan.Aggregate{
			Input: q.Plan,
			Aggs:  []plan.AggCall{{Spec: boolOr, Args: []plan.Expr{&plan.IsNull{Arg: plan.ColumnRef(q.Plan, 0)}}}},
			Out:   []plan.OutCol{{Name: "has null", Type: schema.Bool}},
		}}
		// The result gets a column of its own, because a group key must not contain the subquery hasNull.
		last := len(input.Columns())
		input = &plan.Project{
			Input: join,
			Exprs: append(plan.ColumnRefs(input), resultOfIn(q.Arg, plan.ColumnRef(join, last), hasNull)),
			Out:   append(slices.Clip(input.Columns()), plan.OutCol{Name: "in", Type: schema.Bool}),
		}
		results[q] = plan.ColumnRef(input, last)
		flagsCost += d.placements(hasNull.Plan)[0].cost
	}
	joined := replaceSubqueries(n, input, results)
	if len(d.onServers(joined)) == 0 {
		return nil
	}
	return withCost(d.placements(joined), flagsCost)
}

// resultOfIn returns the value of x IN (subquery). match is the subquery's value that equals x, or NULL. hasNull
// is true if the subquery returns a NULL, false if it returns only other values, and NULL if it returns no rows.
func resultOfIn(x, match, hasNull plan.Expr) plan.Expr {
	unknown := &plan.Const{Value: column.NullValue(schema.Bool)}
	return &plan.Case{Typ: schema.Bool, Else: plan.BoolConst(false), Whens: []plan.When{
		{Cond: &plan.IsNull{Arg: match, Negated: true}, Then: plan.BoolConst(true)},
		{Cond: &plan.IsNull{Arg: hasNull}, Then: plan.BoolConst(false)},
		{Cond: &plan.IsNull{Arg: x}, Then: unknown},
		{Cond: hasNull, Then: unknown},
	}}
}

// joinableIn returns the IN subqueries of n that can become joins. A join evaluates both operands even if
// no row needs the result, so neither may fail.
func joinableIn(n plan.Node) (out []*plan.Subquery) {
	switch n.(type) {
	case *plan.Filter, *plan.Project, *plan.Aggregate:
	default:
		return nil
	}
	eachSubquery(n, func(q *plan.Subquery) {
		if q.Kind != plan.SubqueryAny || q.Op.Name != "=" || !q.RunsOnce() || slices.Contains(out, q) {
			return
		}
		t, cols := q.Arg.Type(), q.Plan.Columns()
		isKey := len(cols) == 1 && cols[0].Type == t && plan.Hashable(t, t) && !t.List && t.ID != schema.TypeRecord
		if isKey && !plan.CanFail(q.Arg) && !canFail(q.Plan, nil) && isRepeatable(q.Plan) {
			out = append(out, q)
		}
	})
	return out
}

// isRepeatable reports whether the operators of n return the same rows if they run twice on the same data.
func isRepeatable(n plan.Node) bool {
	ok := false
	switch n := n.(type) {
	case *plan.Filter, *plan.Project, *plan.SetOp:
		ok = true
	case *plan.Leaf:
		ok = n.Limit < 0 && n.First == nil && n.Sample == nil
	case *plan.Join:
		ok = n.Asof == nil
	case *plan.Distinct:
		ok = n.On == nil
	case *plan.Aggregate:
		ok = !slices.ContainsFunc(n.Aggs, variesWithOrder)
	case *plan.MergeAgg:
		ok = !slices.ContainsFunc(n.Aggs, variesWithOrder)
	}
	return ok && !slices.ContainsFunc(n.Inputs(), func(in plan.Node) bool { return !isRepeatable(in) })
}

// variesWithOrder reports whether the result of c can depend on the order of its rows, if only by the rounding of a sum.
func variesWithOrder(c plan.AggCall) bool {
	t := c.Spec.ResultType()
	return dependsOnOrder(c) || (t == schema.Float32 || t == schema.Float64) && (c.Spec.Name == "sum" || c.Spec.Name == "avg")
}
