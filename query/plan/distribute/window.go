package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/window"
)

// window partitions a Window by the PARTITION BY keys that all its calls share. If there are none, it
// places the calls of each OVER clause separately.
func (d *distributor) window(n *plan.Window) []*placement {
	if slices.ContainsFunc(n.Calls, mayFailWithoutRows) {
		return nil
	}
	in := d.onServers(n.Input)
	if keys := sharedPartitionKeys(n); len(keys) > 0 {
		return d.placeEach(n, d.rows(n), d.partitioned(in, keys))
	}
	switch groups := callsByOrder(n); {
	case len(in) == 0 || d.isSmall(in[0]) || n.Top != nil || len(groups) > maxWindowSteps:
		return nil
	case len(groups) > 1:
		return d.placements(splitWindow(n, groups))
	case len(n.Calls[0].OrderBy) == 0:
		return d.grandTotals(n, in[0])
	case d.hasFewKeys(in[0], n.Calls[0].OrderBy):
		return nil
	}
	return d.windowByRange(n, in[0])
}

// withProjectedOperands returns the placements of a Window in which a projection first computes the keys and arguments
// that must be evaluated only once, as in ORDER BY random(). It returns nil if there are none, or for another operator.
func (d *distributor) withProjectedOperands(n plan.Node) []*placement {
	w, ok := n.(*plan.Window)
	if !ok || d.serverSafe(w) {
		return nil
	}
	exprs, width := plan.ColumnRefs(w.Input), len(w.Input.Columns())
	move := func(e *plan.Expr) {
		if norm.LeafSafe(*e, d.opt.Dialect) {
			return
		}
		at := slices.IndexFunc(exprs, func(other plan.Expr) bool { return plan.SameExpr(other, *e) })
		if at < 0 || plan.Contains(*e, plan.IsVolatileCall) {
			at, exprs = len(exprs), append(exprs, *e)
		}
		*e = &plan.ColRef{Index: at, Typ: exprs[at].Type()}
	}
	out := plan.CopyWithHints(w).(*plan.Window)
	for _, c := range out.Calls {
		for i := range c.PartitionBy {
			move(&c.PartitionBy[i])
		}
		for i := range c.OrderBy {
			move(&c.OrderBy[i].Expr)
		}
		for i := range c.Args {
			move(&c.Args[i])
		}
		if c.Agg == nil {
			continue
		}
		filter := c.Agg.Filter
		for i, arg := range c.Agg.Args {
			if filter != nil && !norm.LeafSafe(arg, d.opt.Dialect) {
				if !norm.LeafSafe(filter, d.opt.Dialect) { // two evaluations may differ
					return nil
				}
				c.Agg.Args[i] = ifElse(filter, arg, nil)
			}
			move(&c.Agg.Args[i])
		}
		if filter != nil {
			move(&c.Agg.Filter)
		}
	}
	out.Input = project(w.Input, exprs)
	if out.Out = slices.Concat(out.Input.Columns(), w.Out[width:]); !d.serverSafe(out) || len(d.onServers(out.Input)) == 0 {
		return nil
	}
	return d.placements(&plan.Project{Input: out, Exprs: slices.Delete(plan.ColumnRefs(out), width, len(exprs)), Out: w.Out})
}

// maxWindowSteps limits the OVER clauses that are placed separately, because each needs its own stages.
const maxWindowSteps = 4

// callsByOrder groups the indexes of the calls that have the same PARTITION BY and ORDER BY.
func callsByOrder(n *plan.Window) (groups [][]int) {
	for i := range n.Calls {
		at := slices.IndexFunc(groups, func(g []int) bool { return n.Calls[g[0]].SameOrder(&n.Calls[i]) })
		if at < 0 {
			at, groups = len(groups), append(groups, nil)
		}
		groups[at] = append(groups[at], i)
	}
	return groups
}

// splitWindow returns an equivalent of n with a Window for each group of calls.
func splitWindow(n *plan.Window, groups [][]int) plan.Node {
	out, width := &plan.Project{Input: n.Input, Exprs: plan.ColumnRefs(n), Out: n.Out}, len(n.Input.Columns())
	for _, group := range groups {
		step := newWindow(out.Input)
		for _, i := range group {
			out.Exprs[width+i] = addCall(step, n.Calls[i])
		}
		out.Input = step
	}
	return out
}

func newWindow(input plan.Node) *plan.Window {
	return &plan.Window{Input: input, Out: slices.Clone(input.Columns())}
}

// addCall adds c to w, and returns its column.
func addCall(w *plan.Window, c plan.WindowCall) *plan.ColRef {
	w.Calls, w.Out = append(w.Calls, c), append(w.Out, plan.OutCol{Name: c.Func, Type: c.Typ})
	return plan.ColumnRef(w, len(w.Out)-1)
}

// topNPerPartition returns the first n rows of each partition of in, with their row numbers in an extra column.
func topNPerPartition(in plan.Node, partition []plan.Expr, order []plan.SortKey, n int64) *plan.Filter {
	w := numberRows(in, partition, order)
	w.Top = &plan.WindowTop{Limit: n}
	return &plan.Filter{Input: w, Cond: mustCall("<=", plan.ColumnRef(w, len(w.Out)-1), bigint(n))}
}

// numberRows sorts each partition of in, and appends the row numbers.
func numberRows(in plan.Node, partition []plan.Expr, order []plan.SortKey) *plan.Window {
	w := newWindow(in)
	addCall(w, plan.WindowCall{Func: "row_number", PartitionBy: partition, OrderBy: order, Frame: plan.DefaultFrame, Typ: schema.Int64})
	return w
}

// grandTotals places a Window whose calls aggregate all rows, like sum(x) OVER (), as a join of the rows
// with their aggregates. One server computes these, so that all rows get the same floating-point sum.
func (d *distributor) grandTotals(n *plan.Window, in *placement) []*placement {
	var aggs []plan.AggCall
	for _, c := range n.Calls {
		end := c.Frame.End.Kind
		whole := end == window.UnboundedFollowing || end == window.CurrentRow && c.Frame.Mode == window.Range
		if !whole || !aggregatesFromStart(&c, "count", "sum", "avg", "min", "max") {
			return nil
		}
		aggs = append(aggs, *c.Agg)
	}
	rows, width := d.share(plan.CTE{Name: "window input"}, in), len(n.Input.Columns())
	// Without a key, the servers that receive no states would return a group too.
	key := plan.Int32Const(0)
	cols := append([]plan.OutCol{{Name: "all rows", Type: key.Type()}}, n.Out[width:]...)
	partial := d.partial(rows.node, rows.readAgain(), []plan.Expr{key}, aggs, cols)
	merge := &plan.MergeAgg{Groups: 1, Aggs: aggs, Pushdown: plan.AllGroups(), Out: cols}
	totals := d.place(merge, 1, d.shuffle(partial, plan.ColumnRefs(partial.node)[:1]))
	joined := d.lookUp(rows, key, d.replicate(totals))
	return []*placement{d.place(&plan.Project{Exprs: slices.Delete(plan.ColumnRefs(joined.node), width, width+1), Out: n.Out}, in.rows, joined)}
}

// aggregatesFromStart reports whether c is one of the named aggregates, over a frame without gaps that
// begins with the partition's first row.
func aggregatesFromStart(c *plan.WindowCall, names ...string) bool {
	return c.Agg != nil && slices.Contains(names, c.Agg.Spec.Name) && !c.Agg.Spec.Distinct && len(c.Agg.OrderBy) == 0 &&
		c.Typ == c.Agg.Spec.ResultType() && c.Frame.Start.Kind == window.UnboundedPreceding && c.Frame.Exclude == window.ExcludeNothing
}

// lookUp extends each of rows by the one row of the replicated table whose first column equals key.
func (d *distributor) lookUp(rows *placement, key plan.Expr, table *placement) *placement {
	join := &plan.Join{
		Kind: plan.JoinInner, LeftKeys: []plan.Expr{key}, RightKeys: plan.ColumnRefs(table.node)[:1],
		Out: slices.Concat(rows.node.Columns(), table.node.Columns()),
	}
	return d.place(join, rows.rows, rows, table)
}

// sharedPartitionKeys returns the expressions that are in the PARTITION BY of every call.
func sharedPartitionKeys(n *plan.Window) []plan.Expr {
	keys := slices.Clone(n.Calls[0].PartitionBy)
	for _, c := range n.Calls[1:] {
		keys = slices.DeleteFunc(keys, func(k plan.Expr) bool {
			return !slices.ContainsFunc(c.PartitionBy, func(e plan.Expr) bool { return plan.SameExpr(e, k) })
		})
	}
	return keys
}

// mayFailWithoutRows reports whether a frame offset of c may be NULL or negative, which is an error
// even for an empty input. Such a window must stay on the broker: if all segments are pruned, no
// server runs the window and the error would be lost.
func mayFailWithoutRows(c plan.WindowCall) bool {
	return slices.ContainsFunc([]plan.Expr{c.Frame.Start.Offset, c.Frame.End.Offset}, func(e plan.Expr) bool {
		if k, ok := e.(*plan.Const); ok {
			return k.Value.Null || c.Frame.Mode != window.Range && k.Value.I < 0
		}
		// Assume that an offset with a parameter is valid. Only NeedsExchanges sees parameters;
		// AddExchanges runs after they are bound and checks the actual value.
		return e != nil && !plan.Contains(e, func(x plan.Expr) bool { _, ok := x.(*plan.Param); return ok })
	})
}
