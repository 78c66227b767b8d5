package distribute

import (
	"cmp"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
)

// sharedCTE is the state of the search for one CTE of the statement.
//
// INVARIANT: a CTE runs once, because two runs could return different rows. Either the broker
// materializes it, or it is a stage of a Gather that contains all its scans.
type sharedCTE struct {
	references float64
	site       cteSite
	scans      []*placement // the placements of a scan, each with the whole cost of the CTE
}

// cteSite restricts where a search places the scans of a CTE.
type cteSite uint8

const (
	anywhere cteSite = iota
	onServersOnly
	onBrokerOnly
)

func (d *distributor) confine(ctes map[*plan.CTE]bool, site cteSite) {
	for id := range ctes {
		d.ctes[id].site = site
	}
}

func findCTEs(root plan.Node) map[*plan.CTE]*sharedCTE {
	ctes := map[*plan.CTE]*sharedCTE{}
	eachCTEScan(root, func(id *plan.CTE, _ *plan.Gather) {
		if ctes[id] == nil {
			ctes[id] = &sharedCTE{}
		}
		ctes[id].references++
	})
	return ctes
}

// cteScan returns the placements of a scan, which bears an equal part of the cost of its CTE.
func (d *distributor) cteScan(n *plan.CTEScan) (out []*placement) {
	if n.CTE.Recursive || n.CTE.Correlated {
		return []*placement{d.onBroker(n)}
	}
	c := d.ctes[n.CTE.Identity()]
	if c.scans == nil {
		def, in := *n.CTE, d.placements(n.CTE.Plan)
		def.Original = n.CTE.Identity()
		c.scans = []*placement{d.share(def, in[0])}
		if c.site == onServersOnly {
			c.scans[0].cost = math.Inf(1) // every operator needs a placement on the broker
		}
		if len(in) > 1 && c.site != onBrokerOnly && plan.SameTypes(n.Out, def.Plan.Columns()) {
			c.scans = append(c.scans, d.share(def, in[1]))
		}
	}
	for _, whole := range c.scans {
		p, scan := whole.readAgain(), *n
		scan.CTE = whole.node.(*plan.CTEScan).CTE
		p.node, p.cost = &scan, p.cost+whole.cost/c.references
		out = append(out, p)
	}
	return out
}

// share makes p the plan of a CTE, and returns a scan of it. On the servers, that ends the stage of p.
func (d *distributor) share(c plan.CTE, p *placement) *placement {
	if p.open {
		p = d.exchange(p, plan.Local, nil)
	}
	if c.Plan = p.node; c.Out == nil {
		c.Out = p.node.Columns()
	}
	return &placement{
		node: &plan.CTEScan{CTE: &c, Out: c.Out}, share: p.share, open: !p.onBroker(), depth: p.depth,
		rows: p.rows, cost: p.cost + p.rows*partitionCost*p.share,
	}
}

// readAgain returns another scan of the CTE that p scans. It costs only a copy of the rows.
func (p *placement) readAgain() *placement {
	again := *p
	again.cost = p.transferCost() * p.share
	return &again
}

// repeatedCTEs returns the identities of the statement's CTEs that root would run in several places.
func (d *distributor) repeatedCTEs(root plan.Node) map[*plan.CTE]bool {
	if len(d.ctes) == 0 {
		return nil
	}
	places, repeated := map[*plan.CTE]*plan.Gather{}, map[*plan.CTE]bool{}
	eachCTEScan(root, func(id *plan.CTE, g *plan.Gather) {
		if other, known := places[id]; known && other != g && d.ctes[id] != nil {
			repeated[id] = true
		}
		places[id] = g
	})
	return repeated
}

// eachCTEScan calls f for each scan of a CTE, including those in subqueries and other CTEs. It passes
// the identity of the CTE, and the Gather that runs the scan, or nil if the broker does.
func eachCTEScan(root plan.Node, f func(id *plan.CTE, g *plan.Gather)) {
	places := map[*plan.CTE][]*plan.Gather{}
	var visit func(n plan.Node, g *plan.Gather)
	visit = func(n plan.Node, g *plan.Gather) {
		switch n := n.(type) {
		case *plan.Gather:
			g = &plan.Gather{Input: n.Input} // each occurrence of a shared subquery may run separately
		case *plan.Scatter:
			g = nil
		case *plan.Leaf:
			g = cmp.Or(g, &plan.Gather{Input: n}) // the stages that send its build sides form one exchange
		case *plan.CTEScan:
			f(n.CTE.Identity(), g)
			// Two places show that a CTE is repeated. A chain of CTEs can have exponentially many.
			if seen := places[n.CTE]; len(seen) < 2 && !slices.Contains(seen, g) {
				places[n.CTE] = append(seen, g)
				visit(n.CTE, g)
			}
		}
		eachSubquery(n, func(q *plan.Subquery) {
			if q.RunsOnce() || isLeaf(n) {
				visit(q.Plan, nil)
			} else {
				visit(q.Plan, g)
			}
		})
		for _, in := range n.Inputs() {
			if _, isStage := in.(*plan.Redistribute); isLeaf(n) && !isStage {
				visit(in, nil) // the broker runs this build side
			} else {
				visit(in, g)
			}
		}
	}
	visit(root, nil)
}

// asCTE returns a scan of the rows of p, which are on the servers, for use in a plan that has yet to be placed. The
// caller must use only placements of that plan on the servers, and add the returned cost to them.
func (d *distributor) asCTE(name string, p *placement) (scan plan.Node, cost float64) {
	shared := d.share(plan.CTE{Name: name}, p)
	d.fixPlacement(shared.node, shared.readAgain())
	return shared.node, shared.cost
}

// fixPlacement makes p, which is on the servers and not partitioned by any key, the only usable placement of n.
func (d *distributor) fixPlacement(n plan.Node, p *placement) {
	p.by = nil
	d.restrictPlacements(n, p)
}

// restrictPlacements leaves n with only the given placements, which are on the servers.
func (d *distributor) restrictPlacements(n plan.Node, placements ...*placement) {
	// Every operator needs a placement on the broker. Its cost keeps this one out of the plan.
	d.memo[n] = append([]*placement{{node: n, rows: placements[0].rows, cost: math.Inf(1)}}, placements...)
}

// withCost returns copies of placements that cost more by the given amount.
func withCost(placements []*placement, cost float64) (out []*placement) {
	for _, p := range placements {
		total := *p
		total.cost += cost
		out = append(out, &total)
	}
	return out
}

// readsStage reports whether n scans a CTE that must run on the servers, such as one that asCTE has returned. No
// rows of n may pass through the broker, because the CTE would then run once for each Gather.
func (d *distributor) readsStage(n plan.Node) bool {
	if s, ok := n.(*plan.CTEScan); ok {
		c := d.ctes[s.CTE.Identity()]
		return c == nil || c.site == onServersOnly
	}
	return slices.ContainsFunc(n.Inputs(), d.readsStage)
}

// withInlinedCTEs gives each scan of a correlated CTE its own copy of the CTE's plan, because servers cannot share such
// a CTE. It returns the resulting placements of n, or nil if n has no such scans or too many.
func (d *distributor) withInlinedCTEs(n plan.Node) []*placement {
	if len(d.ctes) == 0 || isLeaf(n) {
		return nil
	}
	const maxCopies = 8
	copies := 0
	var inline func(n plan.Node) plan.Node
	inline = func(n plan.Node) plan.Node {
		if s, ok := n.(*plan.CTEScan); ok && copies <= maxCopies && canInline(s) {
			copies++
			return referenceMap(func(r reference) reference { return reference{r.depth + s.Up, r.index} }).node(s.CTE.Plan, 1)
		}
		if isMaterialize(n) {
			return n
		}
		out := plan.CopyWithHints(n)
		replaceSubplans(out, inline)
		replaceInputs(out, inline)
		return out
	}
	out := plan.CopyWithHints(n)
	if replaceSubplans(out, inline); copies == 0 || copies > maxCopies {
		return nil
	}
	return d.placements(out)
}

func canInline(s *plan.CTEScan) bool {
	return s.CTE.Correlated && !s.CTE.Recursive && canDuplicate(s.CTE.Plan) && plan.SameTypes(s.Out, s.CTE.Plan.Columns())
}
