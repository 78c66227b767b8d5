package physical

import (
	"math"
	"slices"
	"testing"
)

// TestManyTablesJoinByKeys checks that the greedy search avoids cross joins of small tables,
// although each is locally cheapest.
func TestManyTablesJoinByKeys(t *testing.T) {
	o := &orderer{rows: []float64{1_000_000}, leaves: []int{1}}
	for i := range maxExhaustiveItems + 2 {
		o.rows, o.leaves = append(o.rows, float64(1+10*i)), append(o.leaves, 1)
		o.edges = append(o.edges, joinEdge{set: 1 | 2<<i, keys: []joinKey{{set: 1, distinct: 1000}, {set: 2 << i, distinct: float64(1 + 10*i)}}})
	}
	var visit func(*joinTree)
	visit = func(tree *joinTree) {
		if tree.probe == nil {
			return
		}
		if _, _, keyed := o.matches(tree.probe.set, tree.build.set); !keyed {
			t.Errorf("%b and %b are joined without a key", tree.probe.set, tree.build.set)
		}
		visit(tree.probe)
		visit(tree.build)
	}
	tree := o.order()
	visit(tree)
	if tree.set != 1<<len(o.rows)-1 {
		t.Errorf("the join covers the set %b of %d tables", tree.set, len(o.rows))
	}
}

// TestStarJoinProbesEachDimension checks that a star join probes each dimension separately. A cross product of
// the dimensions is small, but its multi-column key cannot filter the scan.
func TestStarJoinProbesEachDimension(t *testing.T) {
	o := &orderer{rows: []float64{600_000, 120, 8, 2191}, leaves: []int{1, 1, 1, 1}}
	for i, distinct := range []float64{3000, 200, 2406} {
		o.edges = append(o.edges, joinEdge{set: 1 | 2<<i, keys: []joinKey{{set: 1, distinct: distinct}, {set: 2 << i, distinct: o.rows[i+1]}}})
	}
	for tree := o.order(); tree.probe != nil; tree = tree.probe {
		if tree.probe.set&1 == 0 || tree.build.probe != nil {
			t.Errorf("%b are probed with %b", tree.build.set, tree.probe.set)
		}
	}
}

// The greedy search starts with the cheap join of items 1 and 2, which multiplies the rows.
func TestRefineImprovesGreedyOrder(t *testing.T) {
	o := &orderer{rows: []float64{1_000_000, 365, 3650, 200_000}, leaves: []int{1, 1, 1, 1}, memo: map[itemSet]float64{}}
	join := func(a, b int, left, right float64) {
		o.edges = append(o.edges, joinEdge{set: 1<<a | 1<<b, keys: []joinKey{{set: 1 << a, distinct: left}, {set: 1 << b, distinct: right}}})
	}
	join(0, 1, 1800, 365)
	join(1, 2, 52, 52)
	join(0, 3, 1_000_000, 200_000)
	for i := len(o.rows); i <= maxExhaustiveItems; i++ {
		o.rows, o.leaves = append(o.rows, 1e9), append(o.leaves, 1)
		join(2, i, 3650, 1e9)
	}
	if greedy, refined := o.greedy(), o.order(); refined.set != greedy.set || refined.cost >= greedy.cost {
		t.Errorf("greedy: %+v, refined: %+v", greedy, refined)
	}
}

func TestOverflowingEstimatesLoseNoTable(t *testing.T) {
	const n = maxExhaustiveItems + 2
	for _, estimate := range []float64{1e200, math.Inf(1), math.NaN()} {
		rows := slices.Repeat([]float64{estimate}, n)
		o := &orderer{rows: rows, reads: rows, leaves: make([]int, n)}
		for _, order := range []func() *joinTree{o.order, o.lookupOrder} {
			if set := order().set; set != 1<<n-1 {
				t.Fatalf("with %g rows each, the join covers the set %b of %d tables", estimate, set, n)
			}
		}
	}
}
