package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
)

// Some operators must run on the broker, because they start scans or read the session. The broker can send
// their rows back, so that a join or a set operation with rows on the servers does not bring those to the broker.

// scatterCost is the delay of a Scatter: the servers start only after the broker has finished its input, and
// each part passes through another server.
const scatterCost = 2 * exchangeCost

// scatter returns the placement in which the broker computes n and divides its rows among the servers.
func (d *distributor) scatter(n plan.Node) *placement {
	from := d.placements(n)[0]
	p := &placement{node: &plan.Scatter{Input: from.node}, share: 1 / d.servers, open: true, rows: from.rows}
	if p.cost = from.cost + p.gatherCost(); !d.opt.Always {
		p.cost += scatterCost
	}
	return p
}

// orScattered returns the placements of n on the servers. It puts a Scatter first if that is cheaper than all of them.
func (d *distributor) orScattered(n plan.Node, placements []*placement) []*placement {
	if len(n.Columns()) == 0 || plan.IsCorrelated(n) || d.readsStage(n) || len(placements) > 0 && d.opt.Always {
		return placements
	}
	if p := d.scatter(n); len(placements) == 0 || p.cost < placements[0].cost {
		return append([]*placement{p}, placements...)
	}
	return placements
}

// mayBeSorted reports whether a query may rely on the order of the rows of root.
func mayBeSorted(root plan.Node) bool { return takesOrderFrom(root, isSort) }

// mayBeOrdered is like mayBeSorted, but also counts the order in which a query lists its rows. SQL does not
// guarantee that order, but queries rely on it, for example to pick the first match from a list.
func mayBeOrdered(root plan.Node) bool {
	return takesOrderFrom(root, func(n plan.Node) bool {
		values, _ := n.(*plan.Values)
		_, isFunction := n.(*plan.FunctionScan)
		return isSort(n) || isUnionAll(n) || isFunction || values != nil && len(values.Rows) > 1
	})
}

func isSort(n plan.Node) bool {
	_, ok := n.(*plan.Sort)
	return ok
}

// takesOrderFrom reports whether the rows of root may keep the order of an operator for which orders is true.
func takesOrderFrom(root plan.Node, orders func(plan.Node) bool) bool {
	seen := map[*plan.CTE]bool{}
	var visit func(n plan.Node) bool
	visit = func(n plan.Node) bool {
		if orders(n) {
			return true
		}
		switch n := n.(type) {
		case *plan.Leaf, *plan.MergeAgg:
			return false
		case *plan.CTEScan:
			if !seen[n.CTE] {
				seen[n.CTE] = true
				return visit(n.CTE)
			}
		}
		return slices.ContainsFunc(n.Inputs(), visit)
	}
	return visit(root)
}
