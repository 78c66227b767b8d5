package cursor

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

func TestSpoolCountsDecodedRows(t *testing.T) {
	const elements = 100_000 // equal numbers take no space in the encoding
	zeros := column.NewConst(column.IntValue(schema.Int64, 0), elements).Flatten()
	row := column.NewConst(column.Value{Type: schema.Int64.AsList(), List: zeros}, 1)
	var s spool
	if err := s.add(&column.Batch{N: 1, Cols: []*column.Vector{row}}, 1); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.at(&fn.Context{}, 1, func(int64) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if got := s.bytes(); got < 8*elements {
		t.Errorf("got %d bytes, want at least %d", got, 8*elements)
	}
}
