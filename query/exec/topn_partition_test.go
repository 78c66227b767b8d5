package exec

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TestPartitionTopNMetamorphic checks that a leaf emits the top rows of each partition and no
// spurious rows.
func TestPartitionTopNMetamorphic(t *testing.T) {
	given, all := 0, 0
	for seed := range testutil.ScaleFlag("seeds", 10, 40**seeds) {
		x := newJoinFixture(t, uint64(seed)+9000)
		f := &plan.PartitionTopN{Rows: int64(1 + x.g.r.IntN(4)), Ties: x.g.chance(0.5)}
		for range 1 + x.g.r.IntN(2) {
			k := plan.SortKey{Expr: x.shift(x.g.key()), Desc: x.g.chance(0.5), NullsFirst: x.g.chance(0.5)}
			f.OrderBy = append(f.OrderBy, k)
			x.leaf.Output = append(x.leaf.Output, k.Expr)
		}
		for range x.g.r.IntN(3) {
			f.PartitionBy = append(f.PartitionBy, x.shift(x.g.key()))
		}
		x.leaf.Output = append(x.leaf.Output, f.PartitionBy...)
		x.leaf.First = f
		rows, err := naiveRows(x.bare(), x.rows)
		if err != nil {
			t.Fatal(err)
		}
		out := naiveOutput(t, x.leaf.Output, rows)
		slices.SortStableFunc(out, func(a, b []column.Value) int { return naiveOrder(f.OrderBy, a, b) })
		left := map[string]int{} // multiset of input rows
		for _, row := range texts(out) {
			left[row]++
		}
		for _, e := range joinEngines() {
			batches, _, err := runLeaf(t, e, x.leaf, x.segs, Options{})
			if err != nil {
				t.Fatal(err)
			}
			got := map[string]int{}
			for _, row := range texts(batchRowsOf(batches)) {
				if got[row]++; got[row] > left[row] {
					t.Fatalf("seed %d %s: unexpected row %s", seed, x.text(), row)
				}
				given++
			}
			all += len(out)
			checkPartitionTopN(t, fmt.Sprintf("seed %d %s", seed, x.text()), f, out, got)
		}
	}
	if given >= all {
		t.Errorf("%d of %d rows were returned", given, all)
	}
}

// checkPartitionTopN checks that got includes the top rows of each partition. Rows hold sort keys,
// then partition keys.
func checkPartitionTopN(t *testing.T, name string, f *plan.PartitionTopN, sorted [][]column.Value, got map[string]int) {
	t.Helper()
	type part struct {
		key  []column.Value
		rows int64
		last []column.Value
	}
	var parts []*part
	same := func(a, b column.Value) bool { return a.Null && b.Null || !a.Null && !b.Null && naiveCompare(a, b) == 0 }
	need := map[string]int{}
	for _, row := range sorted {
		key := row[len(f.OrderBy):]
		i := slices.IndexFunc(parts, func(p *part) bool { return slices.EqualFunc(p.key, key, same) })
		if i < 0 {
			i = len(parts)
			parts = append(parts, &part{key: key})
		}
		p := parts[i]
		if p.rows >= f.Rows && !(f.Ties && naiveOrder(f.OrderBy, p.last, row) == 0) {
			continue
		}
		if p.rows++; p.rows <= f.Rows {
			p.last = row
		}
		text := texts([][]column.Value{row})[0]
		if need[text]++; need[text] > got[text] {
			t.Fatalf("%s: first %d (ties %v): no row %s", name, f.Rows, f.Ties, text)
		}
	}
}
