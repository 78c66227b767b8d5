package build

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// The build is canceled within its only column. It must neither finish the index nor write a file without it.
func TestIndexesCanBeInterrupted(t *testing.T) {
	values := column.New(schema.Text, 0)
	for i := range 10 {
		values.AppendString(fmt.Sprintf(`{"a":%d}`, i))
	}
	for name, indexing := range map[string]schema.IndexingConfig{
		"text": {Text: []string{"s"}},
		"JSON": {JSON: map[string]schema.JSONIndexConfig{"s": {}}},
	} {
		def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}}, Config: &schema.TableConfig{Indexing: indexing}}
		ctx, cancel := context.WithCancel(t.Context())
		_, err := FromBatches(ctx, vfs.NewMem(), "/out", []*column.Batch{{N: values.N, Cols: []*column.Vector{values}}}, Config{Table: def, Yield: cancel})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v, want a cancellation", name, err)
		}
	}
}
