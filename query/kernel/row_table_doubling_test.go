package kernel

import (
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestRowTableDoublingKeepsRows(t *testing.T) {
	const rows = 3 * minDoublingRows
	cols := []*column.Vector{column.New(schema.Int64, rows), column.New(schema.Text, rows)}
	for i := range rows {
		cols[0].Append(column.IntValue(schema.Int64, int64(i)))
		cols[1].AppendString(strconv.Itoa(i))
	}
	table, ids := NewRowTable([]schema.Type{schema.Int64, schema.Text}), make([]uint32, rows)
	for from := 0; from < rows; from += rowChunk {
		limit, doubles := table.Bytes()+table.Growth(rowChunk), table.extraCapacity(rowChunk) > rowChunk
		table.Number([]*column.Vector{cols[0].Slice(from, from+rowChunk), cols[1].Slice(from, from+rowChunk)}, ids[:rowChunk])
		if doubles && table.Bytes() > limit {
			t.Fatalf("%d rows hold %d bytes, more than the predicted %d", from, table.Bytes(), limit)
		}
	}
	table.Find(cols, ids)
	for i, id := range ids {
		if int(id) != i {
			t.Fatalf("row %d has the ID %d", i, id)
		}
	}
}
