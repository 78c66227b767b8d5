package exec

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TestDictionarySubexpressions aggregates multi-column expressions whose string conditions are
// precomputed per dictionary value. One branch would fail for some dictionary values, but no row
// reaches it with such a value.
func TestDictionarySubexpressions(t *testing.T) {
	for seed := range testutil.Scale[uint64](20, 100) {
		g := newGen(seed + 270)
		table := g.table(600)
		segs := g.segments(table, 3)
		e := &plan.Case{Typ: schema.Int32, Else: call(lengthFunc, ref(colName)), Whens: []plan.When{
			{Cond: call(compareFunc("<", schema.Text), ref(colText), konst(g.value(colText, 0))), Then: ref(colInt)},
			{Cond: g.condition(2), Then: call(lengthFunc, ref(colText))},
			{Cond: &plan.IsNull{Arg: ref(colName)}, Then: ref(colInt)},
		}}
		if seed%4 == 0 {
			never := call(compareFunc("<", schema.Int32), ref(colInt), ref(colInt))
			e.Whens = append(e.Whens, plan.When{Cond: never, Then: call(modFunc, e.Else, konst(column.IntValue(schema.Int32, 0)))})
		}
		leaf := &plan.Leaf{Cols: leafCols(), Aggregate: true, Limit: -1, GroupBy: []plan.Expr{e}, Aggs: []plan.AggCall{aggOf(t, "sum", e)}}
		want, err := naiveAggregate(leaf, table)
		if err != nil {
			t.Fatal(err)
		}
		slices.Sort(want)
		compareTexts(t, fmt.Sprintf("seed %d", seed), merged(t, parallelEngine(), leaf, segs), want)
	}
}
