package build

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/startree/treetest"
)

// endlessCompiler runs until it is canceled.
type endlessCompiler struct{}

func (endlessCompiler) ForBuild(ctx context.Context) (segment.StarTreeCompiler, func()) {
	<-ctx.Done()
	return nil, func() {}
}

// buildWithTree builds a table with a star-tree that sums a column.
func buildWithTree(t *testing.T, cfg Config) Result {
	const rows = 1000
	k, n := column.New(schema.Text, rows), column.New(schema.Int64, rows)
	for i := range rows {
		k.AppendString(strconv.Itoa(i * 7 % 13))
		n.Append(column.IntValue(schema.Int64, int64(-i*i)))
	}
	tree := schema.StarTreeConfig{Dimensions: []string{"k"}, Metrics: []schema.StarTreeMetric{{Function: "SUM", Column: "n"}}}
	cfg.Table = &schema.Table{
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "k", Type: schema.Text}, {ID: 2, Name: "n", Type: schema.Int64}}},
		Config: &schema.TableConfig{Indexing: schema.IndexingConfig{SortedColumn: "k", StarTrees: []schema.StarTreeConfig{tree}}},
	}
	res, err := FromBatches(t.Context(), vfs.OS, t.TempDir()+"/s", []*column.Batch{{N: rows, Cols: []*column.Vector{k, n}}}, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return res
}

func TestSlowStarTreesAreOmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want, budgets := buildWithTree(t, Config{OmitStarTrees: true}), &timebudget.Budgets{}
		for _, limit := range []time.Duration{11 * time.Second, 0} { // the second build does not try
			start := time.Now()
			got := buildWithTree(t, Config{StarTrees: endlessCompiler{}, TreeBudgets: budgets})
			if took := time.Since(start); got.WhyNoStarTrees == nil || got.CRC != want.CRC || took > limit {
				t.Errorf("got %+v after %v, want the checksum %d within %v", got, took, want.CRC, limit)
			}
		}
	})
}

func TestStarTreesThatDoNotFitAreOmitted(t *testing.T) {
	for size, want := range map[int64]Config{4000: {OmitStarTrees: true}, 1 << 20: {StarTrees: treetest.Compiler{}}} {
		pool := resource.NewPool(size)
		got := buildWithTree(t, Config{StarTrees: treetest.Compiler{}, Memory: pool})
		if got.CRC != buildWithTree(t, want).CRC || (got.WhyNoStarTrees != nil) != want.OmitStarTrees || pool.Used() != 0 {
			t.Errorf("a pool of %d bytes: got %+v, and %d bytes stay in use", size, got, pool.Used())
		}
	}
}
