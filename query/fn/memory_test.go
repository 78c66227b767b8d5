package fn

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestSizesCoverWideElements(t *testing.T) {
	const n = 1000
	for _, elem := range []schema.Type{schema.Int64, schema.Interval, schema.Numeric} {
		x := column.Value{Type: elem.AsList(), List: column.NewConst(column.NullValue(elem), n).Flatten()}
		if value, result, want := ValueBytes(x), ResultBytes(column.NewConst(x, 1)), n*int(column.RowWidth(elem)); min(value, result) < want {
			t.Errorf("%s: ValueBytes is %d and ResultBytes %d, want at least %d", x.Type, value, result, want)
		}
	}
}
