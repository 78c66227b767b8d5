package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// walker collects the external dependencies of a subplan.
type walker struct {
	refs []outerKey // deduplicated; depth is relative to the plan
	// workTables are the enclosing recursive CTEs whose previous round the plan reads.
	workTables []*plan.CTE
	volatile   bool
	// ctes has the dependencies of every CTE that the plan reads.
	ctes map[*plan.CTE]*walker
}

// invariant reports whether the plan returns the same rows each time it runs within a statement.
func (w *walker) invariant() bool { return len(w.refs) == 0 && len(w.workTables) == 0 && !w.volatile }

// node walks a plan; level is 1 for the plan itself and rises with each
// subquery or lateral side inside it.
func (w *walker) node(n plan.Node, level int) {
	if n == nil {
		return
	}
	eachExpr(n, func(e plan.Expr) { w.expr(e, level) })
	switch n := n.(type) {
	case *plan.Join:
		w.node(n.Left, level)
		if n.Lateral {
			w.node(n.Right, level+1)
		} else {
			w.node(n.Right, level)
		}
		return
	case *plan.CTEScan:
		w.cteScan(n, level)
		return
	}
	for _, in := range n.Inputs() {
		w.node(in, level)
	}
}

func (w *walker) cteScan(n *plan.CTEScan, level int) {
	if n.WorkTable {
		w.workTable(n.CTE)
		return
	}
	c := w.cte(n.CTE)
	for _, k := range c.refs {
		w.ref(outerKey{k.depth + n.Up - level + 1, k.index})
	}
	for _, t := range c.workTables {
		w.workTable(t)
	}
	// An uncorrelated CTE is computed once, so its volatile functions do not make its readers vary.
	w.volatile = w.volatile || c.volatile && len(c.refs) > 0
}

// cte returns the dependencies of a CTE, as seen from the query that defines it.
func (w *walker) cte(c *plan.CTE) *walker {
	if w.ctes == nil {
		w.ctes = map[*plan.CTE]*walker{}
	}
	if w.ctes[c] == nil {
		in := &walker{ctes: w.ctes}
		for _, part := range []plan.Node{c.Plan, c.Base, c.Step} {
			in.node(part, 1)
		}
		in.workTables = slices.DeleteFunc(in.workTables, func(t *plan.CTE) bool { return t == c })
		w.ctes[c] = in
	}
	return w.ctes[c]
}

// ref records a reference if it leads out of the plan.
func (w *walker) ref(k outerKey) {
	if k.depth >= 1 && !slices.Contains(w.refs, k) {
		w.refs = append(w.refs, k)
	}
}

func (w *walker) workTable(c *plan.CTE) {
	if !slices.Contains(w.workTables, c) {
		w.workTables = append(w.workTables, c)
	}
}

// nearest returns the smallest depth among the references, 0 if there are none.
func (w *walker) nearest() int {
	depth := 0
	for _, k := range w.refs {
		if depth == 0 || k.depth < depth {
			depth = k.depth
		}
	}
	return depth
}

func (w *walker) expr(e plan.Expr, level int) {
	switch e := e.(type) {
	case *plan.OuterRef:
		w.ref(outerKey{e.Depth - level + 1, e.Index})
	case *plan.Call:
		w.volatile = w.volatile || e.Fn.Volatility == fn.Volatile
	case *plan.Subquery:
		w.node(e.Plan, level+1)
	}
	plan.EachChild(e, func(c plan.Expr) { w.expr(c, level) })
}

// eachExpr calls f for the expressions of a node itself.
func eachExpr(n plan.Node, f func(plan.Expr)) {
	one := func(e plan.Expr) {
		if e != nil {
			f(e)
		}
	}
	list := func(l []plan.Expr) {
		for _, e := range l {
			one(e)
		}
	}
	keys := func(l []plan.SortKey) {
		for _, k := range l {
			one(k.Expr)
		}
	}
	aggs := func(l []plan.AggCall) {
		for i := range l {
			list(l[i].Args)
			one(l[i].Filter)
			keys(l[i].OrderBy)
		}
	}
	switch n := n.(type) {
	case *plan.Leaf:
		one(n.Filter)
		for i := range n.Joins {
			list(n.Joins[i].Keys)
			one(n.Joins[i].Residual)
		}
		one(n.After)
		list(n.Output)
		keys(n.OrderBy)
		list(n.GroupBy)
		aggs(n.Aggs)
	case *plan.Aggregate:
		list(n.GroupBy)
		aggs(n.Aggs)
	case *plan.Filter:
		one(n.Cond)
	case *plan.Project:
		list(n.Exprs)
	case *plan.Sort:
		keys(n.Keys)
	case *plan.Limit:
		one(n.Offset)
		one(n.Count)
	case *plan.Distinct:
		list(n.On)
	case *plan.Join:
		list(n.LeftKeys)
		list(n.RightKeys)
		one(n.Residual)
		if n.Asof != nil {
			one(n.Asof.Left)
			one(n.Asof.Right)
		}
	case *plan.Values:
		for _, r := range n.Rows {
			list(r)
		}
	case *plan.VirtualScan:
		one(n.Filter)
	case *plan.FunctionScan:
		one(n.Call)
	case *plan.Redistribute:
		list(n.Keys)
	case *plan.GapFill:
		one(n.Width)
		one(n.From)
		one(n.To)
	case *plan.Window:
		for i := range n.Calls {
			n.Calls[i].EachExpr(one)
		}
	}
}

// leafNeedsBroker reports whether n contains outer references or subqueries.
func leafNeedsBroker(n *plan.Leaf) bool {
	found := false
	var look func(e plan.Expr)
	look = func(e plan.Expr) {
		switch e.(type) {
		case *plan.OuterRef, *plan.Subquery:
			found = true
			return
		}
		plan.EachChild(e, look)
	}
	eachExpr(n, look)
	return found
}

// mapLeaf copies a leaf with f applied to its expressions.
func mapLeaf(n *plan.Leaf, f func(plan.Expr) plan.Expr) *plan.Leaf {
	list := func(l []plan.Expr) []plan.Expr {
		out := slices.Clone(l)
		for i := range out {
			out[i] = plan.Rewrite(out[i], f)
		}
		return out
	}
	out := *n
	out.Filter, out.After = plan.Rewrite(n.Filter, f), plan.Rewrite(n.After, f)
	out.Joins = slices.Clone(n.Joins)
	for i := range out.Joins {
		j := &out.Joins[i]
		j.Keys, j.Residual = list(j.Keys), plan.Rewrite(j.Residual, f)
	}
	out.Output, out.GroupBy = list(n.Output), list(n.GroupBy)
	out.OrderBy = slices.Clone(n.OrderBy)
	for i := range out.OrderBy {
		out.OrderBy[i].Expr = plan.Rewrite(out.OrderBy[i].Expr, f)
	}
	out.Aggs = slices.Clone(n.Aggs)
	for i := range out.Aggs {
		out.Aggs[i].Args = list(out.Aggs[i].Args)
		out.Aggs[i].Filter = plan.Rewrite(out.Aggs[i].Filter, f)
	}
	return &out
}
