package exec

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestGroupByDependentBuildColumns groups by build-side columns that have duplicate values. The
// name column is functionally dependent on the owner column, and the kind column is not.
func TestGroupByDependentBuildColumns(t *testing.T) {
	for _, kind := range []plan.JoinKind{plan.JoinInner, plan.JoinLeft} {
		const partners = 60
		types := []schema.Type{schema.Int64, schema.Int32, schema.Text, schema.Text}
		side := &column.Batch{N: partners}
		for _, typ := range types {
			side.Cols = append(side.Cols, column.New(typ, partners))
		}
		for i := range partners {
			owner := i % 7
			side.Cols[0].Append(column.IntValue(schema.Int64, int64(i)))
			side.Cols[1].Append(column.IntValue(schema.Int32, int64(owner)))
			side.Cols[2].Append(column.BytesValue(schema.Text, fmt.Appendf(nil, "name %d", owner/2)))
			side.Cols[3].Append(column.BytesValue(schema.Text, fmt.Appendf(nil, "kind %d", i%2)))
		}
		const rows = 100
		key := column.New(schema.Int64, rows)
		count := map[string]int{}
		for i := range rows {
			key.Append(column.IntValue(schema.Int64, int64(i)))
			if i < partners {
				count[fmt.Sprintf(`"name %d" | %d | "kind %d"`, i%7/2, i%7, i%2)]++
			} else if kind == plan.JoinLeft {
				count["NULL | NULL | NULL"]++
			}
		}
		var want []string
		for group, n := range count {
			want = append(want, fmt.Sprintf("%s | %d", group, n))
		}
		slices.Sort(want)
		col := func(i int) plan.Expr { return &plan.ColRef{Index: i, Typ: types[i]} }
		leaf := &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int64}}, Aggregate: true, Limit: -1,
			GroupBy: []plan.Expr{col(2), col(1), col(3)}, Aggs: []plan.AggCall{aggOf(t, "count")},
			Joins: []plan.LeafJoin{{Kind: kind, Keys: []plan.Expr{col(0)}, BuildKeys: []int{0}, Table: join.Build(side, []int{0})}}}
		for i := 1; i < len(types); i++ {
			leaf.Cols = append(leaf.Cols, plan.LeafCol{Type: types[i], Join: 1, BuildCol: uint32(i)})
		}
		seg := keySegment("s", key)
		compareTexts(t, fmt.Sprint("join ", kind), merged(t, parallelEngine(), leaf, []segment.Segment{seg}), want)
	}
}

// TestGroupByBuildStrings groups by two string columns of a join's build side. Combining them into
// a single group key must give the same result as treating them as separate keys.
func TestGroupByBuildStrings(t *testing.T) {
	const rows = 200
	side := &column.Batch{N: rows, Cols: []*column.Vector{column.New(schema.Int64, 0), column.New(schema.Text, 0), column.New(schema.Text, 0)}}
	key := column.New(schema.Int64, 0)
	for i := range rows {
		key.Append(column.IntValue(schema.Int64, int64(i)))
		side.Cols[0].Append(column.IntValue(schema.Int64, int64(i%150-20)))
		side.Cols[1].Append(column.Value{Type: schema.Text, B: []byte("ab"[:i%3]), Null: i%5 == 0})
		side.Cols[2].Append(column.Value{Type: schema.Text, B: []byte("abc"[:i%4]), Null: i%7 == 0})
	}
	segs := []segment.Segment{keySegment("a", key), keySegment("b", key)}
	for _, kind := range []plan.JoinKind{plan.JoinInner, plan.JoinLeft} {
		leaf := &plan.Leaf{Aggregate: true, Limit: -1, Aggs: []plan.AggCall{aggOf(t, "count")},
			Cols: []plan.LeafCol{
				{ID: 1, Name: "k", Type: schema.Int64},
				{Type: schema.Text, Join: 1, BuildCol: 1},
				{Type: schema.Text, Join: 1, BuildCol: 2},
			},
			GroupBy: []plan.Expr{&plan.ColRef{Index: 1, Typ: schema.Text}, &plan.ColRef{Index: 2, Typ: schema.Text}},
			Joins:   []plan.LeafJoin{{Kind: kind, Keys: []plan.Expr{&plan.ColRef{Typ: schema.Int64}}, BuildKeys: []int{0}, Table: join.Build(side, []int{0})}}}
		all := plan.AllGroups()
		compareNear(t, fmt.Sprint("join ", kind), finished(t, dictionaryMergingEngine(), leaf, segs, &all), finished(t, parallelEngine(), leaf, segs, &all))
	}
}
