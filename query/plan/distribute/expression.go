package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// serverSafe reports whether servers can evaluate the expressions of an operator.
func (d *distributor) serverSafe(n plan.Node) bool {
	return !slices.ContainsFunc(plan.NodeExprs(n), func(e plan.Expr) bool {
		if mayBecomeKey(n, e) {
			return !norm.LeafSafe(e, d.opt.Dialect)
		}
		return !d.stageSafe(e)
	})
}

// mayBecomeKey reports whether a plan may evaluate e, an expression of n, in several places: in the senders
// of a shuffle, or in both steps of a top-N. An aggregation chooses the keys that are safe.
func mayBecomeKey(n plan.Node, e plan.Expr) bool {
	switch n := n.(type) {
	case *plan.Filter, *plan.Project, *plan.Aggregate, *plan.Values, *plan.FunctionScan:
		return false
	case *plan.Join:
		return n.Lateral || e != n.Residual
	}
	return true
}

// stageSafe reports whether an operator of a stage can evaluate e, if it does so once for each row. That excludes
// functions with side effects, functions that read the session, and subqueries that start scans for each row.
func (d *distributor) stageSafe(e plan.Expr) bool {
	ok := true
	rest := plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		if !d.needsStage(x) {
			return x
		}
		plan.EachChild(x, func(operand plan.Expr) { ok = ok && d.stageSafe(operand) })
		return &plan.ColRef{Typ: x.Type()}
	})
	return ok && norm.LeafSafe(rest, d.opt.Dialect)
}

// needsStage reports whether a stage can evaluate the node e, although a leaf cannot.
func (d *distributor) needsStage(e plan.Expr) bool {
	switch e := e.(type) {
	case *plan.Let, *plan.Variable:
		return true
	case *plan.OuterRef:
		return d.subplanDepth > 0
	case *plan.Subquery:
		return d.canSend(e)
	case *plan.Call:
		if plan.IsRandomCall(e) {
			f, _ := plan.ResolveExact(e.Fn.Name, plan.ExprTypes(e.Args), d.opt.Dialect)
			return f == e.Fn
		}
		return e.Fn.Set && norm.ServerCanCall(e, d.opt.Dialect)
	}
	return false
}

// canSend reports whether a stage can contain the subquery q. There are three ways:
//
//   - The broker computes its one value first, and sends it with the stage.
//   - The rows of ANY, ALL or an array are broadcast (see connector.throughPort).
//   - The server runs a correlated subquery, if that starts no scans.
func (d *distributor) canSend(q *plan.Subquery) bool {
	if q.Arg != nil {
		compare := &plan.Call{Fn: q.Op, Args: []plan.Expr{q.Arg, plan.ColumnRef(q.Plan, 0)}}
		if !norm.ServerCanCall(compare, d.opt.Dialect) {
			return false
		}
	}
	switch {
	case !q.RunsOnce():
		return !q.PerCall && d.canSendSubplan(q.Plan)
	case !canRunEarly(q.Plan, map[plan.Node]bool{}):
		return false
	case !returnsManyValues(q):
		return true
	}
	return d.opt.Always || d.rows(q.Plan)*rowWidth(q.Plan.Columns()) <= maxBroadcastBytes
}

// canRunEarly reports whether n may run even if no row needs it: it has no side effects, and it ends.
func canRunEarly(n plan.Node, seen map[plan.Node]bool) bool {
	if seen[n] {
		return true
	}
	seen[n] = true
	switch n := n.(type) {
	case *plan.CTEScan:
		return !n.CTE.Recursive && canRunEarly(n.CTE, seen)
	case *plan.FunctionScan:
		if plan.HasSideEffects(n.Call) {
			return false
		}
	}
	inputs := slices.Clip(n.Inputs())
	eachSubquery(n, func(q *plan.Subquery) { inputs = append(inputs, q.Plan) })
	return !hasExpr(n, plan.HasSideEffects) && !slices.ContainsFunc(inputs, func(in plan.Node) bool { return !canRunEarly(in, seen) })
}

// canSendSubplan reports whether a server can run n, a correlated subquery or the right side of a lateral join.
func (d *distributor) canSendSubplan(n plan.Node) bool {
	d.subplanDepth++
	defer func() { d.subplanDepth-- }()
	if d.subplanDepth > maxSubplanDepth || slices.ContainsFunc(plan.NodeExprs(n), func(e plan.Expr) bool { return !d.stageSafe(e) }) {
		return false
	}
	hasParams, ok := func(c plan.AggCall) bool { return c.Params != nil }, false
	switch n := n.(type) {
	case *plan.Materialize:
		return canRunEarly(n.Input, map[plan.Node]bool{})
	case *plan.Values:
		return len(n.Rows) <= maxConstantRows
	case *plan.FunctionScan:
		return norm.ServerCanCall(n.Call, d.opt.Dialect) || plan.IsRecordCall(n.Call)
	case *plan.Aggregate:
		ok = !slices.ContainsFunc(n.Aggs, hasParams)
	case *plan.MergeAgg:
		ok = n.GroupingSets == nil && !slices.ContainsFunc(n.Aggs, hasParams)
	case *plan.Window:
		ok = !slices.ContainsFunc(n.Calls, func(c plan.WindowCall) bool { return c.Agg != nil && hasParams(*c.Agg) })
	case *plan.SetOp:
		ok = plan.SameTypes(n.Left.Columns(), n.Out) && plan.SameTypes(n.Right.Columns(), n.Out)
	case *plan.Filter, *plan.Project, *plan.Sort, *plan.Limit, *plan.Distinct, *plan.Join:
		ok = true
	}
	return ok && !slices.ContainsFunc(n.Inputs(), func(in plan.Node) bool { return !d.canSendSubplan(in) })
}

const (
	// maxConstantRows limits the VALUES lists that are sent to every server as part of a stage.
	maxConstantRows = 1000
	// maxSubplanDepth limits the nesting within a subplan, in addition to maxDepth.
	maxSubplanDepth = 64
)

// isConstant reports whether each server can compute the same rows of n by itself.
func (d *distributor) isConstant(n plan.Node) bool {
	// A join or a window may spill on only some servers, and a LIMIT above it would then keep different rows.
	mayDiffer := func(n plan.Node) bool {
		_, isWindow := n.(*plan.Window)
		return isWindow || len(n.Inputs()) > 1 || hasExpr(n, isSubquery)
	}
	return len(n.Columns()) > 0 && !anyOperator(n, mayDiffer) && d.canSendSubplan(n) && isInvariant(n)
}

// hasExpr reports whether f is true for a node of the expressions of the operator n.
func hasExpr(n plan.Node, f func(plan.Expr) bool) bool {
	return slices.ContainsFunc(plan.NodeExprs(n), func(e plan.Expr) bool { return plan.Contains(e, f) })
}
