package exec

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TestBandJoin compares joins that use a band index with a nested loop. The key has few values, so
// that workers switch to the index in the middle of a chunk.
func TestBandJoin(t *testing.T) {
	for seed := range testutil.Scale[uint64](24, 96) {
		g := newGen(seed + 7000)
		table, build := g.table(1000), g.table(80)
		segs := g.segments(table, 2)
		j := plan.LeafJoin{Kind: []plan.JoinKind{plan.JoinInner, plan.JoinLeft, plan.JoinSemi, plan.JoinAnti}[seed%4],
			Keys: []plan.Expr{ref(colBool)}, BuildKeys: []int{colBool}}
		for range 1 + g.r.IntN(3) {
			c, side := []int{colInt, colDate, colTime}[g.r.IntN(3)], g.r.IntN(2)
			op := []string{"<", "<=", ">", ">="}[g.r.IntN(4)]
			j.Residual = plan.AddConjunct(j.Residual, call(compareFunc(op, tableTypes[c]), sideRef(side, c), sideRef(1-side, c)))
		}
		x := &joinFixture{leaf: &plan.Leaf{Cols: leafCols(), Limit: -1, Output: []plan.Expr{ref(colInt), ref(colTime)}}, rows: table}
		if j.HasColumns() {
			x.leaf.Output = append(x.leaf.Output, sideRef(1, colTime))
		}
		x.join(t, j, build)
		want := slices.Sorted(slices.Values(texts(naiveOutput(t, x.leaf.Output, x.rows))))
		batches, _, err := runLeaf(t, New(Config{}), x.leaf, segs, Options{})
		if got := slices.Sorted(slices.Values(texts(batchRowsOf(batches)))); err != nil || !slices.Equal(got, want) {
			t.Fatalf("seed %d: got %d rows, want %d; error %v", seed, len(got), len(want), err)
		}
	}
}
