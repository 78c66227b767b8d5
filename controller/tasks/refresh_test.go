package tasks

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

func TestPredatesSubColumns(t *testing.T) {
	f := func(id uint32, typ schema.Type, hasRange, want bool) {
		t.Helper()
		bound := column.BytesValue(typ, []byte("{}"))
		m := &segment.Metadata{NumDocs: 1, Columns: []segment.ColumnMeta{{ID: id, Type: typ, HasRange: hasRange, Min: bound, Max: bound}}}
		if got := predatesSubColumns(&pb.Segment{ColumnStats: segment.EncodeStats(m, nil)}); got != want {
			t.Errorf("column %d of type %v, bounds %t: got %t", id, typ, hasRange, got)
		}
	}
	f(1, schema.JSONB, true, true)
	f(1, schema.JSONB, false, false)
	f(1, schema.JSON, true, false)
	f(segment.FirstSubColumnID, schema.JSONB, true, false)
}
