package finalize

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// pushPartitionTopN pushes the top-N of a Window into the leaf below it.
func pushPartitionTopN(n *plan.Window, d fn.Dialect) {
	c := &n.Calls[n.Top.Call]
	if c.Func != "dense_rank" && n.Top.Limit >= 1 && n.Top.Limit <= plan.MaxPartitionTopN {
		setPartitionTopN(n.Input, plan.PartitionTopN{PartitionBy: c.PartitionBy, OrderBy: c.OrderBy, Rows: n.Top.Limit, Ties: c.Func == "rank"}, d)
	}
}

// pushDistinctOn lets the leaf below a DISTINCT ON return only the first row of each key.
func pushDistinctOn(n *plan.Distinct, d fn.Dialect) {
	// Push down only if DISTINCT ON reads a full sort. Without a sort, rows are streamed and a
	// LIMIT can stop the scan early, which a top-N in the scan would prevent.
	s, ok := n.Input.(*plan.Sort)
	if !ok || s.Limit >= 0 || len(n.On) == 0 {
		return
	}
	keys := slices.DeleteFunc(slices.Clone(s.Keys), func(k plan.SortKey) bool {
		return slices.ContainsFunc(n.On, func(e plan.Expr) bool { return plan.SameExpr(e, k.Expr) })
	})
	setPartitionTopN(s.Input, plan.PartitionTopN{PartitionBy: n.On, OrderBy: keys, Rows: 1}, d)
}

// setPartitionTopN applies top, whose expressions refer to the output of n, if n is a suitable leaf.
func setPartitionTopN(n plan.Node, top plan.PartitionTopN, d fn.Dialect) {
	leaf, ok := n.(*plan.Leaf)
	if !ok || leaf.Aggregate || leaf.Limit >= 0 {
		return
	}
	topN := &plan.PartitionTopN{Rows: top.Rows, Ties: top.Ties}
	for _, e := range top.PartitionBy {
		topN.PartitionBy = append(topN.PartitionBy, plan.OverLeaf(leaf, e))
	}
	for _, k := range top.OrderBy {
		k.Expr = plan.OverLeaf(leaf, k.Expr)
		topN.OrderBy = append(topN.OrderBy, k)
		ok = ok && norm.LeafSafe(k.Expr, d)
	}
	for _, e := range topN.PartitionBy {
		ok = ok && norm.LeafSafe(e, d)
	}
	if ok {
		leaf.First = topN
	}
}

// pushRankFilter pushes a filter such as rank <= n into the Window below it. This is correct only
// if no function of the Window depends on later rows.
func pushRankFilter(f *plan.Filter, d fn.Dialect) {
	for _, cond := range plan.Conjuncts(f.Cond) {
		ref, most, ok := rankBound(cond)
		if !ok {
			continue
		}
		n, col := f.Input, ref.Index
		for {
			p, isProject := n.(*plan.Project)
			if !isProject || slices.ContainsFunc(p.Exprs, plan.IsSetCall) {
				break
			}
			below, isCol := p.Exprs[col].(*plan.ColRef)
			if !isCol {
				return
			}
			n, col = p.Input, below.Index
		}
		w, isWindow := n.(*plan.Window)
		if !isWindow {
			return
		}
		if call := col - len(w.Input.Columns()); call >= 0 && onlyRanks(w) && (w.Top == nil || most < w.Top.Limit) {
			w.Top = &plan.WindowTop{Call: call, Limit: most}
			pushPartitionTopN(w, d)
		}
	}
}

// onlyRanks reports whether all calls of n are row_number, rank or dense_rank with the same
// PARTITION BY and ORDER BY.
func onlyRanks(n *plan.Window) bool {
	for i := range n.Calls {
		c := &n.Calls[i]
		switch {
		case c.Agg != nil, !c.SameOrder(&n.Calls[0]):
			return false
		case c.Func != "row_number" && c.Func != "rank" && c.Func != "dense_rank":
			return false
		}
	}
	return true
}

// rankBound matches a predicate that puts a constant upper bound on a column.
func rankBound(e plan.Expr) (ref *plan.ColRef, most int64, ok bool) {
	c, isCall := e.(*plan.Call)
	if !isCall || len(c.Args) != 2 {
		return nil, 0, false
	}
	op, col, bound := c.Fn.Name, c.Args[0], c.Args[1]
	if _, isConst := col.(*plan.Const); isConst {
		op, col, bound = plan.CommutedBounds[op], bound, col
	}
	ref, isRef := col.(*plan.ColRef)
	k, isConst := bound.(*plan.Const)
	if !isRef || !isConst || k.Value.Null || !k.Value.Type.IsInteger() {
		return nil, 0, false
	}
	switch op {
	case "=", "<=":
		return ref, k.Value.I, true
	case "<":
		return ref, k.Value.I - 1, true
	}
	return nil, 0, false
}
