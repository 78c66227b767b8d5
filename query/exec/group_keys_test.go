package exec

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TestDependentKeys groups by columns and by expressions over them, in every
// order, and compares with an evaluator that goes row by row.
func TestDependentKeys(t *testing.T) {
	for seed := range testutil.Scale[uint64](1, 5) {
		g := newGen(seed + 70)
		table := g.table(1500)
		segs := g.segments(table, 3)
		for col, typ := range tableTypes[:colList] {
			keys := []plan.Expr{ref(col), call(compareFunc("<", typ), ref(col), konst(g.value(col, 0))), ref(0)}
			if typ == schema.Text {
				keys = append(keys, call(lengthFunc, ref(col)))
			}
			g.r.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
			leaf := &plan.Leaf{Cols: leafCols(), Aggregate: true, Limit: -1, GroupBy: keys, Aggs: []plan.AggCall{aggOf(t, "count")}}
			want, err := naiveAggregate(leaf, table)
			if err != nil {
				t.Fatal(err)
			}
			slices.Sort(want)
			compareTexts(t, fmt.Sprintf("seed %d column %d", seed, col), merged(t, parallelEngine(), leaf, segs), want)
		}
	}
}

// TestCaseKeys groups by a CASE over string columns and constants.
func TestCaseKeys(t *testing.T) {
	for seed := range testutil.Scale[uint64](1, 4) {
		g := newGen(seed + 170)
		table := g.table(1500)
		segs := g.segments(table, 3)
		less := func(col int) plan.Expr {
			return call(compareFunc("<", tableTypes[col]), ref(col), konst(g.value(col, 0)))
		}
		for i, e := range []*plan.Case{
			{Whens: []plan.When{{Cond: less(colInt), Then: ref(colText)}}, Else: konst(column.TextValue(""))},
			{Whens: []plan.When{{Cond: less(colInt), Then: ref(colText)}, {Cond: less(colFloat), Then: ref(colName)}}},
			{
				Whens: []plan.When{
					{Cond: less(colFloat), Then: konst(column.TextValue("low"))},
					{Cond: less(colInt), Then: konst(table[0][colText])},
				},
				Else: ref(colText),
			},
		} {
			e.Typ = schema.Text
			leaf := &plan.Leaf{Cols: leafCols(), Aggregate: true, Limit: -1, GroupBy: []plan.Expr{e, ref(colDate)}, Aggs: []plan.AggCall{aggOf(t, "count")}}
			want, err := naiveAggregate(leaf, table)
			if err != nil {
				t.Fatal(err)
			}
			slices.Sort(want)
			compareTexts(t, fmt.Sprintf("seed %d case %d", seed, i), merged(t, parallelEngine(), leaf, segs), want)
		}
	}
}

// TestTimeBucketKeys groups by date_trunc. Because the function is monotonic, the engine derives
// the range of the group key from the column's minimum and maximum.
func TestTimeBucketKeys(t *testing.T) {
	trunc := testFunc("date_trunc", schema.Timestamp, []schema.Type{schema.Text, schema.Timestamp}, func(a []column.Value) (column.Value, error) {
		return column.IntValue(schema.Timestamp, (a[1].I>>3)*pgtime.MicrosPerHour), nil
	})
	for seed := range testutil.Scale[uint64](15, 60) {
		g := newGen(seed + 370)
		table := g.table(600)
		segs := g.segments(table, 3)
		keys := []plan.Expr{call(trunc, konst(column.TextValue("hour")), ref(colTime)), ref(colText)}
		leaf := &plan.Leaf{Cols: leafCols(), Aggregate: true, Limit: -1, GroupBy: keys[:1+seed%2], Aggs: []plan.AggCall{aggOf(t, "count"), g.aggregation()}}
		want, err := naiveAggregate(leaf, table)
		if err != nil {
			t.Fatal(err)
		}
		slices.Sort(want)
		compareTexts(t, fmt.Sprintf("seed %d", seed), merged(t, parallelEngine(), leaf, segs), want)
	}
}
