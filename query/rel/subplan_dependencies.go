package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// walker collects the external dependencies of a subplan.
type walker struct {
	refs []outerKey // distinct outer references, with depths relative to the subplan
	// workTables are the enclosing recursive CTEs whose work table (the rows of the previous
	// iteration) the plan reads.
	workTables []*plan.CTE
	volatile   bool
	// sideEffects is true if running the plan twice could do more than return other random values.
	sideEffects bool
	// session is true if the plan may read the state of the session, such as its settings.
	session bool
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
	plan.EachExpr(n, func(e plan.Expr) { w.expr(e, level) })
	switch n := n.(type) {
	case *plan.VirtualScan:
		w.session = true
	case *plan.FunctionScan:
		w.session = w.session || readsSession(n.Call)
		w.volatile = w.volatile || plan.IsVolatileCall(n.Call)
		w.sideEffects = w.sideEffects || plan.HasSideEffects(n.Call)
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
	// A volatile function such as random() in the CTE makes this plan volatile only if the CTE is
	// correlated. An uncorrelated CTE is computed once, so every scan sees the same rows.
	w.volatile = w.volatile || c.volatile && len(c.refs) > 0
	// Any CTE is computed again if it has failed halfway.
	w.sideEffects = w.sideEffects || c.sideEffects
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
		in.workTables = slices.DeleteFunc(in.workTables, func(t *plan.CTE) bool { return t.Identity() == c.Identity() })
		w.ctes[c] = in
	}
	return w.ctes[c]
}

// ref records an outer reference, unless it refers to a row produced inside the plan being walked.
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

// readsSession reports whether evaluating the node e, or using its value, may read the state of the session. Any function
// that parses or prints a type such as regclass does so, even without fn.Func.NeedsSession.
func readsSession(e plan.Expr) bool {
	c, isCall := e.(*plan.Call)
	return norm.IsReg(e.Type().ID) ||
		isCall && (c.Fn.NeedsSession || slices.ContainsFunc(c.Fn.SetCols, func(col fn.SetCol) bool { return norm.IsReg(col.Type.ID) }))
}

func (w *walker) expr(e plan.Expr, level int) {
	w.session = w.session || readsSession(e)
	switch e := e.(type) {
	case *plan.OuterRef:
		w.ref(outerKey{e.Depth - level + 1, e.Index})
	case *plan.Call:
		w.volatile = w.volatile || e.Fn.Volatility == fn.Volatile
		w.sideEffects = w.sideEffects || plan.HasSideEffects(e)
	case *plan.Subquery:
		w.node(e.Plan, level+1)
	}
	plan.EachChild(e, func(c plan.Expr) { w.expr(c, level) })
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
	plan.EachExpr(n, look)
	return found
}
