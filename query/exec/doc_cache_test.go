package exec

import (
	"fmt"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/exec/cache"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestJoinDocsAreCached tests the cache of the rows that match a join's key set. It alternates
// between joins with different key sets, which must not get each other's cached rows.
func TestJoinDocsAreCached(t *testing.T) {
	t.Run("small dictionary", func(t *testing.T) { testCachedJoinDocs(t, 2000) })
	t.Run("large dictionary", func(t *testing.T) {
		testutil.Slow(t)
		testCachedJoinDocs(t, 5000)
	})
}

func testCachedJoinDocs(t *testing.T, values int) {
	const rows = 20_000
	key := func(i int) int64 { return int64(i * 7919 % values) }
	vals, nulls := column.New(schema.Int32, rows), column.New(schema.Int32, rows)
	for i := range rows {
		vals.Append(column.IntValue(schema.Int32, key(i)))
		if i%10 == 0 {
			nulls.AppendNull()
		} else {
			nulls.Append(column.IntValue(schema.Int32, key(i)))
		}
	}
	table := func(step int) *join.Table {
		v := column.New(schema.Int32, 0)
		for k := 0; k < values; k += step {
			v.Append(column.IntValue(schema.Int32, int64(k)))
		}
		return join.Build(&column.Batch{N: v.N, Cols: []*column.Vector{v}}, []int{0})
	}
	for _, inverted := range testutil.Scale([]bool{true}, []bool{false, true}) {
		for name, vec := range map[string]*column.Vector{"plain": vals, "with NULLs": nulls} {
			seg := testseg.New("s", rows, testseg.Col{ID: 1, Name: "k", Vec: vec, Dict: true, Sorted: true, Inverted: inverted})
			e := New(Config{Workers: -1})
			for run := range 10 {
				for _, step := range []int{3, 5} {
					for _, kind := range []plan.JoinKind{plan.JoinSemi, plan.JoinAnti} {
						want := 0
						for i := range rows {
							has := !vec.IsNull(i) && key(i)%int64(step) == 0
							want += b2i(has == (kind == plan.JoinSemi))
						}
						cols := []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int32}}
						k := &plan.ColRef{Index: 0, Name: "k", Typ: schema.Int32}
						leaf := &plan.Leaf{
							Cols:   cols,
							Limit:  -1,
							Output: []plan.Expr{k},
							Joins:  []plan.LeafJoin{{Kind: kind, Keys: []plan.Expr{k}, BuildKeys: []int{0}, Table: table(step)}},
						}
						batches, _, err := runLeaf(t, e, leaf, []segment.Segment{seg}, Options{})
						if err != nil {
							t.Fatal(err)
						}
						if got := len(batchRowsOf(batches)); got != want {
							t.Fatalf("%s, inverted %v, run %d, kind %v, every key of %d: %d rows, want %d", name, inverted, run, kind, step, got, want)
						}
					}
				}
			}
			for _, s := range e.CacheStats() {
				if s.Kind == cache.Matches && (s.Entries != 4 || s.Hits == 0) {
					t.Errorf("%s, inverted %v: %s", name, inverted, fmt.Sprintf("%+v", s))
				}
			}
		}
	}
}

// TestDocsOfAnonymousMasksAreNotCached covers segments whose deleted-row mask has no identity to
// serve as a cache key. Two such segments must not share the cached rows that match a join.
func TestDocsOfAnonymousMasksAreNotCached(t *testing.T) {
	const rows, values = 20_000, 2000
	keys := column.New(schema.Int32, 0)
	for k := 0; k < values; k += 3 {
		keys.Append(column.IntValue(schema.Int32, int64(k)))
	}
	table := join.Build(&column.Batch{N: keys.N, Cols: []*column.Vector{keys}}, []int{0})
	e := New(Config{Workers: -1})
	for run := range 10 {
		// The two segments have the same dictionary, but in the second, most rows have key 1.
		for _, once := range []int{rows, values} {
			v, want := column.New(schema.Int32, rows), 0
			for i := range rows {
				key := i % values
				if i >= once {
					key = 1
				}
				v.Append(column.IntValue(schema.Int32, int64(key)))
				want += b2i(key%3 == 0 && i < rows-1)
			}
			seg := testseg.New("s", rows, testseg.Col{ID: 1, Name: "k", Vec: v, Dict: true, Sorted: true})
			cols := []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int32}}
			k := &plan.ColRef{Index: 0, Name: "k", Typ: schema.Int32}
			leaf := &plan.Leaf{
				Cols:   cols,
				Limit:  -1,
				Output: []plan.Expr{k},
				Joins:  []plan.LeafJoin{{Kind: plan.JoinSemi, Keys: []plan.Expr{k}, BuildKeys: []int{0}, Table: table}},
			}
			batches, _, err := runLeaf(t, e, leaf, []segment.Segment{segment.MaskDeleted(seg, roaring.BitmapOf(rows-1), nil)}, Options{})
			if err != nil {
				t.Fatal(err)
			}
			if got := len(batchRowsOf(batches)); got != want {
				t.Fatalf("run %d, all keys in the first %d rows: %d rows, want %d", run, once, got, want)
			}
		}
	}
}
