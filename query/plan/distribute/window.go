package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/window"
)

// window partitions a Window by the PARTITION BY keys that all its calls share.
func (d *distributor) window(n *plan.Window) []*placement {
	if slices.ContainsFunc(n.Calls, mayFailWithoutRows) {
		return nil
	}
	return d.placeEach(n, d.rows(n), d.partitioned(d.onServers(n.Input), sharedPartitionKeys(n)))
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
