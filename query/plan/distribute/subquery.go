package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// withJoinedSubquery returns the placements of a filter or projection in which a join replaces a subquery
// that aggregates a shared CTE. Otherwise the broker would need all rows of the CTE to compute that subquery
// first. The result is nil if n has no such subquery, or if the broker should read the CTE anyway.
func (d *distributor) withJoinedSubquery(n plan.Node) []*placement {
	switch n.(type) {
	case *plan.Filter, *plan.Project:
	default:
		return nil
	}
	input, results := n.Inputs()[0], map[*plan.Subquery]plan.Expr{}
	var subqueries []*plan.Subquery
	eachSubquery(n, func(q *plan.Subquery) {
		if !slices.Contains(subqueries, q) && d.canJoin(n, q) {
			subqueries = append(subqueries, q)
		}
	})
	if len(subqueries) == 0 || len(subqueries) > maxJoinedSubqueries || !d.serverSafe(n) || !isEmptyRow(input) && len(d.onServers(input)) == 0 {
		return nil
	}
	for _, q := range subqueries {
		if isEmptyRow(input) {
			input = q.Plan
		} else {
			input = &plan.Join{Kind: plan.JoinCross, Left: input, Right: q.Plan, Out: slices.Concat(input.Columns(), q.Plan.Columns())}
		}
		results[q] = plan.ColumnRef(input, len(input.Columns())-1)
	}
	// Only the placements on the servers have all scans of the CTE below one Gather.
	list := d.onServers(replaceSubqueries(n, input, results))
	if len(list) == 0 {
		return nil
	}
	return append([]*placement{d.gather(list[0])}, list...)
}

// replaceSubqueries returns a copy of n with the given expressions in place of subqueries. The copy reads input,
// whose columns begin with those of n's own input.
func replaceSubqueries(n, input plan.Node, results map[*plan.Subquery]plan.Expr) plan.Node {
	out := plan.CopyWithHints(n)
	plan.ReplaceExprs(out, func(e plan.Expr) plan.Expr {
		return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
			if q, ok := x.(*plan.Subquery); ok && results[q] != nil {
				return results[q]
			}
			return x
		})
	})
	switch out := out.(type) {
	case *plan.Project:
		out.Input = input
	case *plan.Aggregate:
		out.Input = input
	case *plan.Filter:
		out.Input = input
		return &plan.Project{Input: out, Exprs: plan.ColumnRefs(n), Out: n.Columns()}
	}
	return out
}

const (
	// maxJoinedSubqueries limits the subqueries of one operator that become joins.
	maxJoinedSubqueries = 8
	// joinedSubqueryCost is the cost of the exchanges for the input, the states and the value of a subquery.
	joinedSubqueryCost = 3 * exchangeCost
)

// isEmptyRow reports whether n is the input of a SELECT without FROM.
func isEmptyRow(n plan.Node) bool {
	v, ok := n.(*plan.Values)
	return ok && len(v.Rows) == 1 && len(v.Out) == 0
}

// canJoin reports whether q, a subquery of n, reads a large shared CTE and can become a join.
func (d *distributor) canJoin(n plan.Node, q *plan.Subquery) bool {
	if len(d.ctes) == 0 || q.Kind != plan.SubqueryScalar || !q.RunsOnce() || !hasOneRow(q.Plan) || len(q.Plan.Columns()) != 1 || q.Plan.Columns()[0].Type != q.Typ {
		return false
	}
	worthwhile := false
	for id := range findCTEs(q.Plan) {
		if c := d.ctes[id]; c.site != onBrokerOnly && !id.Recursive && c.references > 1 {
			rows := placement{node: id.Plan, rows: d.rows(id.Plan)}
			worthwhile = worthwhile || d.opt.Always || rows.gatherCost()*c.references > joinedSubqueryCost
		}
	}
	// A join computes q even if no row needs its value, which must not raise an error.
	p, isProject := n.(*plan.Project)
	needed := isProject && isEmptyRow(p.Input) && slices.Contains(p.Exprs, plan.Expr(q))
	return worthwhile && (needed || !canFail(q.Plan, findCTEs(n.Inputs()[0])))
}

// hasOneRow reports whether n is an aggregation without keys, possibly below projections.
func hasOneRow(n plan.Node) bool {
	switch n := n.(type) {
	case *plan.Project:
		return !hasExpr(n, plan.IsSetCall) && hasOneRow(n.Input)
	case *plan.Aggregate:
		return len(n.GroupBy) == 0 && n.GroupingSets == nil
	case *plan.MergeAgg:
		return n.Groups == 0 && n.GroupingSets == nil
	}
	return false
}

// canFail reports whether n may raise an error, other than in the CTEs that run anyway.
func canFail(n plan.Node, running map[*plan.CTE]*sharedCTE) bool {
	return (&errorSearch{running: running}).operator(n)
}

// exprCanFail is like plan.CanFail, but knows the guard of a row policy, and its lookups in other tables (rls.WithSets).
func exprCanFail(e plan.Expr) bool { return new(errorSearch).expr(e) }

// nodeCanFail is like plan.NodeCanFail, but examines the plan of a subquery.
func nodeCanFail(e plan.Expr) bool { return new(errorSearch).exprNode(e) }

// errorSearch looks for a part of a plan that may raise an error. It visits each CTE once, however many subqueries read it.
type errorSearch struct {
	running map[*plan.CTE]*sharedCTE
	seen    []*plan.CTE
}

func (s *errorSearch) operator(n plan.Node) bool {
	if scan, ok := n.(*plan.CTEScan); ok {
		if slices.Contains(s.seen, scan.CTE) || s.running[scan.CTE.Identity()] != nil {
			return false
		}
		s.seen = append(s.seen, scan.CTE)
		return scan.CTE.Recursive || s.operator(scan.CTE.Plan)
	}
	return slices.ContainsFunc(plan.NodeExprs(n), s.expr) || rejectsArguments(n) || slices.ContainsFunc(n.Inputs(), s.operator)
}

func (s *errorSearch) expr(e plan.Expr) (found bool) {
	plan.Walk(e, func(x plan.Expr) bool {
		if c, ok := x.(*plan.Call); ok && c.Fn.Name == plan.AnyPrefix+"=" && !plan.NodeCanFail(c) {
			if q, ok := c.Args[1].(*plan.Subquery); ok && q.Kind == plan.SubqueryArray && q.Typ.More == 0 && q.RunsOnce() && isRepeatable(q.Plan) {
				found = found || s.expr(c.Args[0]) || s.operator(q.Plan)
				return false
			}
		}
		found = found || s.exprNode(x) && !plan.IsGuard(x)
		// Only NeedsExchanges sees the mark of a policy, in which functions such as current_user are not constants yet.
		return !found && !plan.CatchesErrors(x) && !plan.IsHiding(x)
	})
	return found
}

func (s *errorSearch) exprNode(e plan.Expr) bool {
	if q, ok := e.(*plan.Subquery); ok && q.Kind != plan.SubqueryArray {
		return s.operator(q.Plan) || q.Kind == plan.SubqueryScalar && !hasAtMostOneRow(q.Plan) ||
			q.Arg != nil && !plan.IsComparison(q.Op.Name)
	}
	return plan.NodeCanFail(e)
}

// rejectsArguments reports whether the operator n may raise an error although all its expressions have values, as
// ntile(0) and generate_series(1, 2, 0) do.
func rejectsArguments(n plan.Node) bool {
	switch n := n.(type) {
	case *plan.Leaf:
		return slices.ContainsFunc(n.Aggs, norm.AggregateCanFail)
	case *plan.Aggregate:
		return slices.ContainsFunc(n.Aggs, norm.AggregateCanFail)
	case *plan.Window:
		return slices.ContainsFunc(n.Calls, func(c plan.WindowCall) bool {
			return len(c.Args) > 0 || c.Frame.Start.Offset != nil || c.Frame.End.Offset != nil || c.Agg != nil && norm.AggregateCanFail(*c.Agg)
		})
	case *plan.FunctionScan:
		return n.Call.Fn.Name != "unnest"
	case *plan.Limit:
		return !canRunOnOneServer(n)
	case *plan.GapFill:
		return true
	}
	return false
}
