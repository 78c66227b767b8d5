package instance

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// NewRows returns an empty batch with columns of the given types.
func NewRows(types ...schema.Type) *column.Batch {
	b := &column.Batch{}
	for _, t := range types {
		b.Cols = append(b.Cols, column.New(t, 16))
	}
	return b
}

// AppendRow appends a row to a system table's batch. Each value is a string, an int64 or a float64.
func AppendRow(b *column.Batch, values ...any) {
	for i, v := range values {
		switch x := v.(type) {
		case string:
			b.Cols[i].AppendString(x)
		case int64:
			b.Cols[i].Append(column.IntValue(schema.Int64, x))
		case float64:
			b.Cols[i].Append(column.FloatValue(schema.Float64, x))
		}
	}
	b.N++
}
