package exec

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// TestPartitionedGroups compares partitioned with unpartitioned aggregation, also under HAVING and
// top-N.
func TestPartitionedGroups(t *testing.T) {
	never, soon := parallelEngine(), parallelEngine()
	never.partitionThreshold, soon.partitionThreshold = 0, 40
	divided := 0
	for seed := range seedCount() {
		g := newGen(uint64(seed) + 900)
		segs := g.segments(g.table(testutil.Scale(1000, 4000)), 3)
		for _, keys := range [][]int{{colLong}, {colFloat}, {colLong, colName}, {colFloat, colTime, colLong}, {colMoney, colLong}, {colTime, colInt},
			{colName}, {colDecimal}, {colDecimal, colLong}, {colName, colMoney, colDecimal}} {
			leaf := &plan.Leaf{Cols: leafCols(), Filter: g.filter(), Aggregate: true, Limit: -1,
				Aggs: []plan.AggCall{aggOf(t, "count"), aggOf(t, "sum", ref(colLong)), aggOf(t, "avg", ref(colMoney)), aggOf(t, "max", ref(colDecimal))}}
			leaf.Aggs = append(leaf.Aggs, filteredAggs(t)...)
			for _, k := range keys {
				leaf.GroupBy = append(leaf.GroupBy, ref(k))
			}
			what := fmt.Sprintf("seed %d keys %v", seed, keys)
			want := merged(t, never, leaf, segs)
			compareNear(t, what, merged(t, soon, leaf, segs), want)

			count := &plan.ColRef{Index: len(keys), Typ: schema.Int64}
			having := &plan.GroupPushdown{Limit: -1, Having: call(compareFunc(">", schema.Int64), count, konst(column.IntValue(schema.Int64, 1)))}
			compareNear(t, what+" having", finished(t, soon, leaf, segs, having), finished(t, never, leaf, segs, having))

			first := &plan.GroupPushdown{Limit: 7, OrderBy: []plan.SortKey{{Expr: count, Desc: true}}}
			got, expected := firstCounts(t, finished(t, soon, leaf, segs, first), len(keys), 7),
				firstCounts(t, finished(t, never, leaf, segs, first), len(keys), 7)
			if !slices.Equal(got, expected) {
				t.Errorf("%s: the first have %v rows, want %v", what, got, expected)
			}
			_, stats, err := runLeaf(t, soon, leaf, segs, Options{Pushdown: first, Trace: true})
			if err != nil {
				t.Fatal(err)
			}
			if len(stats.Segments) > 0 && strings.HasSuffix(stats.Segments[0].Method, "(partitioned)") {
				divided++
			}
		}
	}
	if divided < seedCount() {
		t.Errorf("only %d leaves used partitioned aggregation", divided)
	}
}

// filteredAggs returns aggregates with FILTER. One divides by zero if evaluated on excluded rows.
func filteredAggs(t *testing.T) []plan.AggCall {
	zero := konst(column.IntValue(schema.Int32, 0))
	div, _, err := builtins.Resolve("/", []schema.Type{schema.Int32, schema.Int32}, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	count, sum := aggOf(t, "count"), aggOf(t, "sum", call(div, konst(column.IntValue(schema.Int32, 1000)), ref(colInt)))
	least := aggOf(t, "min", ref(colLong))
	count.Filter = call(compareFunc(">", schema.Int32), ref(colInt), zero)
	sum.Filter, least.Filter = call(compareFunc("<>", schema.Int32), ref(colInt), zero), count.Filter
	return []plan.AggCall{count, sum, least}
}

// firstCounts returns the n largest counts in column col, negated so that the largest sorts first.
// Tests compare only the counts, because a top-N may pick any of several tied groups.
func firstCounts(t *testing.T, groups []string, col, n int) []int {
	t.Helper()
	var out []int
	for _, g := range groups {
		x, err := strconv.Atoi(strings.Split(g, " | ")[col])
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, -x)
	}
	slices.Sort(out)
	return out[:min(n, len(out))]
}

// TestCountDistinctOfWideRange checks count(DISTINCT) on integers with a wide range, with few and with many
// distinct values.
func TestCountDistinctOfWideRange(t *testing.T) {
	const rows = 50_000
	segs := []segment.Segment{distinctValuesSegment("s1", 0, rows, false), distinctValuesSegment("s2", rows/2, rows, false)}
	leaf := &plan.Leaf{Cols: manyCols, Aggregate: true, Limit: -1, Aggs: []plan.AggCall{distinctOf(aggOf(t, "count", manyA))}}
	e := parallelEngine()
	e.partitionThreshold = 1000
	for _, filter := range []struct {
		filter plan.Expr
		want   string
	}{{nil, "75000"}, {call(compareFunc("<", schema.Int64), manyA, konst(column.IntValue(schema.Int64, 1_000_003*100))), "100"}} {
		leaf.Filter = filter.filter
		for _, pushdown := range []*plan.GroupPushdown{{Limit: -1}, {Limit: 1}} {
			if got := finished(t, e, leaf, segs, pushdown); len(got) != 1 || !strings.Contains(got[0], filter.want) {
				t.Errorf("%d distinct values: %v, want %s", len(got), got, filter.want)
			}
		}
	}
}

// A partial aggregation passes unique keys on, but notices when keys that looked unique come back.
func TestPartialAggregationOnlyWhereItPays(t *testing.T) {
	const rows = 400_000
	for groups, method := range map[int]string{rows: "(pass-through)", rows / 10: "(partitioned)"} {
		keys := column.New(schema.Int64, rows)
		for i := range rows {
			keys.Append(column.IntValue(schema.Int64, -int64(i%groups)*1_000_003))
		}
		leaf := &plan.Leaf{
			Cols: []plan.LeafCol{{ID: 1, Type: schema.Int64}}, Aggregate: true, Limit: -1,
			GroupBy: []plan.Expr{&plan.ColRef{Typ: schema.Int64}}, Aggs: []plan.AggCall{aggOf(t, "count")},
		}
		segs := []segment.Segment{testseg.New("s", rows, testseg.Col{ID: 1, Vec: keys})}
		batches, stats, err := runLeaf(t, New(Config{Workers: -1}), leaf, segs, Options{Trace: true})
		if err != nil {
			t.Fatal(err)
		}
		sent, counted := 0, int64(0)
		for _, b := range batches {
			for _, n := range b.Cols[1].Int64s {
				sent, counted = sent+1, counted+n
			}
		}
		if got := stats.Segments[0].Method; !strings.HasSuffix(got, method) || counted != rows || sent > 4*groups {
			t.Errorf("%d groups: %s sent %d states for %d rows", groups, got, sent, counted)
		}
	}
}
