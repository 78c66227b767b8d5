package build

import (
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A config that asks for a dictionary must not merge values that compare equal but print
// differently.
func TestEqualValuesStayDistinct(t *testing.T) {
	floats, decimals := column.New(schema.Float64, 0), column.New(schema.Numeric, 0)
	for range 10 {
		floats.Append(column.FloatValue(schema.Float64, 0))
		floats.Append(column.FloatValue(schema.Float64, math.Copysign(0, -1)))
		for scale, coefficient := range []uint64{2, 20} {
			d := column.Decimal{}
			d.Coef.Lo, d.Scale = coefficient, uint8(scale)
			decimals.Decimals, decimals.N = append(decimals.Decimals, d), decimals.N+1
		}
	}
	for _, v := range []*column.Vector{floats, decimals} {
		d := &data{typ: v.Type, n: v.N, values: v}
		d.normalise()
		if _, err := useDictionary(d, &plan{field: &schema.Field{Type: v.Type}, dict: true, inverted: true}); err != nil {
			t.Fatal(err)
		}
		if d.materialise(); sameRepresentation(d.values, 0, 1) {
			t.Errorf("%s: both rows became %v", v.Type, d.values.Value(0))
		}
	}
}

// Intervals must never be dictionary-encoded, even if the column's plan does not forbid it, as is
// the case for array elements.
func TestIntervalsGetNoDictionary(t *testing.T) {
	v := column.New(schema.Interval, 0)
	for i := range 100 {
		v.Append(column.Value{Type: schema.Interval, Iv: column.Interval{Days: int32(i % 2)}})
	}
	d := &data{typ: v.Type, n: v.N, values: v}
	if dict, err := useDictionary(d, &plan{field: &schema.Field{Type: v.Type}}); dict || err != nil {
		t.Errorf("dictionary: %t, error: %v", dict, err)
	}
}
