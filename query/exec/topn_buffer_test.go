package exec

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestTopBuffer compares a large top-N with a sort. The first sort key has ties, NULLs, and the
// smallest and largest int64, which have the same 64-bit abbreviated key as NULL. The second key is
// unique.
func TestTopBuffer(t *testing.T) {
	testutil.SlowUnlessRace(t)
	const n = 3 * bufferedTopN
	cols := leafCols()
	for seed := uint64(0); seed < 16; seed += testutil.Scale[uint64](3, 1) {
		r := rand.New(rand.NewPCG(seed, 8))
		var segs []segment.Segment
		var want [][]column.Value
		for s := range 3 {
			times, ids := column.New(schema.Timestamp, n), column.New(schema.Int32, n)
			for i, id := range r.Perm(n) {
				at := []int64{r.Int64(), r.Int64N(5), int64((s-1)*n*3/4+i) / 100, math.MaxInt64 + r.Int64N(2)}[seed/4]
				if times.Append(column.IntValue(schema.Timestamp, at)); s == 1 && r.IntN(6) == 0 {
					times.SetNull(i)
				}
				ids.Append(column.IntValue(schema.Int32, int64(3*id+s)))
				want = append(want, []column.Value{times.Value(i), ids.Value(i)})
			}
			segs = append(segs, testseg.New(fmt.Sprint("s", s), n,
				testseg.Col{ID: cols[colInt].ID, Name: "id", Vec: ids}, testseg.Col{ID: cols[colTime].ID, Name: "at", Vec: times, Zones: true}))
		}
		leaf := &plan.Leaf{Cols: cols, Limit: bufferedTopN + r.Int64N(n), Output: []plan.Expr{ref(colTime), ref(colInt)},
			OrderBy: []plan.SortKey{{Expr: ref(colTime), Desc: seed&1 != 0, NullsFirst: seed&2 != 0}, {Expr: ref(colInt), Desc: r.IntN(2) == 0}}}
		compare := func(a, b []column.Value) int { return naiveOrder(leaf.OrderBy, a, b) }
		slices.SortFunc(want, compare)
		for _, e := range joinEngines() {
			batches, _, err := runLeaf(t, e, leaf, segs, Options{})
			got := slices.SortedFunc(slices.Values(batchRowsOf(batches)), compare)
			if err != nil || slices.CompareFunc(got, want[:leaf.Limit], compare) != 0 {
				t.Fatalf("seed %d: the %d rows are not the top %d; error %v", seed, len(got), leaf.Limit, err)
			}
		}
	}
}
