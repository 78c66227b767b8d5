package segstore

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

func TestDecodedDictionariesAreCountedOrDropped(t *testing.T) {
	const columns, rows, decodedBytes = 8, 20_000, 8 * 20_000 * 24
	table, batch := &schema.Table{Schema: &schema.Schema{Name: "t"}, Config: &schema.TableConfig{}}, &column.Batch{N: rows}
	for i := range columns {
		f := schema.Field{ID: uint32(i + 1), Name: fmt.Sprint("c", i), Type: schema.Type{ID: schema.TypeNumeric}}
		v := &column.Vector{Type: f.Type, N: rows}
		for row := range rows {
			v.Decimals = append(v.Decimals, column.DecimalFromInt64(int64(row*7919%rows), 0))
		}
		table.Schema.Fields, batch.Cols = append(table.Schema.Fields, f), append(batch.Cols, v)
		table.Config.Indexing.Inverted = append(table.Config.Indexing.Inverted, f.Name)
	}
	path := filepath.Join(t.TempDir(), "seg")
	if _, err := build.FromBatches(t.Context(), vfs.OS, path, []*column.Batch{batch}, build.Config{Table: table}); err != nil {
		t.Fatal(err)
	}
	file, err := immutable.Open(vfs.OS, path, immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Release()
	set := NewSet()
	testutil.LiveBytes() // pools take two collections to empty
	before := testutil.LiveBytes()
	f := func(when string, want int64) {
		t.Helper()
		for _, field := range table.Schema.Fields {
			c, err := file.Column(field.ID)
			if err != nil || c.Dictionary().Values().Value(7).D != column.DecimalFromInt64(7, 0) {
				t.Fatalf("%s: cannot read column %s: %v", when, field.Name, err)
			}
		}
		const slack = decodedBytes / 10
		if used, counted := testutil.LiveBytes()-before, set.open.bytes.Load(); max(used-want, want-used, counted-want, want-counted) > slack {
			t.Errorf("%s: %d bytes are in use and %d are counted, want %d", when, used, counted, want)
		}
	}
	f("without a handle", 0)
	h := &Handle{set: set}
	h.Durable.Store(true)
	file.Retain()
	h.SetFile(file)
	f("open", decodedBytes)
	f("read again", decodedBytes)
	h.Close()
	f("closed", 0)
	set.Limits.Bytes = 100_000
	file.Retain()
	h.SetFile(file)
	defer h.Close()
	f("without room", 0)
}
