package exec

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// groupCounts returns a leaf that groups a random table by col, and computes count(*) and the
// maximum of column 0.
func groupCounts(t *testing.T, col int) *plan.Leaf {
	return &plan.Leaf{Cols: leafCols(), Aggregate: true, Limit: -1, GroupBy: []plan.Expr{ref(col)},
		Aggs: []plan.AggCall{aggOf(t, "count"), aggOf(t, "max", ref(0))}}
}

// TestGroupPushdown compares pushed-down HAVING and top-N with filtering and sorting all groups.
func TestGroupPushdown(t *testing.T) {
	for seed := range seedCount() {
		g := newGen(uint64(seed))
		rows := g.table(testutil.Scale(800, 3000))
		segs := g.segments(rows, 3)
		for col := range colList {
			leaf := groupCounts(t, col)
			batches, _, err := runLeaf(t, parallelEngine(), leaf, segs, Options{Pushdown: &plan.GroupPushdown{Limit: -1}})
			if err != nil {
				t.Fatal(err)
			}
			all := reduce.Concat(batches)
			for key := range 3 {
				for _, limit := range []int64{0, 1, 7, 50} {
					pushdown := randomPushdown(g, all, key, limit)
					checkPushdown(t, fmt.Sprintf("seed %d column %d key %d limit %d", seed, col, key, limit), all, pushdown,
						finished(t, parallelEngine(), leaf, segs, pushdown))
				}
			}
		}
	}
}

// randomPushdown returns a top-N on column key, sometimes with HAVING count(*) > 1.
func randomPushdown(g *gen, all *column.Batch, key int, limit int64) *plan.GroupPushdown {
	w := &plan.GroupPushdown{Limit: limit, OrderBy: []plan.SortKey{
		{Expr: &plan.ColRef{Index: key, Typ: all.Cols[key].Type}, Desc: g.chance(0.5), NullsFirst: g.chance(0.5)}}}
	if g.chance(0.5) {
		count := &plan.ColRef{Index: 1, Typ: schema.Int64}
		w.Having = call(compareFunc(">", schema.Int64), count, konst(column.IntValue(schema.Int64, 1)))
	}
	return w
}

// checkPushdown checks that got satisfies HAVING and includes the top N groups.
func checkPushdown(t *testing.T, what string, all *column.Batch, pushdown *plan.GroupPushdown, got []string) {
	t.Helper()
	var keep []uint32
	for i := range all.N {
		if pushdown.Having == nil || all.Cols[1].Int64s[i] > 1 {
			keep = append(keep, uint32(i))
		}
	}
	kept := reduce.Take(all, keep)
	ok := texts(batchRowsOf([]*column.Batch{kept}))
	for _, row := range got {
		if !slices.Contains(ok, row) {
			t.Fatalf("%s: unexpected group %s", what, row)
		}
	}
	k := pushdown.OrderBy[0]
	first := reduce.Take(kept, reduce.Order(kept, []reduce.SortKey{{Col: k.Expr.(*plan.ColRef).Index, Desc: k.Desc, NullsFirst: k.NullsFirst}}, pushdown.Limit))
	if len(got) < first.N {
		t.Fatalf("%s: %d groups were given, want at least %d", what, len(got), first.N)
	}
	for i, row := range texts(batchRowsOf([]*column.Batch{first})) {
		if slices.Contains(got, row) {
			continue
		}
		if at := k.Expr.(*plan.ColRef).Index; show(first.Cols[at].Value(i)) != show(first.Cols[at].Value(first.N-1)) {
			t.Fatalf("%s: group %s is missing", what, row)
		}
	}
}

// TestPushdownWithoutKeys checks that a scalar aggregate emits its row regardless of HAVING and
// LIMIT.
func TestPushdownWithoutKeys(t *testing.T) {
	leaf := &plan.Leaf{Cols: twoCols, Aggregate: true, Limit: -1, Aggs: []plan.AggCall{aggOf(t, "count")}}
	never := konst(column.BoolValue(false))
	got := finished(t, New(Config{}), leaf, nil, &plan.GroupPushdown{Having: never, Limit: 0})
	if !slices.Equal(got, []string{"0"}) {
		t.Errorf("got %v", got)
	}
}
