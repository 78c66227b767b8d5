package pinotconf

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestKeysOfTemporalTables(t *testing.T) {
	for _, typ := range []schema.Type{schema.Interval, schema.JSON, schema.JSONB, schema.Text.AsList()} {
		if isTemporalKeyType(typ) {
			t.Errorf("%s can be part of a key", typ)
		}
	}
	for _, typ := range []schema.Type{schema.Bool, schema.Int64, schema.Numeric, schema.Text, schema.UUID, schema.Date, schema.Float32} {
		if !isTemporalKeyType(typ) {
			t.Errorf("%s cannot be part of a key", typ)
		}
	}
}
