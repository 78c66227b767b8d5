package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// withReducedInput returns the placements of n in which each server gets only a part of the input of its largest
// Materialize. The outer rows are partitioned by the values that they search for. If they search for few of its keys, these
// values also become a runtime filter of that input.
func (d *distributor) withReducedInput(n plan.Node) []*placement {
	outer := d.onServers(n.Inputs()[0])
	if j, ok := n.(*plan.Join); ok && !j.Lateral || len(outer) == 0 {
		return nil
	}
	var largest *plan.Materialize
	var keys, values []plan.Expr
	n = mapMaterialized(n, 0, func(m *plan.Materialize, level int) {
		all := d.outerValues(m, level)
		at := slices.DeleteFunc(firstColumns(len(all)), func(i int) bool { return all[i] == nil })
		if len(at) > 0 && (largest == nil || d.rows(m.Input) > d.rows(largest.Input)) {
			largest, keys, values = m, pick(m.Keys, at), pick(all, at)
		}
	})
	if largest == nil {
		return nil
	}
	placeOver := func(outer []*placement) []*placement {
		out := plan.CopyWithHints(n)
		replaceInputs(out, func(in plan.Node) plan.Node { return d.placedAs(in, d.partitioned(outer, values)...) })
		return d.enumerate(out)[1:]
	}
	list := placeOver(outer)
	if in := d.onServers(largest.Input); len(in) > 0 && !canFail(largest.Input, nil) {
		if filtered, shared := d.filterByKeys(in[0], outer[0], keys, values); filtered != nil {
			largest.Input = d.placedAs(largest.Input, filtered) // the placements in list have their own copies
			list = append(list, placeOver([]*placement{shared})...)
		}
	}
	return list
}

// mapMaterialized returns a copy of the operator n and of its subplans. It calls f with the copy of each Materialize, and the
// number of subplans that enclose it. level is that number for n.
func mapMaterialized(n plan.Node, level int, f func(m *plan.Materialize, level int)) plan.Node {
	out := plan.CopyWithHints(n)
	replaceSubplans(out, func(sub plan.Node) plan.Node { return mapMaterialized(sub, level+1, f) })
	if m, ok := out.(*plan.Materialize); ok {
		f(m, level)
	} else if level > 0 {
		replaceInputs(out, func(in plan.Node) plan.Node { return mapMaterialized(in, level, f) })
	}
	return out
}

// placedAs returns a copy of n that has only the given placements, which are on the servers.
func (d *distributor) placedAs(n plan.Node, placements ...*placement) plan.Node {
	out := plan.CopyWithHints(n)
	d.restrictPlacements(out, placements...)
	return out
}

// outerValues returns m.Values as expressions over the outer row that is level subplans further out. An entry is nil if
// these rows cannot be partitioned by it.
func (d *distributor) outerValues(m *plan.Materialize, level int) []plan.Expr {
	out := make([]plan.Expr, len(m.Values))
	for i, value := range m.Values {
		value = plan.Rewrite(value, func(e plan.Expr) plan.Expr {
			if r, ok := e.(*plan.OuterRef); ok && r.Depth == level {
				return &plan.ColRef{Index: r.Index, Typ: r.Typ}
			}
			return e
		})
		if norm.LeafSafe(value, d.opt.Dialect) && !plan.CanFail(value) && !d.opt.HidesAboveScans {
			out[i] = value
		}
	}
	return out
}

// connector brings the inputs of an operator's subqueries to the processes that run the operator, and charges the cost.
type connector struct {
	d     *distributor
	op    *placement
	outer *placement // the first input of op
}

// connect modifies n, which is the operator itself, or a copy of one that is nested in level of its subplans.
func (c *connector) connect(n plan.Node, level int) {
	if !c.op.onBroker() {
		plan.ReplaceExprs(n, func(e plan.Expr) plan.Expr { return plan.RewriteUp(e, c.throughPort) })
	}
	replaceSubplans(n, func(sub plan.Node) plan.Node {
		if c.op.onBroker() && !anyOperator(sub, isMaterialize) {
			return sub
		}
		return c.subplan(sub, level+1)
	})
}

// throughPort lets each server evaluate e, if it is a subquery whose result may be too large for the message with the stage.
func (c *connector) throughPort(e plan.Expr) plan.Expr {
	q, ok := e.(*plan.Subquery)
	if !ok || !q.RunsOnce() || !returnsManyValues(q) {
		return e
	}
	// Correlated keeps the broker from computing the subquery. It reads no outer row, so each server still runs it only once.
	out := *q
	out.Correlated, out.Plan = true, c.d.materialize(q.Plan, nil, q.Kind == plan.SubqueryArray)
	return &out
}

func returnsManyValues(q *plan.Subquery) bool { return q.Arg != nil || q.Typ.List }

func (c *connector) subplan(n plan.Node, level int) plan.Node {
	out := plan.CopyWithHints(n)
	c.connect(out, level)
	m, ok := out.(*plan.Materialize)
	if !ok {
		replaceInputs(out, func(in plan.Node) plan.Node { return c.subplan(in, level) })
		return out
	}
	in := c.input(m, level)
	m.Input, c.op.cost, c.op.depth = in.node, c.op.cost+in.cost, max(c.op.depth, in.depth+1)
	if len(m.Keys) > 0 || m.Order != nil {
		share := in.share
		if in.onBroker() || in.replicated {
			share = 1
		}
		c.op.cost += in.rows * (sortCost + partitionCost) * min(share+sharedCPUWeight, 1)
	}
	return m
}

// input returns the placement in which each process has the rows of m that its outer rows can find.
func (c *connector) input(m *plan.Materialize, level int) *placement {
	d := c.d
	if c.op.onBroker() {
		return d.placements(m.Input)[0]
	}
	// Servers compute an input even if no row needs it. Only the broker can defer its error until one does.
	from := d.scatter(m.Input)
	if in := d.onServers(m.Input); len(in) > 0 && (d.opt.Always || in[0].cost <= from.cost) && !canFail(m.Input, findCTEs(c.outer.node)) {
		from = in[0]
	}
	if at := c.outer.keyPositions(d.outerValues(m, level)); at != nil {
		return d.shuffle(from, pick(m.Keys, at))
	}
	return d.replicate(from)
}
