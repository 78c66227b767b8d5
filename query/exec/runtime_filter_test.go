package exec

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestJoinFindsFewKeys checks that a small build side reads only matching documents of a sorted raw
// key column.
func TestJoinFindsFewKeys(t *testing.T) {
	const rows = 9000
	var segs []segment.Segment
	for s := range 3 {
		v := column.New(schema.Int64, rows)
		for i := range rows {
			x := int64(s*rows+i) / 3 * 2
			if s == 2 && i == rows-1 {
				x = math.MaxInt64
			}
			v.Append(column.IntValue(schema.Int64, x))
		}
		segs = append(segs, keySegment(fmt.Sprint("s", s), v))
	}
	build := column.New(schema.Int64, 0)
	for _, x := range []int64{6000, 7, 0, 0, math.MaxInt64, -5} {
		build.Append(column.IntValue(schema.Int64, x))
	}
	build.Append(column.NullValue(schema.Int64))
	for kind, want := range map[plan.JoinKind][]string{
		plan.JoinSemi:  {"0", "0", "0", "6000", "6000", "6000", fmt.Sprint(int64(math.MaxInt64))},
		plan.JoinInner: {"0", "0", "0", "0", "0", "0", "6000", "6000", "6000", fmt.Sprint(int64(math.MaxInt64))},
	} {
		k := &plan.ColRef{Index: 0, Typ: schema.Int64}
		leaf := &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int64}, {Name: "b", Type: schema.Int64, Join: 1}},
			Limit: -1, Output: []plan.Expr{k}, Joins: []plan.LeafJoin{{Kind: kind, Keys: []plan.Expr{k}, BuildKeys: []int{0}}}}
		if kind == plan.JoinSemi {
			leaf.Cols = leaf.Cols[:1]
		}
		leaf.Joins[0].Table = join.Build(&column.Batch{N: build.N, Cols: []*column.Vector{build}}, []int{0})
		batches, stats, err := runLeaf(t, parallelEngine(), leaf, segs, Options{})
		if err != nil {
			t.Fatal(err)
		}
		got := texts(batchRowsOf(batches))
		slices.SortFunc(got, func(a, b string) int { return len(a)*100 - len(b)*100 })
		if !slices.Equal(got, want) {
			t.Errorf("join %d: %v, want %v", kind, got, want)
		}
		if stats.DocsScanned != 7 {
			t.Errorf("join %d: %d rows were read, want 7", kind, stats.DocsScanned)
		}
	}
}

// TestJoinKeyBitmap checks that a key bitmap filters an unsorted raw column before the probe.
func TestJoinKeyBitmap(t *testing.T) {
	const rows = 6000
	for _, typ := range []schema.Type{schema.Int32, schema.Int64} {
		v := column.New(typ, rows)
		for i := range rows {
			if i%10 == 9 {
				v.Append(column.NullValue(typ))
				continue
			}
			v.Append(column.IntValue(typ, int64(i*7919%rows)-1000))
		}
		build := column.New(typ, 0)
		for x := int64(-1001); x < rows; x += 3 {
			build.Append(column.IntValue(typ, x))
		}
		want := 0
		for i := range rows {
			if x := v.Value(i); !x.Null && (x.I+1001)%3 == 0 {
				want++
			}
		}
		for _, kind := range []plan.JoinKind{plan.JoinSemi, plan.JoinInner} {
			k := &plan.ColRef{Index: 0, Typ: typ}
			leaf := &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Name: "k", Type: typ}}, Limit: -1, Output: []plan.Expr{k},
				Joins: []plan.LeafJoin{{Kind: kind, Keys: []plan.Expr{k}, BuildKeys: []int{0}}}}
			leaf.Joins[0].Table = join.Build(&column.Batch{N: build.N, Cols: []*column.Vector{build}}, []int{0})
			batches, stats, err := runLeaf(t, parallelEngine(), leaf, []segment.Segment{keySegment("s", v)}, Options{})
			if err != nil {
				t.Fatal(err)
			}
			if got := len(batchRowsOf(batches)); got != want || stats.DocsScanned != int64(want) {
				t.Errorf("%v, join %d: %d rows of %d that were read, want %d", typ, kind, got, stats.DocsScanned, want)
			}
		}
	}
}

// TestJoinWithoutMemoryForKeyBitmap uses keys so sparse that the hash table fits in memory but the
// bitmap does not.
func TestJoinWithoutMemoryForKeyBitmap(t *testing.T) {
	const rows = 12_000
	v, build := column.New(schema.Int64, rows), column.New(schema.Int64, rows)
	for i := range rows {
		v.Append(column.IntValue(schema.Int64, int64(i*7919%rows)*1300))
		if i%3 == 0 {
			build.Append(column.IntValue(schema.Int64, int64(i)*1300))
		}
	}
	k := &plan.ColRef{Index: 0, Typ: schema.Int64}
	leaf := &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int64}}, Limit: -1, Output: []plan.Expr{k},
		Joins: []plan.LeafJoin{{
			Kind:      plan.JoinSemi,
			Keys:      []plan.Expr{k},
			BuildKeys: []int{0},
			Table:     join.Build(&column.Batch{N: build.N, Cols: []*column.Vector{build}}, []int{0}),
		}}}
	for _, limit := range []int64{0, 1500 << 10} { // the key bitmap needs 2 MB
		batches, _, err := runLeaf(t, New(Config{Workers: -1}), leaf, []segment.Segment{keySegment("s", v)}, Options{MemoryLimit: limit})
		if err != nil {
			t.Fatalf("limit %d: %v", limit, err)
		}
		if got := len(batchRowsOf(batches)); got != build.N {
			t.Errorf("limit %d: %d rows, want %d", limit, got, build.N)
		}
	}
}

// keySegment returns a segment of one column without a dictionary.
func keySegment(name string, v *column.Vector) segment.Segment {
	return testseg.New(name, v.N, testseg.Col{ID: 1, Name: "k", Vec: v})
}

// TestJoinSearchesUnevenKeys covers joins that look up their few build keys in a sorted column
// instead of scanning it. The column's values have skewed distributions.
func TestJoinSearchesUnevenKeys(t *testing.T) {
	const rows = 60_000
	for name, value := range map[string]func(i int) int64{
		"even":      func(i int) int64 { return int64(i) * 3 },
		"runs":      func(i int) int64 { return int64(i / 700 * 700) },
		"growing":   func(i int) int64 { return int64(i) * int64(i) * int64(i) },
		"two heaps": func(i int) int64 { return int64(i/40_000)<<50 + int64(i) },
	} {
		v, build := column.New(schema.Int64, rows), column.New(schema.Int64, 0)
		for i := range rows {
			v.Append(column.IntValue(schema.Int64, value(i)))
		}
		want := 0
		// With more build keys, the join would scan the column instead of searching it.
		for i := range rows / 1000 {
			x := value(i*1001) + int64(i%2)
			build.Append(column.IntValue(schema.Int64, x))
			lo, _ := slices.BinarySearch(v.Int64s, x)
			hi, _ := slices.BinarySearch(v.Int64s, x+1)
			want += hi - lo
		}
		k := &plan.ColRef{Index: 0, Typ: schema.Int64}
		leaf := &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int64}}, Limit: -1, Output: []plan.Expr{k},
			Joins: []plan.LeafJoin{{
				Kind:      plan.JoinSemi,
				Keys:      []plan.Expr{k},
				BuildKeys: []int{0},
				Table:     join.Build(&column.Batch{N: build.N, Cols: []*column.Vector{build}}, []int{0}),
			}}}
		batches, stats, err := runLeaf(t, parallelEngine(), leaf, []segment.Segment{keySegment("s", v)}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := len(batchRowsOf(batches)); got != want || int(stats.DocsScanned) != want {
			t.Errorf("%s: %d rows of %d read, want %d", name, got, stats.DocsScanned, want)
		}
	}
}
