package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// placement is one way to compute the rows of an operator: a subplan, the distribution of its output,
// and its cost. The rows are on the broker, divided among the servers, or copied to every server.
type placement struct {
	node plan.Node
	// share is the fraction of the rows that the busiest server has. It is 0 on the broker.
	share float64
	// by lists the partitionings of the rows. Each is a list of expressions over the output, in the
	// order in which they were hashed. Rows that are equal in all of them are on the same server.
	//
	// INVARIANT: all inputs of a stage use the same mapping from keys to servers, but the broker chooses
	// a separate mapping for each stage. A partitioning is therefore valid only within its stage.
	by [][]plan.Expr
	// replicated is true if every server has all rows.
	replicated bool
	// single is true if one server has all rows. If ordered is true as well, the query may rely on their
	// order, which another exchange would lose.
	single, ordered bool
	// open is true if node is a leaf, a Scatter, a scan of a CTE, or a UNION ALL with one of them. These are not
	// part of a stage, so an operator can read them only through an exchange.
	open bool
	// finished is true for an aggregating leaf for which Options.Finished holds.
	finished bool
	// hasSparseSets is true if the rows have large states of distinct counts that are not bitmaps. The
	// broker unites bitmaps faster than servers can split them.
	hasSparseSets bool
	depth         int // nesting of the operators on servers

	rows       float64
	valuesCost float64 // cost of merging the values that the rows' partial states have collected
	// repeatedValuesCost is the part of valuesCost for values that another group on the same server has too.
	repeatedValuesCost float64
	cost               float64
}

func (p *placement) onBroker() bool { return p.share == 0 }

// buildCost returns the cost of building a hash table from all rows.
func (p *placement) buildCost() float64 { return p.rows * lookupCost(0, p.rows) }

// keyPositions returns the positions in keys of the expressions by which the rows are partitioned, in
// hash order. It returns nil if rows with equal keys can be on different servers.
func (p *placement) keyPositions(keys []plan.Expr) []int {
	for _, by := range p.by {
		if at := positions(by, keys); at != nil {
			return at
		}
	}
	return nil
}

func (p *placement) isPartitionedBy(keys []plan.Expr) bool {
	return slices.ContainsFunc(p.by, func(by []plan.Expr) bool { return plan.EqualLists(by, keys) })
}

// positions returns the index in list of each of exprs, or nil if one is missing.
func positions(exprs, list []plan.Expr) (at []int) {
	for _, e := range exprs {
		i := slices.IndexFunc(list, func(x plan.Expr) bool { return x != nil && plan.SameExpr(x, e) })
		if i < 0 {
			return nil
		}
		at = append(at, i)
	}
	return at
}

// place runs a copy of the operator n over the given inputs, where these are. The caller guarantees that
// their distribution is the one that n requires. rows is the size of the output.
func (d *distributor) place(n plan.Node, rows float64, in ...*placement) *placement {
	p := &placement{node: plan.CopyWithHints(n), rows: rows, single: len(in) > 0}
	switch n.(type) {
	case *plan.Filter, *plan.Project, *plan.Window, *plan.Sort:
		p.rows = min(rows, in[0].rows) // estimates ignore a leaf's top-N per partition
	}
	i := 0
	plan.EachInput(p.node, func(slot *plan.Node) error {
		q := in[i]
		if i++; q.open {
			q = d.exchange(q, plan.Local, nil)
		}
		if !q.replicated {
			p.share, p.single = max(p.share, q.share), p.single && q.single
		}
		*slot, p.cost, p.depth = q.node, p.cost+q.cost, max(p.depth, q.depth+1)
		if isUnionAll(n) {
			p.valuesCost += q.valuesCost
		}
		return nil
	})
	switch cost := work(n, p.rows, in) + d.chargeSubqueries(p, in); {
	case p.single && d.opt.Always:
		p.cost += cost * alwaysSingleWeight
	case !p.onBroker():
		if d.readsCodes(p.node) {
			cost *= codesWeight
		}
		p.cost, p.by = p.cost+cost*min(p.share+sharedCPUWeight, 1), partitioningAbove(p.node, in[0].by)
	case d.opt.Always:
		p.cost += cost * alwaysBrokerWeight
	default:
		p.cost += cost
	}
	if len(in) > 0 {
		(&connector{d, p, in[0]}).connect(p.node, 0)
	}
	return p
}

func (d *distributor) placeEach(n plan.Node, rows float64, inputs []*placement) (out []*placement) {
	for _, in := range inputs {
		out = append(out, d.place(n, rows, in))
	}
	return out
}

// partitioningAbove translates the partitionings of the first input of n to its output.
func partitioningAbove(n plan.Node, by [][]plan.Expr) (out [][]plan.Expr) {
	var outputs []plan.Expr
	switch n := n.(type) {
	case *plan.Project:
		outputs = n.Exprs
	case *plan.MergeAgg:
		outputs = plan.ColumnRefs(n.Input)[:n.Groups]
	case *plan.Aggregate:
		// A key is NULL in the groups of the sets that lack it.
		outputs = make([]plan.Expr, len(n.GroupBy))
		for _, k := range commonKeys(len(n.GroupBy), n.GroupingSets) {
			outputs[k] = n.GroupBy[k]
		}
	case *plan.GapFill:
		// A filled row copies only the series columns, so only partitioning by these columns is preserved.
		outputs = make([]plan.Expr, len(n.Columns()))
		for _, k := range n.Series {
			outputs[k] = plan.ColumnRef(n, k)
		}
	default:
		return by
	}
	for _, keys := range by {
		if at := positions(keys, outputs); at != nil {
			out = append(out, pick(plan.ColumnRefs(n), at))
		}
	}
	return out
}

const (
	// maxSingleKeys limits how many keys of an operator are tried as its only partitioning key.
	maxSingleKeys = 4
	// singleKeySkew allows for the frequent values of a single key, which the other keys would spread.
	singleKeySkew = 1.2
)

// partitioned returns ways to bring the rows with equal keys to one server. inputs are placements on
// the servers, the cheapest first. A shuffle by a single key may save a later operator its own.
func (d *distributor) partitioned(inputs []*placement, keys []plan.Expr) (out []*placement) {
	if len(keys) == 0 || len(inputs) == 0 {
		return nil
	}
	for _, p := range inputs {
		if p.keyPositions(keys) != nil {
			out = append(out, p)
		}
	}
	if len(out) > 0 && out[0] == inputs[0] {
		return out
	}
	out = append(out, d.shuffle(inputs[0], keys))
	for i := 0; len(keys) > 1 && i < min(len(keys), maxSingleKeys); i++ {
		p := d.shuffle(inputs[0], keys[i:i+1])
		p.share *= singleKeySkew
		out = append(out, p)
	}
	return out
}

// shuffle partitions the rows of p by keys.
func (d *distributor) shuffle(p *placement, keys []plan.Expr) *placement {
	out := d.exchange(p, plan.Shuffle, keys)
	out.by, out.share = [][]plan.Expr{keys}, d.busiestShare(costmodel.GroupCount(d.est.Cardinality(p.node), keys))
	if d.servers > 1 { // a single server passes its batches on
		out.cost += p.shuffleCost(out.share)
	}
	d.setReceivers(out)
	return out
}

// rowsPerReceiver is the number of rows whose sorting or hashing pays for one more server in an exchange.
const rowsPerReceiver = 2 * exchangeCost / sortCost

// setReceivers lets the exchange p use servers that scan nothing, as when a filter selects only the latest segments.
// Partial groups do not count, because a server that scans alone can finalize them.
func (d *distributor) setReceivers(p *placement) {
	for _, port := range plan.Ports(p.node) {
		// The servers show in the order of the rows, so they must not depend on estimates that include hidden rows.
		if l, ok := port.Input.(*plan.Leaf); (!ok || !l.Aggregate) && !d.opt.HasHiddenData {
			port.Receivers = int(min(p.rows/rowsPerReceiver, d.servers))
			if d.opt.Always {
				port.Receivers = int(d.servers)
			}
		}
	}
}

// broadcast returns the placement in which every server has all rows of n, whose placements on the servers are
// in. It returns nil if there are none, or too many rows.
func (d *distributor) broadcast(n plan.Node, in []*placement) *placement {
	if d.isConstant(n) {
		return &placement{node: n, share: 1, replicated: true, rows: d.rows(n)}
	}
	if len(in) == 0 || !d.opt.Always && in[0].rows*rowWidth(n.Columns()) > maxBroadcastBytes {
		return nil
	}
	return d.replicate(in[0])
}

// replicate sends the rows of p to every server.
func (d *distributor) replicate(p *placement) *placement {
	out := d.exchange(p, plan.Broadcast, nil)
	out.replicated = true
	out.cost += out.transferCost()*((d.servers-1)*out.share+1-1/d.servers) + out.buildCost()
	return out
}

// exchange sends the rows of p to a new stage, and charges the fixed cost of that. Each branch of a
// UNION ALL sends its own rows. With plan.Local, only those that are not stages need to.
func (d *distributor) exchange(p *placement, mode plan.ExchangeMode, keys []plan.Expr) *placement {
	out := &placement{share: p.share, depth: p.depth, rows: p.rows, valuesCost: p.valuesCost, cost: p.cost}
	var connect func(n plan.Node) plan.Node
	connect = func(n plan.Node) plan.Node {
		if isUnionAll(n) {
			union := *n.(*plan.SetOp)
			union.Left, union.Right = connect(union.Left), connect(union.Right)
			return &union
		}
		switch n.(type) {
		case *plan.Leaf, *plan.Scatter, *plan.CTEScan:
		default:
			if mode == plan.Local {
				return n
			}
		}
		if !d.opt.Always {
			out.cost += exchangeCost + exchangeCostPerServer*d.servers
		}
		return &plan.Redistribute{Input: n, Mode: mode, Keys: keys, Out: n.Columns()}
	}
	out.node = connect(p.node)
	return out
}

// gather brings the rows of a leaf or a stage to the broker.
func (d *distributor) gather(p *placement) *placement {
	out := &placement{node: p.node, finished: p.finished, rows: p.rows, valuesCost: p.valuesCost, cost: p.cost + p.gatherCost()}
	if !p.open {
		out.node = &plan.Gather{Input: p.node}
	}
	return out
}

func firstColumns(n int) []int {
	out := make([]int, n)
	for i := range out {
		out[i] = i
	}
	return out
}

func pick(exprs []plan.Expr, at []int) []plan.Expr {
	out := make([]plan.Expr, len(at))
	for i, k := range at {
		out[i] = exprs[k]
	}
	return out
}
