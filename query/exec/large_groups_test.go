package exec

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// idSegments returns a segment of manyCols with the given rows. Every hundredth ID is NULL.
func idSegments(rows int, dict bool, row func(i int) (id int64, label int)) []segment.Segment {
	a, b := column.New(schema.Int64, rows), column.New(schema.Text, rows)
	for i := range rows {
		id, label := row(i)
		a.Append(column.Value{Type: schema.Int64, I: id, Null: i%100 == 99})
		b.AppendString(strconv.Itoa(label))
	}
	return []segment.Segment{testseg.New("s", rows, testseg.Col{ID: 1, Name: "a", Vec: a, Dict: dict}, testseg.Col{ID: 2, Name: "b", Vec: b, Dict: true})}
}

// partialGroups returns the number of rows that one worker emits for a partial aggregation.
func partialGroups(t *testing.T, leaf *plan.Leaf, segs []segment.Segment, memoryLimit int64) (n int) {
	t.Helper()
	e := New(Config{Workers: 1, CacheBytes: -1})
	e.helpers.Inline = math.MaxFloat64
	batches, _, err := runLeaf(t, e, leaf, segs, Options{MemoryLimit: memoryLimit})
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range batches {
		n += b.N
	}
	return n
}

// A hash table of these IDs would exceed the limit, and emit each group several times.
func TestSerialIDsNeedNoHashTable(t *testing.T) {
	const rows, ids = 150_000, 50_000
	leaf := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, GroupBy: []plan.Expr{manyA}, Aggs: []plan.AggCall{aggOf(t, "count"), aggOf(t, "max", manyA)}}
	for _, least := range []int64{math.MinInt64, math.MaxInt64 - ids + 1} {
		segments := func(dict bool) []segment.Segment {
			r := rand.New(rand.NewPCG(1, 2))
			return idSegments(rows, dict, func(int) (int64, int) { return least + r.Int64N(ids), 0 })
		}
		want := merged(t, New(Config{Workers: 1}), leaf, segments(true))
		if got := merged(t, New(Config{Workers: 1}), leaf, segments(false)); !slices.Equal(got, want) {
			t.Errorf("IDs from %d: the %d groups differ from the %d groups by dictionary codes", least, len(got), len(want))
		}
		if n := partialGroups(t, leaf, segments(false), 4<<20); n != len(want) {
			t.Errorf("IDs from %d: got %d partial groups, want %d", least, n, len(want))
		}
	}
}

// The buffers of a radix partitioning hold half of these rows, in which each key occurs three times.
func TestPartitionBuffersFillBeforeAFlush(t *testing.T) {
	testutil.Slow(t)
	const rows = 2_000_000
	r := rand.New(rand.NewPCG(1, 2))
	segs := idSegments(rows, false, func(int) (int64, int) { return r.Int64N(rows/6) * 1_000_003, 0 })
	leaf := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, GroupBy: []plan.Expr{manyA}}
	if n := partialGroups(t, leaf, segs, 60<<20); n > rows/2 {
		t.Errorf("got %d partial groups for %d rows", n, rows)
	}
}

// The cases cover one bitmap of all groups, and a list or a bitmap for each, with and without a dictionary.
func TestStatesOfDistinctIntegers(t *testing.T) {
	testutil.Slow(t)
	spec, _, err := agg.Resolve("count", []schema.Type{schema.Int64}, true, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	const rows = 200_000
	for variant := range 8 {
		r, dict, groups := rand.New(rand.NewPCG(1, uint64(variant))), variant&1 != 0, []int{5, 2000}[variant>>1&1]
		least, span := []int64{math.MinInt64, math.MaxInt64 - 300_000}[variant>>2], int64(300_001)
		leaf := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, GroupBy: []plan.Expr{manyB}, Aggs: []plan.AggCall{{Spec: spec, Args: []plan.Expr{manyA}}}}
		acc, seen := spec.New(), map[[2]int64]bool{}
		acc.Grow(groups)
		for range 2 { // servers, whose sets overlap only if their states have the right values
			segs := idSegments(rows, dict, func(i int) (int64, int) {
				id, group := least+r.Int64N(span), r.IntN(1+r.IntN(groups))*r.IntN(2)
				seen[[2]int64{int64(group), id}] = seen[[2]int64{int64(group), id}] || i%100 != 99
				return id, group
			})
			batches, _, err := runLeaf(t, New(Config{Workers: 1}), leaf, segs, Options{})
			for _, b := range batches {
				for i := 0; i < b.N && err == nil; i++ {
					group, _ := strconv.Atoi(string(b.Cols[0].Bytes(i)))
					err = acc.Merge([]uint32{uint32(group)}, 1, []*column.Vector{b.Cols[1].Slice(i, i+1)})
				}
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		got, want := column.New(schema.Int64, groups), make([]int64, groups)
		for pair, isValue := range seen {
			want[pair[0]] += int64(b2i(isValue))
		}
		if err := acc.Final(0, groups, got); err != nil || !slices.Equal(got.Int64s, want) {
			t.Errorf("variant %d: got the counts %v…, want %v…; error %v", variant, got.Int64s[:5], want[:5], err)
		}
	}
}

// A top-N per key that has no memory for more keys returns all their rows, but still filters those of the others.
func TestPartitionTopNBeyondItsBudget(t *testing.T) {
	testutil.Slow(t)
	const rows = 600_000
	r, first := rand.New(rand.NewPCG(1, 2)), map[string]string{}
	segs := idSegments(rows, false, func(i int) (int64, int) {
		id, label := r.Int64N([]int64{100, 100, 150_000}[i%3])*1_000_003, 1000+r.IntN(9000)
		if key := fmt.Sprint(id); i%100 != 99 && (first[key] == "" || fmt.Sprint(label) < first[key]) {
			first[key] = fmt.Sprint(label)
		}
		return id, label
	})
	top := &plan.PartitionTopN{Rows: 1, PartitionBy: []plan.Expr{manyA}, OrderBy: []plan.SortKey{{Expr: manyB}}}
	leaf := &plan.Leaf{Cols: manyCols, Limit: -1, Output: []plan.Expr{manyA, manyB}, First: top}
	batches, _, err := runLeaf(t, New(Config{Workers: 1}), leaf, segs, Options{MemoryLimit: 16 << 20})
	returned := 0
	for _, b := range batches {
		returned += b.N
		for i := range b.N {
			if key := fmt.Sprint(b.Cols[0].Int64s[i]); !b.Cols[0].IsNull(i) && first[key] == string(b.Cols[1].Bytes(i)) {
				delete(first, key)
			}
		}
	}
	if err != nil || len(first) > 0 || returned > rows*2/5 {
		t.Errorf("got %d of %d rows, without the first rows of %d keys; error %v", returned, rows, len(first), err)
	}
}
