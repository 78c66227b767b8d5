package upsert

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestNullOfEveryKeyTypeIsTruncateKey(t *testing.T) {
	rule := Rule{Key: []uint32{1}, Seed: 7}
	for _, typ := range []schema.Type{schema.Bool, schema.Int64, schema.Float64, schema.Text, {ID: schema.TypeNumeric}, {ID: schema.TypeInterval}} {
		var h hasher
		h.reset(1, rule.Seed)
		h.column(column.NewConst(column.NullValue(typ), 1))
		if h.at(0) != rule.truncateKey() {
			t.Errorf("a NULL key of type %v is not recognized as a TRUNCATE marker", typ)
		}
	}
}
