package exec

import (
	"math"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestGroupsBeyondTheLimit checks that partial aggregation flushes at the memory limit, while final
// aggregation fails.
func TestGroupsBeyondTheLimit(t *testing.T) {
	testutil.Slow(t)
	const rows = 80_000
	segs := []segment.Segment{distinctValuesSegment("s1", 0, rows, false), distinctValuesSegment("s2", rows/2, rows, false)}
	leaf := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, GroupBy: []plan.Expr{manyA}, Aggs: []plan.AggCall{aggOf(t, "count"), aggOf(t, "sum", manyA)}}
	for divideAt, limit := range map[int]int64{0: 7 << 19, 1000: 6 << 20} {
		e := New(Config{Workers: 1})
		e.partitionThreshold = divideAt
		want := merged(t, e, leaf, segs)
		if got := mergedWith(t, e, leaf, segs, Options{MemoryLimit: limit}); !slices.Equal(got, want) {
			t.Errorf("divided from %d groups on: %d groups, want %d, or others", divideAt, len(got), len(want))
		}
		// Even if one of two workers does all the work, it must use at most half of the memory
		// limit.
		alone := New(Config{Workers: 1})
		alone.partitionThreshold, alone.helpers.Inline = divideAt, math.MaxFloat64
		if _, stats, err := runLeaf(t, alone, leaf, segs, Options{MemoryLimit: limit}); err != nil || stats.PeakBytes > limit/2 {
			t.Errorf("one of two workers took %d of %d bytes; error: %v", stats.PeakBytes, limit, err)
		}
		_, stats, err := runLeaf(t, e, leaf, segs, Options{MemoryLimit: limit, Pushdown: &plan.GroupPushdown{Limit: -1}})
		if sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("finished groups within %d bytes: %v (peak %d)", limit, err, stats.PeakBytes)
		}
	}
}

// With radix partitioning, one of two workers must use at most half of the memory limit, even while
// it aggregates its buffered rows.
func TestPartitionedGroupsStayWithinTheQuota(t *testing.T) {
	testutil.Slow(t)
	const rows, limit = 100_000, 17 << 20
	segs := []segment.Segment{distinctValuesSegment("s1", 0, rows, false), distinctValuesSegment("s2", rows/2, rows, false)}
	leaf := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, GroupBy: []plan.Expr{manyB}, Aggs: []plan.AggCall{aggOf(t, "count"), aggOf(t, "sum", manyA)}}
	e := New(Config{Workers: 1, CacheBytes: -1})
	e.partitionThreshold, e.helpers.Inline = 1000, math.MaxFloat64
	if _, stats, err := runLeaf(t, e, leaf, segs, Options{MemoryLimit: limit}); err != nil || stats.PeakBytes > limit/2 {
		t.Errorf("one of two workers took %d of %d bytes; error: %v", stats.PeakBytes, limit, err)
	}
	if got, want := mergedWith(t, e, leaf, segs, Options{MemoryLimit: limit}), merged(t, e, leaf, segs); !slices.Equal(got, want) {
		t.Errorf("the %d groups differ from the %d groups without a limit", len(got), len(want))
	}
}

func TestDenseGroupsBeyondTheLimit(t *testing.T) {
	testutil.Slow(t)
	segs := []segment.Segment{distinctValuesSegment("s", 0, 100_000, true)}
	leaf := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, GroupBy: []plan.Expr{manyB}}
	for _, name := range []string{"sum", "min", "max", "avg"} {
		leaf.Aggs = append(leaf.Aggs, aggOf(t, name, manyA))
	}
	e := New(Config{Workers: 1})
	if got, want := mergedWith(t, e, leaf, segs, Options{MemoryLimit: 5 << 20}), merged(t, e, leaf, segs); !slices.Equal(got, want) {
		t.Errorf("the %d groups differ from the %d groups without a limit", len(got), len(want))
	}
}
