package rel

import (
	"runtime"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// Nothing is reserved for an empty write buffer, and a statement can have thousands of spill files.
func TestRowFileKeepsNoCopyOfWideRow(t *testing.T) {
	const rowBytes, files = 2 << 20, 20
	rt, wide := newQueryRuntime(limited(64<<20), newSpill(t, 1<<30)), column.New(schema.Text, 1)
	wide.AppendBytes(make([]byte, rowBytes))
	before := testutil.LiveBytes()
	for range files {
		f, err := rt.NewRowFile("test", []schema.Type{schema.Text})
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if err := f.Add(&column.Batch{N: 1, Cols: []*column.Vector{wide}}); err != nil {
			t.Fatal(err)
		}
	}
	if kept := testutil.LiveBytes() - before; kept > files*rowBytes/4 {
		t.Errorf("the files keep %d bytes", kept)
	}
	runtime.KeepAlive(wide)
}
