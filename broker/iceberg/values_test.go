package iceberg

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestRepetitionLevelsOfLongArray(t *testing.T) {
	const n = 70_000
	v := column.New(schema.Int32.AsList(), 1)
	v.Elems.Resize(n)
	v.N, v.Offsets = 1, append(v.Offsets[:0], 0, n)
	l := levelsOf(v)
	for i := 1; i < n; i++ {
		if l.Rep[i] != 1 {
			t.Fatalf("element %d has repetition level %d, want 1", i, l.Rep[i])
		}
	}
}
