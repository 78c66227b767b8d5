package plan

import "slices"

// NodeExprs returns the expressions of an operator, excluding those of its inputs.
func NodeExprs(n Node) []Expr {
	var out []Expr
	EachExpr(n, func(e Expr) { out = append(out, e) })
	return out
}

// EachExpr calls f for each non-nil expression of an operator. It does not write to the operator,
// so it is safe on a shared plan.
func EachExpr(n Node, f func(Expr)) { eachExprSlot(n, func(e *Expr) { f(*e) }) }

// ReplaceExprs replaces each non-nil expression e of an operator with f(e), in place.
func ReplaceExprs(n Node, f func(Expr) Expr) { eachExprSlot(n, func(e *Expr) { *e = f(*e) }) }

// eachExprSlot calls f with a pointer to each non-nil expression field of an operator. It is the
// only place that lists these fields. It omits the pushdown hints and the Aggs of MergeAgg and
// DivideStates, which are derived from other operators. For a FunctionScan, it visits only the call's
// arguments.
func eachExprSlot(n Node, f func(*Expr)) {
	Poll()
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
		n.Temporal.EachSlot(one)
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
		keys(n.SampleKeys)
	case *RangePartition:
		keys(n.Keys)
	case *Materialize:
		list(n.Keys)
		one(&n.Order)
		list(n.Values)
		one(&n.Low)
		one(&n.High)
	case *GapFill:
		one(&n.Width)
		one(&n.Zone)
		one(&n.Origin)
		one(&n.From)
		one(&n.To)
		for i := range n.Bounds {
			one(&n.Bounds[i].Value)
		}
	case *Window:
		for i := range n.Calls {
			n.Calls[i].eachSlot(one)
		}
	}
}

// EachInput calls f with a pointer to each input of an operator, so that f can replace it. It stops
// at the first error. A CTEScan has no inputs, because its CTE is shared.
func EachInput(n Node, f func(in *Node) error) error {
	two := func(a, b *Node) error {
		if err := f(a); err != nil {
			return err
		}
		return f(b)
	}
	switch n := n.(type) {
	case *Leaf:
		for i := range n.Joins {
			if err := f(&n.Joins[i].Build); err != nil {
				return err
			}
		}
	case *MergeAgg:
		return f(&n.Input)
	case *Aggregate:
		return f(&n.Input)
	case *Filter:
		return f(&n.Input)
	case *Project:
		return f(&n.Input)
	case *Sort:
		return f(&n.Input)
	case *Limit:
		return f(&n.Input)
	case *Distinct:
		return f(&n.Input)
	case *Window:
		return f(&n.Input)
	case *GapFill:
		if n.Times != nil {
			return two(&n.Input, &n.Times)
		}
		return f(&n.Input)
	case *Gather:
		return f(&n.Input)
	case *DivideStates:
		if n.Summaries != nil {
			return two(&n.Input, &n.Summaries)
		}
		return f(&n.Input)
	case *Materialize:
		return f(&n.Input)
	case *Scatter:
		return f(&n.Input)
	case *Redistribute:
		if n.Input != nil {
			return f(&n.Input)
		}
	case *Join:
		return two(&n.Left, &n.Right)
	case *RangePartition:
		return two(&n.Input, &n.Sample)
	case *SetOp:
		return two(&n.Left, &n.Right)
	}
	return nil
}

// IsCorrelated reports whether a plan references a row of an enclosing query.
func IsCorrelated(n Node) bool { return refersBeyond(n, 1) }

// refersBeyond reports whether n has an outer reference that reaches at least level queries up.
func refersBeyond(n Node, level int) bool {
	for _, e := range NodeExprs(n) {
		if Contains(e, func(x Expr) bool {
			switch x := x.(type) {
			case *OuterRef:
				return x.Depth >= level
			case *Subquery:
				return refersBeyond(x.Plan, level+1)
			}
			return false
		}) {
			return true
		}
	}
	if s, ok := n.(*CTEScan); ok {
		return s.CTE.Correlated
	}
	if j, ok := n.(*Join); ok && j.Lateral {
		return refersBeyond(j.Left, level) || refersBeyond(j.Right, level+1)
	}
	return slices.ContainsFunc(n.Inputs(), func(in Node) bool { return refersBeyond(in, level) })
}

// EachLeaf calls f for each leaf of a plan, including those in subqueries and CTEs. seen records
// the visited CTEs.
func EachLeaf(n Node, seen map[*CTE]bool, f func(*Leaf)) {
	EachLeafIn(n, seen, false, func(l *Leaf, _ bool) { f(l) })
}

// EachLeafIn is like EachLeaf, and also reports whether each leaf can run more than once.
func EachLeafIn(n Node, seen map[*CTE]bool, again bool, f func(l *Leaf, again bool)) {
	eachNode(n, seen, again, func(n Node, again bool) {
		if l, ok := n.(*Leaf); ok {
			f(l, again)
		}
	})
}

// EachVirtual calls f for each scan of a virtual table in a plan, including those in subqueries and CTEs.
func EachVirtual(root Node, f func(*Virtual)) {
	eachNode(root, map[*CTE]bool{}, false, func(n Node, _ bool) {
		if scan, ok := n.(*VirtualScan); ok {
			f(scan.Rel)
		}
	})
}

// eachNode is like EachLeafIn, for all nodes.
func eachNode(n Node, seen map[*CTE]bool, again bool, f func(n Node, again bool)) {
	f(n, again)
	if s, ok := n.(*CTEScan); ok && !seen[s.CTE] {
		seen[s.CTE] = true
		eachNode(s.CTE, seen, again || s.CTE.Correlated || s.CTE.Recursive, f)
	}
	for _, e := range NodeExprs(n) {
		Walk(e, func(x Expr) bool {
			if q, ok := x.(*Subquery); ok {
				eachNode(q.Plan, seen, again || q.Correlated, f)
			}
			return true
		})
	}
	for _, in := range n.Inputs() {
		eachNode(in, seen, again, f)
	}
}

// OnlyLeaf returns the leaf at the end of a chain of unary operators, or nil.
func OnlyLeaf(n Node) *Leaf {
	for {
		if l, ok := n.(*Leaf); ok {
			return l
		}
		in := n.Inputs()
		if len(in) != 1 {
			return nil
		}
		n = in[0]
	}
}
