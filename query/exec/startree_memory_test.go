package exec

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Each segment stores short HLL++ sketches. Their sparse precisions differ, so each pair merges to a dense sketch of 1 MiB.
func TestStarTreeStatesStopExpandingAtTheLimit(t *testing.T) {
	const limit, groups = 8 << 20, 200
	cols := []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "b", Type: schema.Bytea}}
	table := &schema.Table{ID: 1, Name: "t", Type: schema.Realtime, Config: &schema.TableConfig{}, Schema: &schema.Schema{
		Name: "t", Version: 1, Fields: []schema.Field{{ID: 1, Name: "k", Type: schema.Int64}, {ID: 2, Name: "b", Type: schema.Bytea}},
	}}
	table.Config.Indexing.StarTrees = []schema.StarTreeConfig{
		{Dimensions: []string{"k"}, Metrics: []schema.StarTreeMetric{{Function: "DISTINCTCOUNTHLLPLUS", Column: "b"}}, MaxLeaf: 10_000},
	}
	sealed := func(name, sketch string) segment.Segment {
		var rows [][]column.Value
		for i := range int64(4 * groups) {
			rows = append(rows, []column.Value{column.IntValue(schema.Int64, i%groups), {Type: schema.Bytea, B: []byte(sketch)}})
		}
		return storeSealed(t, table, name, rows)
	}
	segs := []segment.Segment{sealed("a", "\xff\xff\xff\xfe\x14\x15\x01\x01\x02"), sealed("b", "\xff\xff\xff\xfe\x14\x16\x01\x01\x02")}
	spec, _, err := agg.Resolve("distinctcounthllplus", []schema.Type{schema.Bytea}, false, fn.Pinot)
	if err != nil {
		t.Fatal(err)
	}
	leaf := &plan.Leaf{
		Cols: cols, Aggregate: true, Limit: -1, GroupBy: []plan.Expr{&plan.ColRef{Index: 0, Name: "k", Typ: schema.Int64}},
		Aggs: []plan.AggCall{{Spec: spec, Args: []plan.Expr{&plan.ColRef{Index: 1, Name: "b", Typ: schema.Bytea}}}},
	}
	e := New(Config{Workers: 1})
	if e.forceTrees = true; treesUsed(t, e, leaf, segs[0], nil) != 1 {
		t.Fatal("the star-tree is not used")
	}
	ctx, start := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(limit)}, allocated()
	_, err = e.RunLeaf(ctx, leaf, segs, Options{Pushdown: &plan.GroupPushdown{Limit: -1}}, func(*column.Batch) error { return nil })
	if got := allocated() - start; sqlerr.Code(err) != sqlerr.OutOfMemory || got > 100<<20 {
		t.Errorf("allocated %d MB with a limit of %d MB (error: %v)", got>>20, limit>>20, err)
	}
}
