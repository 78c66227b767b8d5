package physical

import (
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// itemSet is a bit set of join inputs.
type itemSet uint64

const (
	// maxExhaustiveItems is the maximum number of join inputs that are ordered by dynamic programming.
	// Larger joins are ordered greedily, and their subtrees up to this size are then reoptimized.
	maxExhaustiveItems = 8
	// maxReorderedItems is the maximum number of inputs for which a join is reordered at all.
	maxReorderedItems = 48
)

// Join costs. The unit is one probe of a small hash table.
const (
	costBuild   = 10.0 // producing, sending and inserting a build row
	costRow     = 0.5  // an output row
	costBroker  = 20.0 // a row that is joined at the broker rather than in a leaf
	costPair    = 0.5  // a pair of rows in a nested loop
	smallTable  = 50_000
	mediumTable = 1_000_000
	// costStage accounts for the added latency when a leaf must wait for a build side that itself
	// contains joins.
	costStage = 25_000.0
	// costMoreKeys multiplies the probe cost of a join on several key columns. A single-column key
	// is cheaper because it is probed once per dictionary value and can filter the scan.
	costMoreKeys = 6.0
)

// maxBuildRows is the largest estimated build side that is broadcast to leaves.
const maxBuildRows = 1 << 25

// joinTree is a tree of hash joins. probe and build are nil for a single input.
type joinTree struct {
	set          itemSet
	probe, build *joinTree
	cost         float64
	leaves       int // number of leaves that run the join; 0 if the broker does
}

// joinEdge is an edge of the join graph. For an equality predicate, keys has one entry per operand.
// For an equivalence class, it has one entry per FROM item in the class.
type joinEdge struct {
	set         itemSet
	selectivity float64 // 0 for an equi-join, which is estimated from keys
	keys        []joinKey
}

type joinKey struct {
	set        itemSet
	distinct   float64
	domain     costmodel.KeyDomain
	lookupRows float64 // rows per lookup key; 0 if lookups are unsupported
}

// orderer searches for the cheapest order of an inner join.
type orderer struct {
	rows   []float64 // output rows of each item
	reads  []float64 // rows scanned for each item
	leaves []int     // for each item, the number of leaves into which joins can be pushed
	edges  []joinEdge
	memo   map[itemSet]float64
}

// order returns the cheapest join tree that the search finds.
func (o *orderer) order() *joinTree {
	o.memo = map[itemSet]float64{}
	if len(o.rows) <= maxExhaustiveItems {
		return o.enumerate(1<<len(o.rows) - 1)
	}
	return o.refine(o.greedy())
}

// refine replaces the largest subtrees that dynamic programming can handle with their best order
// (Neumann and Radke, "Adaptive Optimization of Very Large Join Queries", 2018). The greedy search
// runs a cheap join first even if it multiplies the rows that all later joins process.
func (o *orderer) refine(t *joinTree) *joinTree {
	if bits.OnesCount64(uint64(t.set)) <= maxExhaustiveItems {
		return o.enumerate(t.set)
	}
	var refined *joinTree
	o.try(&refined, o.refine(t.probe), o.refine(t.build))
	if refined.cost < t.cost {
		return refined
	}
	return t
}

func (o *orderer) single(i int) *joinTree { return &joinTree{set: 1 << i, leaves: o.leaves[i]} }

// enumerate finds the cheapest bushy tree of the items by dynamic programming over their subsets.
func (o *orderer) enumerate(items itemSet) *joinTree {
	full := itemSet(1)<<bits.OnesCount64(uint64(items)) - 1
	best := make([]*joinTree, full+1)
	for i := 0; items != 0; i, items = i+1, items&(items-1) {
		best[1<<i] = o.single(bits.TrailingZeros64(uint64(items)))
	}
	for set := itemSet(1); set <= full; set++ {
		if best[set] != nil {
			continue
		}
		// On a tie, the first item stays on the probe side.
		for probe := set & -set; probe != set; probe = (probe - set) & set {
			if p, b := best[probe], best[set^probe]; best[set] == nil || p.cost+b.cost < best[set].cost {
				o.try(&best[set], p, b)
			}
		}
	}
	return best[full]
}

// try replaces *best if joining probe and build is cheaper.
func (o *orderer) try(best **joinTree, probe, build *joinTree) {
	cost, leaves := o.cost(probe, build)
	if *best == nil || cost < (*best).cost {
		*best = &joinTree{set: probe.set | build.set, probe: probe, build: build, cost: cost, leaves: leaves}
	}
}

// greedy repeatedly joins the cheapest pair of trees. Cross joins come last: they are cheap for
// small tables, but multiply the cost of all later joins.
func (o *orderer) greedy() *joinTree {
	var left []*joinTree
	for i := range o.rows {
		left = append(left, o.single(i))
	}
	for len(left) > 1 {
		probe, build, least, withKey := 0, 0, math.Inf(1), false
		for i := range left {
			for k := range left {
				if i == k {
					continue
				}
				keyed := o.keyCount(left[i].set, left[k].set) > 0
				// Compare only the cost of the new join. The two subtrees have to be computed
				// whichever pair is chosen.
				cost, _ := o.cost(left[i], left[k])
				cost -= left[i].cost + left[k].cost
				if keyed && !withKey || keyed == withKey && cost < least {
					probe, build, least, withKey = i, k, cost, keyed
				}
			}
		}
		var next *joinTree
		o.try(&next, left[probe], left[build])
		left[probe] = next
		left = slices.Delete(left, build, build+1)
	}
	return left[0]
}

// cost returns the cost of a join, including its inputs, and the number of leaves that run it.
func (o *orderer) cost(probe, build *joinTree) (cost float64, leaves int) {
	p, b, out := o.size(probe.set), o.size(build.set), o.size(probe.set|build.set)
	cost = probe.cost + build.cost + b*costBuild + out*costRow
	keys := o.keyCount(probe.set, build.set)
	if keys == 0 {
		return cost + (p+b)*costBroker + p*b*costPair, 0
	}
	keyCost := 1.0
	if keys > 1 {
		keyCost = costMoreKeys
	}
	cost += p * probeCost(b) * keyCost
	if build.probe != nil {
		cost += costStage
	}
	if !fitsInLeaves(probe.leaves, p, b) {
		return cost + (p+b+out)*costBroker, 0
	}
	return cost + float64(probe.leaves-1)*b*costBuild, probe.leaves
}

// keyCount returns the number of key columns of a join.
func (o *orderer) keyCount(probe, build itemSet) int {
	keys := 0
	for i := range o.edges {
		if e := &o.edges[i]; e.set&probe != 0 && e.set&build != 0 {
			if _, _, ok := e.sides(probe, build); ok {
				keys++
			}
		}
	}
	return keys
}

// probeCost returns the cost of one probe of a hash table with the given number of rows. The cost
// rises as the table outgrows the CPU caches.
func probeCost(rows float64) float64 {
	switch {
	case rows <= smallTable:
		return 1
	case rows <= mediumTable:
		return 2
	}
	return 4
}

// size estimates the rows of a join. It always adds the smallest item last, so that the estimate is
// independent of the join order.
func (o *orderer) size(set itemSet) float64 {
	if set&(set-1) == 0 {
		return o.rows[bits.TrailingZeros64(uint64(set))]
	}
	if n, ok := o.memo[set]; ok {
		return n
	}
	last, least := 0, math.Inf(1)
	for s := set; s != 0; s &= s - 1 {
		if i := bits.TrailingZeros64(uint64(s)); o.rows[i] < least {
			last, least = i, o.rows[i]
		}
	}
	rest := set &^ (1 << last)
	keys, share, keyed := o.matches(rest, 1<<last)
	n := o.size(rest) * least * share
	if keyed {
		n *= keys
	}
	n = max(n, 1)
	o.memo[set] = n
	return n
}

// matches estimates the join of the item sets a and b. keys is the selectivity of the equi-join
// keys, share is the selectivity of the other predicates, and keyed reports whether there is an
// equi-join key.
func (o *orderer) matches(a, b itemSet) (keys, share float64, keyed bool) {
	left, right, share, domain := 1.0, 1.0, 1.0, 0.0
	for i := range o.edges {
		e := &o.edges[i]
		if e.set&a == 0 || e.set&b == 0 {
			continue
		}
		if l, r, ok := e.sides(a, b); ok {
			left, right, keyed = left*l, right*r, true
			domain = max(domain, e.domain())
		} else if e.set&^(a|b) == 0 && e.selectivity > 0 {
			share *= e.selectivity
		}
	}
	return costmodel.JoinSelectivity(max(min(left, o.size(a)), domain), min(right, o.size(b))), share, keyed
}

// domain returns the number of values from which the keys of a foreign key join are drawn, or 0.
func (e *joinEdge) domain() float64 {
	if len(e.keys) != 2 {
		return 0
	}
	a, b := e.keys[0].domain, e.keys[1].domain
	return max(a.KeysWithin(b), b.KeysWithin(a))
}

// sides returns the distinct key count on each side of an equi-join edge.
func (e *joinEdge) sides(a, b itemSet) (left, right float64, ok bool) {
	for _, k := range e.keys {
		switch {
		case k.set&^a == 0:
			left = least(left, k.distinct)
		case k.set&^b == 0:
			right = least(right, k.distinct)
		}
	}
	return left, right, left > 0 && right > 0
}

func least(have, next float64) float64 {
	if have == 0 {
		return next
	}
	return min(have, next)
}
