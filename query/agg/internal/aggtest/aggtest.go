// Package aggtest provides inputs and checks for the tests of accumulators.
package aggtest

import (
	"math/rand/v2"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Types has at least one argument type of every vector kind.
var Types = []schema.Type{
	schema.Bool, schema.Int16, schema.Int32, schema.Int64, schema.Float32, schema.Float64, schema.Text, schema.Interval,
	schema.Numeric, {ID: schema.TypeNumeric, Precision: 12, Scale: 3}, schema.Timestamp, schema.Int32.AsList(), schema.UUID,
}

// RandomVector returns n values of a type with some NULLs; floats are such
// that sums are exact in any order.
func RandomVector(r *rand.Rand, t schema.Type, n int) *column.Vector {
	v := column.New(t, n)
	nulls := r.IntN(3) == 0
	for range n {
		x := column.Value{Type: t, Null: nulls && r.IntN(4) == 0}
		k := r.IntN(9)
		x.I, x.F = int64(k), float64(k)/4
		switch t.Kind() {
		case schema.KindBool:
			x.I &= 1
		case schema.KindInt64:
			if t.ID != schema.TypeNumeric {
				x.I = int64(k) << 60
			}
		case schema.KindBytes:
			x.B = []byte(strings.Repeat("x", k))
		case schema.KindDecimal:
			x.D = column.DecimalFromInt64(int64(k*10), uint8(k%3))
		case schema.KindInterval:
			x.Iv = column.Interval{Days: int32(k), Micros: int64(k)}
		case schema.KindList:
			x.List = column.New(t.Elem(), 0)
			for i := range k % 3 {
				x.List.Append(column.IntValue(t.Elem(), int64(i)))
			}
		}
		v.Append(x)
	}
	return v
}
