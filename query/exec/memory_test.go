package exec

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// distinctValuesSegment returns a segment of n rows with distinct numbers and strings, numbered from first.
func distinctValuesSegment(name string, first, n int, dict bool) *testseg.Segment {
	a, b := column.New(schema.Int64, n), column.New(schema.Text, n)
	for i := range n {
		x := (first + i) * 1_000_003 % (1 << 40)
		a.Append(column.IntValue(schema.Int64, int64(x)))
		b.AppendString(fmt.Sprintf("text number %012d", x))
	}
	return testseg.New(name, n, testseg.Col{ID: 1, Name: "a", Vec: a}, testseg.Col{ID: 2, Name: "b", Vec: b, Dict: dict, Sorted: dict})
}

var (
	manyCols = []plan.LeafCol{{ID: 1, Name: "a", Type: schema.Int64}, {ID: 2, Name: "b", Type: schema.Text}}
	manyA    = &plan.ColRef{Index: 0, Name: "a", Typ: schema.Int64}
	manyB    = &plan.ColRef{Index: 1, Name: "b", Typ: schema.Text}
)

func distinctOf(c plan.AggCall) plan.AggCall {
	spec := *c.Spec
	spec.Distinct = true
	c.Spec = &spec
	return c
}

// memoryIntensiveLeaf is a memory-intensive leaf.
type memoryIntensiveLeaf struct {
	name     string
	leaf     plan.Leaf
	pushdown *plan.GroupPushdown
}

func memoryIntensiveLeaves(t testing.TB) []memoryIntensiveLeaf {
	all := &plan.GroupPushdown{Limit: -1}
	count := aggOf(t, "count")
	separator := konst(column.TextValue(","))
	agg := func(name string, pushdown *plan.GroupPushdown, groupBy []plan.Expr, aggs ...plan.AggCall) memoryIntensiveLeaf {
		return memoryIntensiveLeaf{name, plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, GroupBy: groupBy, Aggs: aggs}, pushdown}
	}
	by := func(e ...plan.Expr) []plan.Expr { return e }
	return []memoryIntensiveLeaf{
		agg("distinct text", all, nil, distinctOf(aggOf(t, "count", manyB))),
		agg("distinct numbers", all, nil, distinctOf(aggOf(t, "count", manyA))),
		agg("distinct states", nil, nil, distinctOf(aggOf(t, "count", manyB))),
		agg("distinct per group", all, by(manyB), distinctOf(aggOf(t, "count", manyA))),
		agg("text groups", all, by(manyB), count),
		agg("text groups, states", nil, by(manyB), count, aggOf(t, "max", manyB)),
		agg("number groups", all, by(manyA), count, aggOf(t, "sum", manyA)),
		agg("wide groups", all, by(manyA, manyB), count),
		agg("array_agg", all, nil, aggOf(t, "array_agg", manyB)),
		agg("string_agg", all, nil, aggOf(t, "string_agg", manyB, separator)),
		agg("mode", all, nil, aggOf(t, "mode", manyB)),
		agg("hll per group", all, by(manyA), aggOf(t, "distinctcounthll", manyB)),
		{"top-n", plan.Leaf{Cols: manyCols, Output: by(manyB), OrderBy: []plan.SortKey{{Expr: manyB}}, Limit: 1 << 20}, nil},
	}
}

func heapNow() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func allocated() int64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.TotalAlloc)
}

// TestMemoryIsCounted compares the memory that a leaf accounts for with the live heap. It then
// reruns the leaf with a quarter of its peak as the limit. The leaf must either emit partial groups
// early or fail, without allocating much more than the limit.
func TestMemoryIsCounted(t *testing.T) {
	testutil.Slow(t)
	const rows = 40_000
	for _, dict := range []bool{false, true} {
		segs := []segment.Segment{distinctValuesSegment("s1", 0, rows, dict), distinctValuesSegment("s2", rows/2, rows, dict)}
		for _, h := range memoryIntensiveLeaves(t) {
			name := fmt.Sprintf("%s, dictionary %v", h.name, dict)
			e := func() *Engine { return New(Config{Workers: 1, CacheBytes: -1}) }
			before, live := heapNow(), int64(0)
			stats, err := e().RunLeaf(testContext(), &h.leaf, segs, Options{Pushdown: h.pushdown}, func(*column.Batch) error {
				if live == 0 {
					live = heapNow() - before
				}
				return nil
			})
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			const constant = 6 << 20 // buffers of two workers and of the test
			if live > stats.PeakBytes*3/2+constant {
				t.Errorf("%s: %d kB are live, %d kB were counted", name, live>>10, stats.PeakBytes>>10)
			}
			if stats.PeakBytes < 256<<10 {
				continue
			}
			limit := stats.PeakBytes / 4
			start := allocated()
			_, err = e().RunLeaf(testContext(), &h.leaf, segs, Options{Pushdown: h.pushdown, MemoryLimit: limit}, func(*column.Batch) error { return nil })
			if h.pushdown == nil && len(h.leaf.GroupBy) > 0 {
				// A partial GROUP BY flushes instead of failing, unless it uses a dense array.
				if err != nil && !dict {
					t.Errorf("%s with a limit of %d kB: %v", name, limit>>10, err)
				}
				continue
			}
			if sqlerr.Code(err) != sqlerr.OutOfMemory || !strings.Contains(err.Error(), "its limit of ") {
				t.Errorf("%s with a limit of %d kB: %v", name, limit>>10, err)
			}
			if got := allocated() - start; got > 4*limit+constant && !testutil.RaceEnabled {
				t.Errorf("%s with a limit of %d kB allocated %d kB", name, limit>>10, got>>10)
			}
		}
	}
}

func TestManyAggregatesStopWithinAChunk(t *testing.T) {
	const limit, rows = 8 << 20, 4000
	a, b := column.New(schema.Int64, rows), column.New(schema.Text, rows)
	for i := range rows {
		a.Append(column.IntValue(schema.Int64, int64(i)))
		if i < rows-100 { // short values let the chunks grow
			b.AppendNull()
		} else {
			b.AppendString(strings.Repeat("x", 10_000))
		}
	}
	seg := testseg.New("s", rows, testseg.Col{ID: 1, Name: "a", Vec: a}, testseg.Col{ID: 2, Name: "b", Vec: b})
	leaf := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1}
	for i := range 200 { // each keeps a megabyte
		leaf.Aggs = append(leaf.Aggs, aggOf(t, "string_agg", manyB, konst(column.TextValue(fmt.Sprint(i)))))
	}
	start := allocated()
	_, _, err := runLeaf(t, New(Config{Workers: 1}), leaf, []segment.Segment{seg}, Options{MemoryLimit: limit})
	if got := allocated() - start; sqlerr.Code(err) != sqlerr.OutOfMemory || got > 200<<20 {
		t.Errorf("allocated %d MB with a limit of %d MB (error: %v)", got>>20, limit>>20, err)
	}
}

// TestQueryOverLimitFailsAlone checks that leaves exceeding their limit do not affect concurrent
// small ones.
func TestQueryOverLimitFailsAlone(t *testing.T) {
	segs := []segment.Segment{distinctValuesSegment("s1", 0, 40_000, true), distinctValuesSegment("s2", 20_000, 40_000, false)}
	e := New(Config{Workers: 2, CacheBytes: 2 << 20})
	small := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, Aggs: []plan.AggCall{aggOf(t, "count"), aggOf(t, "sum", manyA)},
		Filter: call(compareFunc("<", schema.Int64), manyA, konst(column.IntValue(schema.Int64, 1<<38)))}
	run := func(leaf *plan.Leaf, opt Options) error {
		_, err := e.RunLeaf(&fn.Context{Context: t.Context()}, leaf, segs, opt, func(*column.Batch) error { return nil })
		return err
	}
	errs := make(chan error, 64)
	var wg sync.WaitGroup
	for _, h := range memoryIntensiveLeaves(t) {
		wg.Go(func() {
			for range 3 {
				if err := run(&h.leaf, Options{Pushdown: h.pushdown, MemoryLimit: 64 << 10}); sqlerr.Code(err) != sqlerr.OutOfMemory && err != nil {
					errs <- fmt.Errorf("%s: %w", h.name, err)
				}
			}
		})
	}
	for range 2 {
		wg.Go(func() {
			for range 20 {
				if err := run(small, Options{MemoryLimit: 1 << 20}); err != nil {
					errs <- err
				}
			}
		})
	}
	wg.Wait()
	close(errs)
	var all []error
	for err := range errs {
		all = append(all, err)
	}
	if err := errors.Join(all...); err != nil {
		t.Error(err)
	}
}

func TestStreamingAggregationReservesOneSpan(t *testing.T) {
	leaf := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, GroupBy: []plan.Expr{manyA}, Aggs: []plan.AggCall{aggOf(t, "sum", manyA)}}
	_, stats, err := runLeaf(t, New(Config{Workers: -1}), leaf, []segment.Segment{distinctValuesSegment("s", 0, 80_000, false)}, Options{})
	if err != nil || stats.PeakBytes > 8<<20 {
		t.Errorf("reserved %d kB: %v", stats.PeakBytes>>10, err)
	}
}
