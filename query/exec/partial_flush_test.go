package exec

import (
	"math"
	"slices"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/fn"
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

// The groups fit in the limit, but the values that they collect do not.
func TestDenseGroupsWithGrowingStates(t *testing.T) {
	testutil.Slow(t)
	const rows = 300_000
	distinct := aggOf(t, "count", manyA)
	var err error
	if distinct.Spec, _, err = agg.Resolve("count", []schema.Type{schema.Int64}, true, fn.Postgres); err != nil {
		t.Fatal(err)
	}
	for _, groups := range []int{50, 5000} {
		a, b := column.New(schema.Int64, rows), column.New(schema.Text, rows)
		for i := range rows {
			a.Append(column.IntValue(schema.Int64, int64(i%250_000)*1_000_003))
			b.AppendString(strconv.Itoa(i % groups))
		}
		segs := []segment.Segment{testseg.New("s", rows, testseg.Col{ID: 1, Name: "a", Vec: a}, testseg.Col{ID: 2, Name: "b", Vec: b, Dict: true})}
		// count(*) comes from sum's row counts, or else from the table's.
		for _, other := range []string{"sum", "bit_xor"} {
			leaf := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, GroupBy: []plan.Expr{manyB},
				Aggs: []plan.AggCall{aggOf(t, "count"), aggOf(t, other, manyA), distinct}}
			e := New(Config{Workers: 1, CacheBytes: -1})
			if got, want := mergedWith(t, e, leaf, segs, Options{MemoryLimit: 5 << 20}), merged(t, e, leaf, segs); !slices.Equal(got, want) {
				t.Errorf("%d groups with %s differ from those without a limit", groups, other)
			}
		}
	}
}
