package distribute

import "github.com/alluviumdb/alluvium/query/plan"

// assembler turns the chosen placement into a plan. It copies every operator, because placements share
// their inputs, whereas each use of an exchange needs a port and senders of its own.
type assembler struct {
	d *distributor
	// The copies of CTEs and subqueries, which remain shared.
	ctes       map[*plan.CTE]*plan.CTE
	subqueries map[*plan.Subquery]*plan.Subquery
	exchanges  int
	cost       float64 // of the plan and its subqueries
}

// cheapest returns the cheapest plan that delivers the rows of n to the broker.
func (a *assembler) cheapest(n plan.Node) plan.Node {
	p := a.d.placements(n)[0]
	a.cost += p.cost
	return a.node(p.node)
}

func (a *assembler) node(n plan.Node) plan.Node {
	out := plan.CopyWithHints(n)
	plan.EachInput(out, func(in *plan.Node) error {
		*in = a.node(*in)
		return nil
	})
	plan.ReplaceExprs(out, func(e plan.Expr) plan.Expr { return plan.RewriteUp(e, a.subquery) })
	plan.ReplaceSubplans(out, func(sub plan.Node) plan.Node {
		if startsScans(sub) {
			return sub
		}
		return a.node(sub)
	})
	switch out := out.(type) {
	case *plan.CTEScan:
		out.CTE = a.cte(out.CTE)
	case *plan.Limit:
		count, isConstant := plan.ConstInt(out.Count)
		if offset, _ := plan.ConstInt(out.Offset); isConstant && canRunOnOneServer(out) && max(count, offset) <= plan.MaxBufferedRowBytes {
			a.limitStage(out.Input, count+offset)
		}
	case *plan.Join:
		if out.Mark { // NeedsExchanges must ask for this plan even if the broker runs all of it
			a.exchanges++
		}
	case *plan.Materialize: // likewise
		a.exchanges++
	case *plan.Gather:
		numberPorts(out.Input)
	case *plan.Redistribute:
		a.exchanges++
		if _, onBroker := out.Input.(*plan.Scatter); !onBroker && !isLeaf(out.Input) {
			numberPorts(out.Source())
		}
	}
	return out
}

// limitStage stops each server after the given number of rows, if n gathers them. A Gather holds its first rows
// back, so a join with few matches would otherwise compare all pairs of rows. The broker must be able to buffer
// the whole result, because a retry after a server's failure may pick other rows.
func (a *assembler) limitStage(n plan.Node, rows int64) {
	switch n := n.(type) {
	case *plan.Project:
		if !hasExpr(n, plan.IsSetCall) { // an empty set drops its row
			a.limitStage(n.Input, rows)
		}
	case *plan.Gather:
		if float64(rows)*rowWidth(n.Columns()) <= plan.MaxBufferedRowBytes {
			n.Input = &plan.Limit{Input: n.Input, Count: bigint(rows)}
		}
	}
}

func numberPorts(stage plan.Node) {
	ports := plan.Ports(stage)
	for i, r := range ports {
		r.Port = i
	}
	next := len(ports)
	for _, n := range plan.Operators(stage) {
		if m, ok := n.(*plan.MergeAgg); ok {
			if r, ok := m.Input.(*plan.Redistribute); ok && isLeaf(r.Input) {
				r.FinalPort, next = next, next+1
			}
		}
	}
}

func isLeaf(n plan.Node) bool {
	_, ok := n.(*plan.Leaf)
	return ok
}

func (a *assembler) cte(c *plan.CTE) *plan.CTE {
	if c.Correlated {
		return c
	}
	if a.ctes[c] == nil {
		out := *c
		if out.Original = c.Identity(); c.Recursive {
			out.Base = a.cheapest(c.Base) // Step runs once per iteration, so it gets no exchanges
		} else {
			out.Plan = a.node(c.Plan)
		}
		a.ctes[c] = &out
	}
	return a.ctes[c]
}

// subquery gives e its cheapest plan if it is a subquery that runs once.
func (a *assembler) subquery(e plan.Expr) plan.Expr {
	q, ok := e.(*plan.Subquery)
	if !ok || !q.RunsOnce() {
		return e
	}
	if a.subqueries[q] == nil {
		out := *q
		if out.Plan = a.cheapest(q.Plan); q.Kind == plan.SubqueryExists {
			a.limitStage(out.Plan, 1)
		}
		a.subqueries[q] = &out
	}
	return a.subqueries[q]
}

// eachSubquery calls f for the subqueries in the expressions of one operator.
func eachSubquery(n plan.Node, f func(*plan.Subquery)) {
	plan.EachExpr(n, func(e plan.Expr) {
		plan.Walk(e, func(x plan.Expr) bool {
			if q, ok := x.(*plan.Subquery); ok {
				f(q)
			}
			return true
		})
	})
}
