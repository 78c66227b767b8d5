package physical

import (
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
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
	costBuild   = 10.0 // per build-side row: producing it, sending it and inserting it into the hash table
	costRow     = 0.5  // per row that the join outputs
	costBroker  = 20.0 // extra cost per row if the join runs on the broker instead of the servers
	costPair    = 0.5  // per pair of rows that a nested-loop join compares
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
	// leaves is the number of table scans into which the join is pushed down: one, or one per
	// branch if the probe side is a UNION ALL. It is 0 if the join runs on the broker.
	leaves int
}

// joinEdge is an edge of the join graph. For an equality predicate, keys has one entry per operand.
// For an equivalence class, it has one entry per FROM item in the class.
type joinEdge struct {
	set itemSet
	// selectivity is the fraction of row pairs that satisfy the predicate. It is 0 for an
	// equi-join, whose selectivity is derived from the distinct counts in keys.
	selectivity float64
	keys        []joinKey
}

type joinKey struct {
	set        itemSet
	distinct   float64
	domain     costmodel.KeyDomain
	lookupRows float64 // estimated rows that a lookup of one key value returns; 0 if it needs a full scan
}

// orderer searches for the cheapest order of an inner join. Estimates can overflow to infinity or NaN, so every
// search for a minimum accepts its first candidate without a comparison.
type orderer struct {
	rows       []float64 // output rows of each item
	reads      []float64 // rows scanned for each item
	leaves     []int     // per item, the number of table scans that can run a join; see probeLeaves
	unfiltered itemSet   // the table scans that return most rows of their tables
	edges      []joinEdge
	memo       map[itemSet]float64
}

// order returns the cheapest join tree that the search finds.
func (o *orderer) order() *joinTree {
	o.memo = map[itemSet]float64{}
	if len(o.rows) <= maxExhaustiveItems {
		return o.enumerate(1<<len(o.rows) - 1)
	}
	return o.refine(o.greedy())
}

// refine improves a join tree from the greedy search, which picks a cheap join first even if that
// multiplies the input of all later joins. It reorders each subtree of up to maxExhaustiveItems
// inputs by dynamic programming (Neumann and Radke, "Adaptive Optimization of Very Large Join
// Queries", 2018).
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
//
// See Vance and Maier, "Rapid Bushy Join-order Optimization with Cartesian Products", SIGMOD 1996.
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
		// Try each non-empty proper subset of set as the probe side. The first FROM item is tried
		// first, so it stays on the probe side if costs are equal.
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
				if probe == build || keyed && !withKey || keyed == withKey && cost < least {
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

// cost returns the cost of a join, including its inputs, and the number of table scans into which
// the join is pushed down (0 if it runs on the broker).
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
	cost += p*probeCost(b)*keyCost + b*probeCost(b)*(keyCost-1) // building hashes several keys as slowly as probing
	if build.probe != nil {
		cost += costStage
	}
	if !fitsInLeaves(probe.leaves, p, b) || o.dwarfs(build, probe) {
		return cost + (p+b+out)*costBroker, 0
	}
	return cost + float64(probe.leaves-1)*b*costBuild, probe.leaves
}

// dwarfs reports whether build is a derived table, such as the result of unnest or of a window, that is much larger than
// probe. Hashing all of it costs more than a join outside the scan, which can run where its rows are.
// A filtered probe side does not count, because semi-join reduction can shrink the build side to its keys.
func (o *orderer) dwarfs(build, probe *joinTree) bool {
	const minRows, minRatio = mediumTable / 4, 4
	return build.leaves == 0 && probe.set&^o.unfiltered == 0 && o.size(build.set) > max(minRows, minRatio*o.size(probe.set))
}

// keyCount returns the number of key columns of a join.
func (o *orderer) keyCount(probe, build itemSet) int {
	keys := 0
	for i := range o.edges {
		plan.Poll()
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
	last, least := -1, math.Inf(1)
	for s := set; s != 0; s &= s - 1 {
		if i := bits.TrailingZeros64(uint64(s)); last < 0 || o.rows[i] < least {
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

// domain estimates, for a join of a foreign key with a unique key, how many values of the unique
// key lie within the foreign key's range. It returns 0 for other joins, or if the count is unknown.
func (e *joinEdge) domain() float64 {
	if len(e.keys) != 2 {
		return 0
	}
	a, b := e.keys[0].domain, e.keys[1].domain
	return max(a.KeysWithin(b), b.KeysWithin(a))
}

// sides returns the estimated number of distinct join key values in the item sets a and b. ok is
// false unless the edge has a key in both sets.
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
