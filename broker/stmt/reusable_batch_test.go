package stmt

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestOnlySmallBatchesAreKept(t *testing.T) {
	for size, want := range map[int]bool{1000: true, 2 << 20: false} {
		v := column.New(schema.Text, 1)
		v.AppendBytes(make([]byte, size))
		var spare ReusableBatch
		spare.Put(1, &column.Batch{N: 1, Cols: []*column.Vector{v}})
		if counted, kept := spare.Bytes() >= int64(size), spare.Take(1) != nil; counted != want || kept != want {
			t.Errorf("a row of %d bytes: counted = %v, kept = %v, want %v", size, counted, kept, want)
		}
	}
}
