package lifecycle

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/shred"
)

func TestWarmUpIncludesSubColumns(t *testing.T) {
	dir := &shred.Directory{Shapes: 10}
	dir.Add(0, "").Columns[segment.JSONInt] = 11
	m := &segment.Metadata{Columns: []segment.ColumnMeta{{ID: 1, JSON: dir}, {ID: 2}}}
	if got, want := withSubColumns(m, []uint32{1, 2, 3}), []uint32{1, 2, 3, 10, 11}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
