package build

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/timebudget"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// endlessCompiler runs until it is canceled.
type endlessCompiler struct{}

func (endlessCompiler) ForBuild(ctx context.Context) segment.StarTreeCompiler {
	<-ctx.Done()
	return nil
}

func TestSlowStarTreesAreOmitted(t *testing.T) {
	const rows = 1000
	k, n := column.New(schema.Text, rows), column.New(schema.Int64, rows)
	for i := range rows {
		k.AppendString(strconv.Itoa(i * 7 % 13))
		n.Append(column.IntValue(schema.Int64, int64(-i*i)))
	}
	table := &schema.Table{
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "k", Type: schema.Text}, {ID: 2, Name: "n", Type: schema.Int64}}},
		Config: &schema.TableConfig{Indexing: schema.IndexingConfig{SortedColumn: "k", StarTrees: []schema.StarTreeConfig{{Dimensions: []string{"k"}}}}},
	}
	testutil.Bubble(t, func(t *testing.T) {
		build := func(cfg Config) Result {
			cfg.Table = table
			res, err := FromBatches(t.Context(), vfs.OS, t.TempDir()+"/s", []*column.Batch{{N: rows, Cols: []*column.Vector{k, n}}}, cfg)
			if err != nil {
				t.Fatal(err)
			}
			return res
		}
		want, budgets := build(Config{OmitStarTrees: true}), &timebudget.Budgets{}
		for _, limit := range []time.Duration{11 * time.Second, 0} { // the second build does not try
			start := time.Now()
			got := build(Config{StarTrees: endlessCompiler{}, TreeBudgets: budgets})
			if took := time.Since(start); !got.SlowStarTrees || got.CRC != want.CRC || took > limit {
				t.Errorf("got %+v after %v, want the checksum %d within %v", got, took, want.CRC, limit)
			}
		}
	})
}
