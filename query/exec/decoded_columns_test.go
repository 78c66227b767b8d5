package exec

import (
	"path/filepath"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// A scan opens the columns of all its segments first, and each decodes its dictionary of decimals.
func TestScanIsChargedForDecodedDictionaries(t *testing.T) {
	const rows, files = 50_000, 60 // 72 MB of decoded values
	numeric := schema.Type{ID: schema.TypeNumeric}
	table := &schema.Table{
		Schema: &schema.Schema{Name: "t", Fields: []schema.Field{{ID: 1, Name: "x", Type: numeric}}},
		Config: &schema.TableConfig{Indexing: schema.IndexingConfig{Inverted: []string{"x"}}},
	}
	v, path := &column.Vector{Type: numeric, N: rows}, filepath.Join(t.TempDir(), "seg")
	for row := range rows {
		v.Decimals = append(v.Decimals, column.DecimalFromInt64(int64(row*7919%rows), 0))
	}
	if _, err := build.FromBatches(t.Context(), vfs.OS, path, []*column.Batch{{N: rows, Cols: []*column.Vector{v}}}, build.Config{Table: table}); err != nil {
		t.Fatal(err)
	}
	var segs []segment.Segment
	for range files {
		file, err := immutable.Open(vfs.OS, path, immutable.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer file.Release()
		segs = append(segs, file)
	}
	leaf := &plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Name: "x", Type: numeric}}, Output: []plan.Expr{&plan.ColRef{Name: "x", Typ: numeric}}, Limit: -1}
	for limit, want := range map[int64]bool{8 << 20: false, 200 << 20: true} {
		memory := resource.NewPool(1<<30).Open(t.Context(), limit, func(error) {})
		_, err := New(Config{Workers: 1}).RunLeaf(&fn.Context{Context: t.Context(), Memory: memory}, leaf, segs, Options{}, func(*column.Batch) error { return nil })
		if memory.Close(); (err == nil) != want || err != nil && sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("with a limit of %d MB, the scan returned %v", limit>>20, err)
		}
	}
}
