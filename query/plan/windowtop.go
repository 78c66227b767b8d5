package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
)

// WindowTop allows a Window to drop the rows for which the ranking function Calls[Call] exceeds
// Most.
type WindowTop struct {
	Call int
	Most int64
}

// PartitionTopN allows a leaf to return only the first Rows rows by OrderBy of each partition, plus
// their peers if Ties is set. The expressions refer to Leaf.Cols.
type PartitionTopN struct {
	PartitionBy []Expr
	OrderBy     []SortKey
	Rows        int64
	Ties        bool
}

// maxPartitionTopN is the largest PartitionTopN.Rows.
const maxPartitionTopN = 1000

// pushPartitionTopN pushes the top-N of a Window into the leaf below it.
func pushPartitionTopN(n *Window, d fn.Dialect) {
	leaf, ok := n.Input.(*Leaf)
	c := &n.Calls[n.Top.Call]
	if !ok || leaf.Aggregate || leaf.Limit >= 0 || c.Func == "dense_rank" || n.Top.Most < 1 || n.Top.Most > maxPartitionTopN {
		return
	}
	f := &PartitionTopN{Rows: n.Top.Most, Ties: c.Func == "rank"}
	for _, e := range c.PartitionBy {
		f.PartitionBy = append(f.PartitionBy, overLeaf(leaf, e))
	}
	for _, k := range c.OrderBy {
		k.Expr = overLeaf(leaf, k.Expr)
		f.OrderBy = append(f.OrderBy, k)
		ok = ok && leafSafe(k.Expr, d)
	}
	for _, e := range f.PartitionBy {
		ok = ok && leafSafe(e, d)
	}
	if ok {
		leaf.First = f
	}
}

// pushRankFilter pushes a filter such as rank <= n into the Window below it. This is correct only
// if no function of the Window depends on later rows.
func pushRankFilter(f *Filter, d fn.Dialect) {
	for _, cond := range Conjuncts(f.Cond) {
		ref, most, ok := rankBound(cond)
		if !ok {
			continue
		}
		n, col := f.Input, ref.Index
		for {
			p, isProject := n.(*Project)
			if !isProject || slices.ContainsFunc(p.Exprs, isSetCall) {
				break
			}
			below, isCol := p.Exprs[col].(*ColRef)
			if !isCol {
				return
			}
			n, col = p.Input, below.Index
		}
		w, isWindow := n.(*Window)
		if !isWindow {
			return
		}
		if call := col - len(w.Input.Columns()); call >= 0 && onlyRanks(w) && (w.Top == nil || most < w.Top.Most) {
			w.Top = &WindowTop{Call: call, Most: most}
			pushPartitionTopN(w, d)
		}
	}
}

// keepsPartitions reports whether e is a partition key of every window, so that a predicate on e
// removes only whole partitions.
func keepsPartitions(b *selectBody, e Expr) bool {
	ok := true
	b.eachOutput(func(out Expr) {
		walk(out, func(x Expr) bool {
			w, isWindow := x.(*windowExpr)
			ok = ok && (!isWindow || slices.ContainsFunc(w.PartitionBy, func(p Expr) bool { return SameExpr(p, e) }))
			return !isWindow
		})
	})
	return ok
}

// onlyRanks reports whether all functions rank rows in one order.
func onlyRanks(n *Window) bool {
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
func rankBound(e Expr) (ref *ColRef, most int64, ok bool) {
	c, isCall := e.(*Call)
	if !isCall || len(c.Args) != 2 {
		return nil, 0, false
	}
	op, col, bound := c.Fn.Name, c.Args[0], c.Args[1]
	if _, isConst := col.(*Const); isConst {
		op, col, bound = commutedBounds[op], bound, col
	}
	ref, isRef := col.(*ColRef)
	k, isConst := bound.(*Const)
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

// first appends the per-partition top-N. Older versions omit it, and those servers return all rows.
func (w *encoder) first(f *PartitionTopN) {
	if w.version < joinFragment {
		return
	}
	if w.bool(f != nil); f == nil {
		return
	}
	w.exprs(f.PartitionBy)
	w.keys(f.OrderBy)
	w.varint(f.Rows)
	w.bool(f.Ties)
}

func (d *decoder) first() *PartitionTopN {
	if d.version < joinFragment || !d.bool() {
		return nil
	}
	f := &PartitionTopN{PartitionBy: d.exprs(), OrderBy: d.keys(), Rows: d.varint(), Ties: d.bool()}
	if f.Rows < 1 || f.Rows > maxPartitionTopN {
		d.fail("invalid limit of %d rows per partition", f.Rows)
	}
	return f
}
