package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
)

// An operator that needs all its rows in one place, or in their order, runs on one server. That is no faster
// than on the broker, but the queries take turns among the servers, and later operators can use all of them.

// onOneServer returns the placement in which one server runs n, or nil if there is none. Like the broker,
// it keeps the order of a sorted input.
func (d *distributor) onOneServer(n plan.Node) *placement {
	p, known := d.single[n]
	if !known && len(n.Columns()) > 0 && canRunOnOneServer(n) && d.serverSafe(n) {
		p = d.placeOnOneServer(n)
		d.single[n] = p
	}
	return p
}

// canRunOnOneServer reports whether a stage can contain n. The other servers run that stage without input,
// and must then return no rows.
func canRunOnOneServer(n plan.Node) bool {
	switch n := n.(type) {
	case *plan.Filter, *plan.Project, *plan.Sort, *plan.Distinct:
		return true
	case *plan.Limit:
		return isValidCount(n.Count) && isValidCount(n.Offset)
	case *plan.Window:
		return !slices.ContainsFunc(n.Calls, mayFailWithoutRows)
	case *plan.Join:
		return !n.Lateral
	case *plan.Aggregate:
		return !n.Partial && len(commonKeys(len(n.GroupBy), n.GroupingSets)) > 0
	}
	return false
}

// isValidCount reports whether a LIMIT or OFFSET, which may be nil, cannot raise an error.
func isValidCount(e plan.Expr) bool {
	n, ok := plan.ConstInt(e)
	return e == nil || ok && n >= 0
}

func (d *distributor) placeOnOneServer(n plan.Node) *placement {
	var in []*placement
	for _, input := range n.Inputs() {
		p := d.collect(input)
		if p == nil || p.depth >= maxDepth {
			return nil
		}
		in = append(in, p)
	}
	ordered := in[0].ordered
	switch n := n.(type) {
	case *plan.Limit:
		// The broker stops its input early, which the costs do not reflect.
		if !ordered && !isLeaf(n.Input) {
			return nil
		}
	case *plan.Sort:
		if from := d.onServers(n.Input); n.Limit >= 0 && len(from) > 0 && !from[0].single {
			in[0] = d.sendToOneServer(d.partialTopN(n, from[0]))
		}
		ordered = true
	}
	p := d.place(n, d.rows(n), in...)
	p.ordered = ordered
	return p
}

// collect returns the placement in which one server has all rows of n, or nil.
func (d *distributor) collect(n plan.Node) *placement {
	if in := d.onServers(n); len(in) > 0 {
		return d.sendToOneServer(in[0])
	}
	if p := d.limitedScan(n); p != nil {
		return d.sendToOneServer(p)
	}
	return d.onOneServer(n)
}

func (d *distributor) sendToOneServer(p *placement) *placement {
	if p.single {
		return p
	}
	out := d.exchange(p, plan.Single, nil)
	out.single, out.share = true, 1
	out.cost += p.transferCost() * (1 + p.share) * (1 - 1/d.servers)
	return out
}

// inAnyOrder is like onServers, for a consumer that does not depend on the order of the rows.
func (d *distributor) inAnyOrder(n plan.Node) []*placement {
	if in := d.onServers(n); len(in) > 0 {
		return in
	}
	if in := d.unordered(n); len(in) > 0 {
		return in
	}
	if p := d.onOneServer(n); p != nil {
		return []*placement{p}
	}
	return nil
}
