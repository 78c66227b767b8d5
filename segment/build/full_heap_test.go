package build

import (
	"math"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

func TestBuildFailsIfTheHeapIsFull(t *testing.T) {
	def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}}}
	values := column.New(schema.Text, 0)
	for i := range 40 {
		values.AppendString(strings.Repeat("x", 1<<20) + randomText(i, 8))
	}
	rows := &column.Batch{N: values.N, Cols: []*column.Vector{values}}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for _, step := range []string{"Add", "Write"} {
		debug.SetMemoryLimit(math.MaxInt64)
		b, err := NewBuilder(Config{Table: def})
		if err == nil {
			err = b.Add(rows)
		}
		if err != nil {
			t.Fatal(err)
		}
		debug.SetMemoryLimit(testutil.LiveBytes() + 20<<20)
		if step == "Add" {
			more := &column.Batch{N: 40, Cols: []*column.Vector{column.New(schema.Text, 0)}}
			for i := range more.N {
				more.Cols[0].AppendString(strings.Repeat("y", 1<<20) + randomText(i, 8))
			}
			err = b.Add(more)
		} else {
			_, err = b.Write(ctx, vfs.NewMem(), "/out")
		}
		if sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("%s: got %v, want an out-of-memory error", step, err)
		}
	}
}
