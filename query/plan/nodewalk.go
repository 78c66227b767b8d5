package plan

// nodeExprs returns the expressions of an operator, excluding those of its inputs.
func nodeExprs(n Node) []Expr {
	var out []Expr
	EachExpr(n, func(e Expr) { out = append(out, e) })
	return out
}

// EachExpr calls f for each non-nil expression of an operator. It does not write to the operator,
// so it is safe on a shared plan.
func EachExpr(n Node, f func(Expr)) { eachExprSlot(n, func(e *Expr) { f(*e) }) }

// replaceExprs replaces each non-nil expression e of an operator with f(e), in place.
func replaceExprs(n Node, f func(Expr) Expr) { eachExprSlot(n, func(e *Expr) { *e = f(*e) }) }

// eachExprSlot is the only list of the expression fields of operators. It omits the pushdown hints
// and MergeAgg.Aggs, which are derived from other operators. Of a FunctionScan, it visits only the
// arguments.
func eachExprSlot(n Node, f func(*Expr)) {
	one := func(e *Expr) {
		if *e != nil {
			f(e)
		}
	}
	list := func(l []Expr) {
		for i := range l {
			one(&l[i])
		}
	}
	keys := func(l []SortKey) {
		for i := range l {
			one(&l[i].Expr)
		}
	}
	aggs := func(l []AggCall) {
		for i := range l {
			list(l[i].Args)
			list(l[i].Params)
			one(&l[i].Filter)
			keys(l[i].OrderBy)
		}
	}
	switch n := n.(type) {
	case *Leaf:
		n.Temporal.eachSlot(one)
		one(&n.Filter)
		for i := range n.Joins {
			list(n.Joins[i].Keys)
			one(&n.Joins[i].Residual)
		}
		one(&n.After)
		list(n.Output)
		keys(n.OrderBy)
		list(n.GroupBy)
		aggs(n.Aggs)
	case *Aggregate:
		list(n.GroupBy)
		aggs(n.Aggs)
	case *Filter:
		one(&n.Cond)
	case *Project:
		list(n.Exprs)
	case *Sort:
		keys(n.Keys)
	case *Limit:
		one(&n.Offset)
		one(&n.Count)
	case *Distinct:
		list(n.On)
	case *Join:
		list(n.LeftKeys)
		list(n.RightKeys)
		one(&n.Residual)
		if n.Asof != nil {
			one(&n.Asof.Left)
			one(&n.Asof.Right)
		}
	case *Values:
		for _, r := range n.Rows {
			list(r)
		}
	case *VirtualScan:
		one(&n.Filter)
	case *FunctionScan:
		list(n.Call.Args)
	case *Redistribute:
		list(n.Keys)
	case *GapFill:
		one(&n.Width)
		one(&n.From)
		one(&n.To)
	case *Window:
		for i := range n.Calls {
			n.Calls[i].eachSlot(one)
		}
	}
}
