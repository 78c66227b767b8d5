package distribute

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// withPartitionedOuterRows returns the placements of n in which its outer rows are partitioned by the values for which
// its largest Materialize searches. Each server then needs only a part of that input.
func (d *distributor) withPartitionedOuterRows(n plan.Node) []*placement {
	if j, ok := n.(*plan.Join); ok && !j.Lateral || d.servers < 2 {
		return nil
	}
	var keys []plan.Expr
	most := 0.0
	var visit func(n plan.Node, level int)
	visit = func(n plan.Node, level int) {
		if m, ok := n.(*plan.Materialize); ok {
			values := slices.DeleteFunc(d.outerValues(m, level), func(e plan.Expr) bool { return e == nil })
			if len(values) > 0 && d.rows(m) > most {
				keys, most = values, d.rows(m)
			}
			return
		}
		subplans := subplansOf(n)
		for _, sub := range subplans {
			visit(sub, level+1)
		}
		for _, in := range n.Inputs() {
			if level > 0 && !slices.Contains(subplans, in) {
				visit(in, level)
			}
		}
	}
	visit(n, 0)
	partitioned := d.partitioned(d.onServers(n.Inputs()[0]), keys)
	if len(partitioned) == 0 {
		return nil
	}
	input, out := plan.CopyWithHints(n.Inputs()[0]), plan.CopyWithHints(n)
	d.memo[input] = append([]*placement{{node: input, rows: partitioned[0].rows, cost: math.Inf(1)}}, partitioned...)
	replaceInputs(out, func(plan.Node) plan.Node { return input })
	return d.enumerate(out)[1:]
}

// outerValues returns m.Values as expressions over the outer row that is level subplans further out. An entry is nil if
// these rows cannot be partitioned by it.
func (d *distributor) outerValues(m *plan.Materialize, level int) []plan.Expr {
	out := make([]plan.Expr, len(m.Values))
	for i, value := range m.Values {
		value = plan.Rewrite(value, func(e plan.Expr) plan.Expr {
			if r, ok := e.(*plan.OuterRef); ok && r.Depth == level {
				return &plan.ColRef{Index: r.Index, Name: nameOf(r), Typ: r.Typ}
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
	out := *q
	out.Correlated, out.Plan = true, c.d.materialize(q.Plan, nil, q.Kind == plan.SubqueryArray)
	return &out
}

func returnsManyValues(q *plan.Subquery) bool { return q.Arg != nil || q.Typ.List }

func (c *connector) subplan(n plan.Node, level int) plan.Node {
	out := plan.CopyWithHints(n)
	m, ok := out.(*plan.Materialize)
	if !ok {
		c.connect(out, level)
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
		c.op.cost += in.rows * sortCost * share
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
