package column

import (
	"reflect"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Extend is equivalent to appending row by row.
func TestExtend(t *testing.T) {
	values := map[schema.Type][]Value{
		schema.Bool:           {BoolValue(true), NullValue(schema.Bool), BoolValue(false)},
		schema.Int32:          {IntValue(schema.Int32, 7), IntValue(schema.Int32, -1), NullValue(schema.Int32)},
		schema.Int64:          {NullValue(schema.Int64), IntValue(schema.Int64, 1<<40), IntValue(schema.Int64, 0)},
		schema.Float32:        {FloatValue(schema.Float32, 0.5)},
		schema.Float64:        {FloatValue(schema.Float64, -0.5), FloatValue(schema.Float64, 2)},
		schema.Numeric:        {DecimalValue(Decimal{Coef: Int128{Lo: 5}, Scale: 1}), NullValue(schema.Numeric)},
		schema.Interval:       {{Type: schema.Interval, Iv: Interval{Days: 3}}},
		schema.Text:           {TextValue("one"), TextValue(""), NullValue(schema.Text), TextValue("four")},
		schema.Int32.AsList(): {NullValue(schema.Int32.AsList())},
	}
	for typ, list := range values {
		src, want, got := New(typ, 0), New(typ, 0), New(typ, 0)
		src.Append(list[0]) // padding, so that the slice below starts at a nonzero offset
		for _, v := range list {
			src.Append(v)
		}
		part := src.Slice(1, src.N)
		for range 70 {
			for i := range part.N {
				want.AppendFrom(part, i)
			}
			got.Extend(part)
		}
		same := got.N == want.N
		for i := 0; same && i < got.N; i++ {
			same = reflect.DeepEqual(got.Value(i), want.Value(i))
		}
		if !same {
			t.Errorf("%s: %d rows, %d one by one, or others", typ, got.N, want.N)
		}
	}
	c := New(schema.Int32, 0)
	c.Extend(NewConst(IntValue(schema.Int32, 4), 3))
	if c.N != 3 || c.Int32s[2] != 4 {
		t.Errorf("of a constant: %+v", c)
	}
}
