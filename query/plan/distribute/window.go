package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/window"
)

// minWindowPartitions is the minimum number of window partitions for a shuffle. Fewer partitions
// would not hash evenly across servers.
const minWindowPartitions = 16

// window partitions a Window by the PARTITION BY keys that all its calls share.
func (d *distributor) window(n *plan.Window) *partitioned {
	keys := sharedPartitionKeys(n)
	if len(keys) == 0 || slices.ContainsFunc(n.Calls, mayFailWithoutRows) {
		return nil
	}
	p := d.windowInput(n.Input, keys)
	if p == nil {
		return nil
	}
	in := d.est.Cardinality(n.Input)
	rows, partitions := in.Rows, costmodel.GroupCount(in, keys)
	if l, ok := p.node.(*plan.Leaf); ok && l.First != nil {
		rows = min(rows, partitions*float64(l.First.Rows))
	}
	shuffles := p.keyPositions(keys) == nil
	// Keep the window on the broker if its input is small, or has too few PARTITION BY values to
	// spread over the servers. Return nil instead of a subplan that is not marked worthwhile,
	// because a large join above would run such a subplan on the servers anyway.
	if !d.opt.Always && (!p.worthwhile && rows < exchangeRows || shuffles && partitions < minWindowPartitions) {
		return nil
	}
	out, by := *n, p.by
	out.Input = p.node
	if shuffles {
		out.Input, by = newRedistribute(p.node, keys), nil
		if cols := columnsOf(keys); cols != nil {
			by = [][]int{cols}
		}
	}
	return &partitioned{node: &out, by: by, worthwhile: true}
}

// windowInput returns the input of a Window as a partitioned subplan or a leaf, or nil if the input
// must run on the broker. Unlike joinInput, it accepts a leaf with a per-partition top-N.
func (d *distributor) windowInput(n plan.Node, keys []plan.Expr) *partitioned {
	if l, ok := n.(*plan.Leaf); ok && l.First != nil && plan.IsPlainScan(l) && !plan.IsCorrelated(l) {
		return &partitioned{node: l}
	}
	return d.joinInput(n, keys)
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
