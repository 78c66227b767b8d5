package timefn

import (
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

func TestDateTruncOfNullWithInvalidUnit(t *testing.T) {
	if _, err := builtins.CallWithin(t, "date_trunc", column.TextValue("fortnight"), column.NullValue(schema.Timestamp)); err != nil {
		t.Error(err)
	}
}

// TestCyclicFields checks that cyclic fields are within FieldRange, and that the scaled fast
// path matches row-by-row evaluation.
func TestCyclicFields(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	times := column.New(schema.Timestamp, 0)
	for range 3000 {
		times.Append(column.IntValue(schema.Timestamp, r.Int64N(4e17)-2e17))
	}
	for name := range pgtime.FieldsByName {
		least, most, scale, ok := FieldRange(name, schema.Timestamp)
		if !ok {
			continue
		}
		args := []*column.Vector{builtins.Constant(column.TextValue(name), times.N), times}
		want, err := builtins.CallFunc("extract", nil, args...)
		if err != nil {
			t.Fatal(err)
		}
		got := &column.Vector{}
		if !scaledField(args, times.N, got) {
			t.Fatalf("%s is not computed as whole numbers", name)
		}
		for i, x := range got.Int64s {
			if d := want.Decimals[i]; d != column.DecimalFromInt64(x, scale) || x < least || x > most {
				t.Fatalf("%s of %d: %v, want %v between %d and %d", name, times.Int64s[i], column.DecimalFromInt64(x, scale), d, least, most)
			}
		}
	}
	if scaledField([]*column.Vector{builtins.Constant(column.TextValue("hour"), 1), fntest.Ints(schema.Timestamp, pgtime.TimestampInfinity)}, 1, &column.Vector{}) {
		t.Error("an infinite time has an hour")
	}
}
