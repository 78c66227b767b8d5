// Package distribute decides where the operators of a bound plan run. It cuts the plan into stages
// that servers run between exchanges, and hoists joins out of leaves. See query/exchange/DESIGN.md.
package distribute

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// Options control when AddExchanges adds exchanges.
type Options struct {
	Statistics plan.StatisticsOf
	Dialect    fn.Dialect
	// Servers is the number of servers that have the plan's tables.
	Servers int
	// MemoryLimit is the statement's limit in bytes, or 0 if it is unknown.
	MemoryLimit int64
	// Always moves as much work as possible to the servers, however little there is.
	Always bool
	// HasHiddenData is true if access control hides rows or values.
	HasHiddenData bool
	// HidesAboveScans is true if a scan may return such rows or values (see compiler.Query). The plan then gets no
	// new join keys, because the order of the result would show how the hidden values were partitioned.
	HidesAboveScans bool
	// Finished reports whether most groups of the aggregating scan l have all their rows on one
	// server. Servers can then compute the final aggregates without a shuffle. A nil function
	// counts as false.
	Finished func(l *plan.Leaf) bool
}

// AddExchanges returns the cheapest equivalent plan, in which servers run the operators below Gather
// nodes. root must be bound, and is not modified.
func AddExchanges(root plan.Node, opt Options) plan.Node {
	out, exchanges := newDistributor(opt).plan(root)
	if exchanges > maxExchanges {
		return root
	}
	return out
}

// maxExchanges limits the exchanges of a plan, because all their senders and receivers run at once on every server.
// Without exchanges, the broker starts only a few scans at a time.
const maxExchanges = 256

// assumedServers is the cluster size for which NeedsExchanges plans. The more servers there are, the
// more plans gain from an exchange.
const assumedServers = 16

// NeedsExchanges reports whether AddExchanges may add an exchange, and returns the table sizes on
// which that decision depends.
func NeedsExchanges(root plan.Node, opt plan.Options) (bool, costmodel.TableSizes) {
	if !hasWorkToMove(root) {
		return false, nil
	}
	d := newDistributor(Options{Statistics: opt.Statistics, Dialect: opt.Dialect, Servers: assumedServers})
	_, exchanges := d.plan(root)
	return exchanges > 0, d.est.Sizes
}

// hasWorkToMove is a cheap test that spares simple plans the search.
func hasWorkToMove(n plan.Node) bool {
	found := false
	eachSubquery(n, func(q *plan.Subquery) { found = found || q.RunsOnce() && hasWorkToMove(q.Plan) })
	if found {
		return true
	}
	switch n := n.(type) {
	case *plan.Leaf:
		return len(n.Joins) > 0
	case *plan.Sort:
		if n.Limit >= 0 && n.Limit < exchangeCost/sortCost && plan.ComparedStrings(n) == nil {
			return hasWorkToMove(n.Input)
		}
	case *plan.Limit, *plan.Project:
		if !hasExpr(n, staysAboveLeaf) {
			return hasWorkToMove(n.Inputs()[0])
		}
	case *plan.MergeAgg:
		if n.Groups == 0 && !slices.ContainsFunc(n.Aggs, func(c plan.AggCall) bool { return c.Spec.Distinct || c.Spec.CanTrim() }) {
			return hasWorkToMove(n.Input)
		}
	}
	plan.EachLeaf(n, map[*plan.CTE]bool{}, func(*plan.Leaf) { found = true })
	return found
}

// staysAboveLeaf reports whether the node e keeps its projection, and a top-N above it, out of a leaf.
func staysAboveLeaf(e plan.Expr) bool {
	return isSubquery(e) || plan.IsRandomCall(e) || plan.IsSetCall(e)
}

// distributor searches bottom-up, as System R does for sort orders: it keeps the cheapest placement
// of each operator for each distribution of its output.
type distributor struct {
	opt     Options
	servers float64
	est     *costmodel.Estimator
	memo    map[plan.Node][]*placement
	single  map[plan.Node]*placement // the results of onOneServer
	ctes    map[*plan.CTE]*sharedCTE // by plan.CTE.Identity
	// subplanDepth is the nesting of the operator that canSendSubplan is checking.
	subplanDepth int
	// decorrelations counts the attempts of decorrelate since its outermost running call began.
	decorrelations int
}

func newDistributor(opt Options) *distributor {
	if opt.Always { // let a single server run the plans of a cluster
		opt.Servers = max(opt.Servers, 2)
	}
	return &distributor{opt: opt, servers: float64(max(opt.Servers, 1)), est: costmodel.NewEstimator(opt.Statistics, nil)}
}

func (d *distributor) rows(n plan.Node) float64 { return d.est.Cardinality(n).Rows }

// plan returns the cheapest plan that delivers the rows of root to the broker, and its number of
// exchanges. The search places each scan of a CTE on its own. If the scans disagree, it is repeated with
// that CTE on the servers, and with it on the broker.
func (d *distributor) plan(root plan.Node) (_ plan.Node, exchanges int) {
	d.ctes = findCTEs(root)
	best := d.search(root)
	if len(best.repeated) == 0 {
		return best.root, best.exchanges
	}
	d.confine(best.repeated, onServersOnly)
	onServers := d.search(root)
	d.confine(best.repeated, onBrokerOnly)
	if best = d.search(root); len(best.repeated) > 0 {
		for _, c := range d.ctes {
			c.site = onBrokerOnly
		}
		best = d.search(root)
	}
	if len(onServers.repeated) == 0 && onServers.cost < best.cost {
		best = onServers
	}
	return best.root, best.exchanges
}

// candidate is the result of one search. It is valid only if repeated is empty.
type candidate struct {
	root      plan.Node
	exchanges int
	cost      float64
	repeated  map[*plan.CTE]bool // see repeatedCTEs
}

func (d *distributor) search(root plan.Node) candidate {
	d.memo, d.single = map[plan.Node][]*placement{}, map[plan.Node]*placement{}
	for _, c := range d.ctes {
		c.scans = nil
	}
	a := assembler{d: d, ctes: map[*plan.CTE]*plan.CTE{}, subqueries: map[*plan.Subquery]*plan.Subquery{}}
	out := a.cheapest(root)
	return candidate{out, a.exchanges, a.cost, d.repeatedCTEs(out)}
}

// placements returns the ways to compute n that may be part of the cheapest plan. The first delivers
// the rows to the broker. The others leave them on the servers, and are sorted by cost.
func (d *distributor) placements(n plan.Node) []*placement {
	if list := d.memo[n]; list != nil {
		return list
	}
	var list []*placement
	if hoisted := hoist(n, d.mustHoist); hoisted != nil {
		list = d.placements(hoisted)
	} else if list = d.withJoinedSubquery(n); list == nil {
		list = d.enumerate(n)
		list = slices.Concat(list, d.withJoinedIn(n), d.withMarkJoin(n), d.withLateralJoins(n), d.withProjectedOperands(n), d.withProjectedKeys(n),
			d.withoutSubqueryInJoin(n), d.withMaterializedScans(n), d.withInlinedCTEs(n))
		if hoisted := hoist(n, d.mayHoist); hoisted != nil {
			list = append(list, d.placements(hoisted)...)
		}
		list = prune(list)
	}
	d.memo[n] = list
	return list
}

func (d *distributor) onServers(n plan.Node) []*placement { return d.placements(n)[1:] }

// onServersOrGathered returns the placements in which the servers run n, for a rewrite that would not help the broker.
func (d *distributor) onServersOrGathered(n plan.Node) (out []*placement) {
	for _, p := range d.onServers(n) {
		out = append(out, p, d.gather(p))
	}
	return out
}

const (
	// maxPlacements limits the placements per operator, because a join combines those of its inputs.
	maxPlacements = 6
	// maxDepth limits the nesting of operators on servers, whose decoder rejects deep fragments.
	maxDepth = 100
)

// prune keeps the cheapest placement for each distribution. Among equally cheap ones, the first wins.
func prune(list []*placement) []*placement {
	slices.SortStableFunc(list, func(a, b *placement) int { return cmp.Compare(a.cost, b.cost) })
	out := []*placement{list[slices.IndexFunc(list, (*placement).onBroker)]}
	for _, p := range list {
		same := func(q *placement) bool {
			return q.open == p.open && q.single == p.single && slices.EqualFunc(q.by, p.by, plan.EqualLists)
		}
		if !p.onBroker() && p.depth < maxDepth && len(out) < maxPlacements && !slices.ContainsFunc(out[1:], same) {
			out = append(out, p)
		}
	}
	return out
}

// enumerate returns the placements of n, beginning with the one in which the broker runs it.
func (d *distributor) enumerate(n plan.Node) []*placement {
	switch n := n.(type) {
	case *plan.Leaf:
		return d.leaf(n)
	case *plan.CTEScan:
		return d.cteScan(n)
	case *plan.Limit:
		if in := d.expandOnDemand(n.Input); in != nil && n.Count != nil && !d.opt.Always {
			return []*placement{d.place(n, d.rows(n), in)}
		}
	}
	list := []*placement{d.onBroker(n)}
	// A stage signals that it is ready with a batch without columns, so its rows must have some.
	if !d.serverSafe(n) || len(n.Columns()) == 0 {
		return list
	}
	for _, p := range d.distribute(n) {
		// Gathering a UNION ALL instead of its branches would save nothing. Nor would gathering a single group
		// instead of its states.
		if list = append(list, p); !p.onBroker() && !isUnionAll(n) && !hasOneRow(n) {
			list = append(list, d.gather(p))
		}
	}
	// A window without partitions can be divided, but at a high cost.
	w, isWindow := n.(*plan.Window)
	if slices.ContainsFunc(list, func(p *placement) bool { return !p.onBroker() }) && (!isWindow || len(sharedPartitionKeys(w)) > 0) {
		return list
	}
	if p := d.onOneServer(n); p != nil {
		if list = append(list, d.gather(p)); !p.ordered {
			list = append(list, p)
		}
	}
	return list
}

// distribute returns the placements in which servers do all or some of the work of n. Each operator
// states which distribution of its input it requires.
func (d *distributor) distribute(n plan.Node) []*placement {
	switch n := n.(type) {
	case *plan.Filter:
		return d.placeEach(n, d.rows(n), d.onServers(n.Input))
	case *plan.Project:
		return d.placeEach(n, d.rows(n), d.onServers(n.Input))
	case *plan.MergeAgg:
		return d.mergeAgg(n)
	case *plan.Aggregate:
		return d.aggregate(n)
	case *plan.Distinct:
		return d.distinct(n)
	case *plan.Join:
		return d.join(n)
	case *plan.SetOp:
		return d.setOp(n)
	case *plan.Window:
		return d.window(n)
	case *plan.Sort:
		return d.sort(n)
	case *plan.GapFill:
		return d.gapFill(n)
	}
	return nil
}

// onBroker returns the placement in which the broker runs n.
func (d *distributor) onBroker(n plan.Node) *placement {
	var in []*placement
	for i, input := range n.Inputs() {
		if j, ok := n.(*plan.Join); ok && j.Lateral && i == 1 {
			// The right side of a lateral join runs once per row, so an exchange would not pay off there.
			in = append(in, &placement{node: input})
		} else {
			in = append(in, d.placements(input)[0])
		}
	}
	p := d.place(n, d.rows(n), in...)
	if m, ok := n.(*plan.MergeAgg); ok && in[0].finished && m.GroupingSets == nil {
		p.cost = d.finishedCost(m)
	}
	return p
}

// leaf returns the placement in which a leaf sends its rows to the broker and, if it can send them to a
// stage instead, the one in which they are still on the servers.
func (d *distributor) leaf(l *plan.Leaf) []*placement {
	p := d.scan(l)
	if len(l.Out) == 0 || !l.Aggregate && !plan.IsPlainScan(l) || plan.IsCorrelated(l) {
		return []*placement{d.gather(p)}
	}
	return []*placement{d.gather(p), p}
}

// scan returns the placement of a leaf's rows on the servers that read them.
func (d *distributor) scan(l *plan.Leaf) *placement {
	out := plan.CopyWithHints(l).(*plan.Leaf)
	p := &placement{node: out, share: 1 / d.servers, open: true, rows: d.rows(l)}
	for i := range l.Joins {
		build := d.buildSide(l, l.Joins[i].Build)
		out.Joins[i].Build, p.cost = build.node, p.cost+build.cost+d.repeatedHashingCost(l, i)
	}
	if !l.Aggregate && len(l.OrderBy) > 0 { // each server returns its own top N
		p.rows = min(p.rows*d.servers, d.est.AfterJoins(l).Rows)
	}
	if top := l.First; top != nil {
		p.rows = min(p.rows, d.partialGroups(p.rows, costmodel.GroupCount(d.est.AfterJoins(l), top.PartitionBy))*float64(top.Rows))
	}
	if l.Aggregate {
		before := p.cost
		d.estimatePartial(p, d.est.AfterJoins(l), l.GroupBy, l.Aggs)
		out.ManyGroups = d.rows(l)*cacheMissCost > exchangeCost && !d.opt.HasHiddenData // it changes the order of the groups
		// Finished routes the leaf, so ask only if the answer can matter.
		large := p.rows*cacheMissCost+p.valuesCost > exchangeCost
		if p.finished = large && !d.opt.Always && d.opt.Finished != nil && d.opt.Finished(out); p.finished {
			p.rows, p.cost = d.rows(l), before
		}
		if len(l.Joins) > 0 { // if the joins move to a stage, that stage pays for the groups too
			p.cost += p.rows * lookupCost(0, p.rows) * (p.share + sharedCPUWeight)
		}
	}
	return p
}
