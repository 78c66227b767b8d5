package exec

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestJoinRuntimeFilters compares semi joins on dense integer keys with a nested loop. The build
// sides have many rows per value, and usually no gaps.
func TestJoinRuntimeFilters(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 200 {
		typ := []schema.Type{schema.Int32, schema.Int64}[i%2]
		random := func(rows int, from, span int64) *column.Vector {
			v := column.New(typ, rows)
			for range rows {
				v.Append(column.Value{Type: typ, I: from + r.Int64N(span), Null: i%3 == 0 && r.IntN(9) == 0})
			}
			return v
		}
		build, keys := &column.Batch{N: 1 + r.IntN(300)}, []int{0, 1}[:1+r.IntN(2)]
		leaf := &plan.Leaf{Aggregate: true, Limit: -1, Aggs: []plan.AggCall{aggOf(t, "count")}}
		j := plan.LeafJoin{Kind: plan.JoinSemi, BuildKeys: keys}
		var cols []testseg.Col
		for k := range keys {
			build.Cols = append(build.Cols, random(build.N, r.Int64N(16)-10, 1+r.Int64N(12)))
			cols = append(cols, testseg.Col{
				ID:        uint32(k + 1),
				Vec:       random(100, -6, 12),
				Dict:      r.IntN(2) == 0,
				Sorted:    r.IntN(2) == 0,
				FastRange: r.IntN(2) == 0,
			})
			leaf.Cols = append(leaf.Cols, plan.LeafCol{ID: uint32(k + 1), Type: typ})
			j.Keys = append(j.Keys, &plan.ColRef{Index: k, Typ: typ})
		}
		j.Table = join.Build(build, keys)
		leaf.Joins = []plan.LeafJoin{j}
		want := 0
		for row := range 100 {
			for b := range build.N {
				if !slices.ContainsFunc(keys, func(k int) bool {
					return cols[k].Vec.IsNull(row) || !kernel.SameKey(cols[k].Vec, row, build.Cols[k], b)
				}) {
					want++
					break
				}
			}
		}
		compareTexts(t, fmt.Sprint("case ", i),
			merged(t, parallelEngine(), leaf, []segment.Segment{testseg.New("s", 100, cols...)}), []string{strconv.Itoa(want)})
	}
}

// TestJoinSearchesKeyDictionary joins a few keys to a large column that has each value twice.
func TestJoinSearchesKeyDictionary(t *testing.T) {
	const rows = 4000
	stored := column.New(schema.Text, rows)
	for i := range rows {
		stored.Append(column.TextValue(strconv.Itoa(i * 7919 % (rows / 2))))
	}
	for want, keys := range map[string][]string{"0": {"x", ""}, "2": {"5"}, "6": {"0", "x", "1999", "77", "77"}} {
		v := column.New(schema.Text, 0)
		v.AppendNull()
		for _, k := range keys {
			v.Append(column.TextValue(k))
		}
		leaf := &plan.Leaf{Aggregate: true, Limit: -1, Aggs: []plan.AggCall{aggOf(t, "count")}, Cols: []plan.LeafCol{{ID: 1, Type: schema.Text}}}
		leaf.Joins = []plan.LeafJoin{{
			Kind: plan.JoinSemi, BuildKeys: []int{0}, Keys: []plan.Expr{&plan.ColRef{Typ: schema.Text}},
			Table: join.Build(&column.Batch{N: v.N, Cols: []*column.Vector{v}}, []int{0}),
		}}
		for _, sorted := range []bool{false, true} {
			seg := testseg.New("s", rows, testseg.Col{ID: 1, Vec: stored, Dict: true, Sorted: sorted})
			compareTexts(t, fmt.Sprint(keys), merged(t, parallelEngine(), leaf, []segment.Segment{seg}), []string{want})
		}
	}
}
