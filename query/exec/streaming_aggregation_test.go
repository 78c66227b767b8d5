package exec

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// sortedSegments splits rows into n segments, each sorted by the column with index by, whose NULLs
// it first replaces. If apart is set, the segments have consecutive rather than overlapping value
// ranges.
func (g *gen) sortedSegments(rows [][]column.Value, by, n int, apart bool) []segment.Segment {
	for _, row := range rows {
		for row[by].Null {
			row[by] = g.value(by, 0)
		}
	}
	order := func(a, b []column.Value) int { return segment.Compare(a[by], b[by]) }
	if apart {
		slices.SortFunc(rows, order)
	}
	var out []segment.Segment
	for i := range n {
		part := rows[i*len(rows)/n : (i+1)*len(rows)/n]
		slices.SortFunc(part, order)
		cols := make([]testseg.Col, len(tableTypes))
		for c := range tableTypes {
			cols[c] = g.encode(part, c)
		}
		s := testseg.New(fmt.Sprintf("seg%d", i), len(part), cols...)
		if g.chance(0.5) {
			out = append(out, s)
			continue
		}
		visible := roaring.New()
		for doc := range part {
			if g.chance(0.7) {
				visible.Add(uint32(doc))
			}
		}
		out = append(out, segment.Mask(s, visible, new(segment.Identity)))
	}
	return out
}

// TestStreamingAggregation compares streaming with hash aggregation, also under HAVING and top-N.
func TestStreamingAggregation(t *testing.T) {
	testutil.Slow(t)
	never, spans := parallelEngine(), parallelEngine()
	never.partitionThreshold, spans.partitionThreshold = 0, 100
	made := 0
	for seed := range uint64(2) {
		g := newGen(seed + 77)
		for _, keys := range [][]int{{colLong}, {colLong, colInt}, {colFloat, colTime, colLong}, {colMoney, colLong}, {colTime, colFloat}} {
			segs := g.sortedSegments(g.table(2000), keys[0], 3, g.chance(0.7))
			leaf := &plan.Leaf{Cols: leafCols(), Filter: g.filter(), Aggregate: true, Limit: -1,
				Aggs: []plan.AggCall{aggOf(t, "count"), aggOf(t, "sum", ref(colLong)), aggOf(t, "avg", ref(colMoney)), aggOf(t, "max", ref(colDecimal))}}
			leaf.Aggs = append(leaf.Aggs, filteredAggs(t)...)
			for _, k := range keys {
				leaf.GroupBy = append(leaf.GroupBy, ref(k))
			}
			what := fmt.Sprintf("seed %d keys %v", seed, keys)
			compareNear(t, what, merged(t, spans, leaf, segs), merged(t, never, leaf, segs))

			count := &plan.ColRef{Index: len(keys), Typ: schema.Int64}
			having := &plan.GroupPushdown{Limit: -1, Having: call(compareFunc(">", schema.Int64), count, konst(column.IntValue(schema.Int64, 1)))}
			compareNear(t, what+" having", finished(t, spans, leaf, segs, having), finished(t, never, leaf, segs, having))

			first := &plan.GroupPushdown{Limit: 7, OrderBy: []plan.SortKey{{Expr: count, Desc: true}}}
			got, want := firstCounts(t, finished(t, spans, leaf, segs, first), len(keys), 7),
				firstCounts(t, finished(t, never, leaf, segs, first), len(keys), 7)
			if !slices.Equal(got, want) {
				t.Errorf("%s: the first have %v rows, want %v", what, got, want)
			}
			_, stats, err := runLeaf(t, spans, leaf, segs, Options{Pushdown: first, Trace: true})
			if err != nil {
				t.Fatal(err)
			}
			if len(stats.Segments) > 0 && strings.HasSuffix(stats.Segments[0].Method, "(streaming)") {
				made++
			}
		}
	}
	if made < 3 {
		t.Errorf("only %d leaves used streaming aggregation", made)
	}
}

// TestStreamingAggregationAfterJoin covers both joins that reduce to a filter on the scan and joins
// that probe a hash table.
func TestStreamingAggregationAfterJoin(t *testing.T) {
	never, spans := parallelEngine(), parallelEngine()
	never.partitionThreshold, spans.partitionThreshold = 0, 100
	key, build := column.New(schema.Int64, 0), column.New(schema.Int64, 0)
	for i := range int64(6000) {
		x := column.IntValue(schema.Int64, i*i/15000*1000)
		if key.Append(x); i%4 == 0 {
			build.Append(x)
		}
	}
	segs, k, all := []segment.Segment{keySegment("s", key)}, &plan.ColRef{Typ: schema.Int64}, plan.AllGroups()
	for _, kind := range []plan.JoinKind{plan.JoinSemi, plan.JoinAnti, plan.JoinInner, plan.JoinLeft} {
		table := join.Build(&column.Batch{N: build.N, Cols: []*column.Vector{build}}, []int{0})
		leaf := &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int64}}, Aggregate: true, Limit: -1,
			GroupBy: []plan.Expr{k}, Aggs: []plan.AggCall{aggOf(t, "count")},
			Joins: []plan.LeafJoin{{Kind: kind, Keys: []plan.Expr{k}, BuildKeys: []int{0}, Table: table}}}
		compareNear(t, fmt.Sprint("join ", kind), finished(t, spans, leaf, segs, &all), finished(t, never, leaf, segs, &all))
		if _, stats, err := runLeaf(t, spans, leaf, segs, Options{Trace: true}); err != nil || !strings.HasSuffix(stats.Segments[0].Method, "(streaming)") {
			t.Errorf("join %v did not use streaming aggregation: %v", kind, err)
		}
	}
}
