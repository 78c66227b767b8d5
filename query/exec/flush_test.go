package exec

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestGroupsBeyondTheLimit groups by far more values than memory holds: states come in
// pieces, finished groups can not.
func TestGroupsBeyondTheLimit(t *testing.T) {
	testutil.Slow(t)
	const rows = 80_000
	segs := []segment.Segment{manySegment("s1", 0, rows, false), manySegment("s2", rows/2, rows, false)}
	leaf := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, GroupBy: []plan.Expr{manyA}, Aggs: []plan.AggCall{aggOf(t, "count"), aggOf(t, "sum", manyA)}}
	for divideAt, limit := range map[int]int64{0: 7 << 19, 1000: 6 << 20} {
		// One worker, because with two the outcome depends on scheduling: a worker can only flush its
		// own groups, and fails if the other holds nearly all of the limit (docs/known-limitations.md).
		e := New(Config{Workers: -1})
		e.divideAt = divideAt
		want := merged(t, e, leaf, segs)
		if got := mergedWith(t, e, leaf, segs, Options{MemoryLimit: limit}); !slices.Equal(got, want) {
			t.Errorf("divided from %d groups on: %d groups, want %d, or others", divideAt, len(got), len(want))
		}
		_, stats, err := runLeaf(t, e, leaf, segs, Options{MemoryLimit: limit, Wanted: &plan.Wanted{Limit: -1}})
		if sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("finished groups within %d bytes: %v (peak %d)", limit, err, stats.PeakBytes)
		}
	}
}
