package column

import (
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Value is a single scalar for use outside hot loops, such as a constant, a range bound or a group
// key. Type.Kind() determines which field is used.
type Value struct {
	Type schema.Type
	Null bool
	I    int64 // bool (0/1), int32, int64
	F    float64
	B    []byte // bytes, or the digits of a numeric that does not fit D; read-only
	D    Decimal
	Iv   Interval
	List *Vector
}

// NullValue returns NULL of type t.
func NullValue(t schema.Type) Value { return Value{Type: t, Null: true} }

// BoolValue returns a boolean.
func BoolValue(b bool) Value {
	v := Value{Type: schema.Bool}
	if b {
		v.I = 1
	}
	return v
}

// IntValue returns an integer-kind value (also dates, timestamps, scaled numerics) of type t.
func IntValue(t schema.Type, i int64) Value { return Value{Type: t, I: i} }

// FloatValue returns a float of type t.
func FloatValue(t schema.Type, f float64) Value { return Value{Type: t, F: f} }

// TextValue returns a text value.
func TextValue(s string) Value { return Value{Type: schema.Text, B: []byte(s)} }

// BytesValue returns a bytes-kind value of type t that shares b.
func BytesValue(t schema.Type, b []byte) Value { return Value{Type: t, B: b} }

// DecimalValue returns an unconstrained numeric.
func DecimalValue(d Decimal) Value { return Value{Type: schema.Numeric, D: d} }

// Interval is PostgreSQL's interval: the three parts do not carry into each other.
type Interval struct {
	Months int32
	Days   int32
	Micros int64
}

// Batch is N rows as columns. All vectors have N rows.
type Batch struct {
	N    int
	Cols []*Vector
}

// VariableBytes returns the memory that x takes in a vector beyond the fixed width of its row: the bytes of a string,
// or the elements of an array. It depends only on the value, not on the vector that holds it.
func (x Value) VariableBytes() int64 {
	switch {
	case x.Null:
		return 0
	case x.List == nil:
		return int64(len(x.B))
	}
	n := int64(x.List.N) * RowWidth(x.List.Type)
	if kind := x.List.Kind(); kind == schema.KindBytes || kind == schema.KindList {
		for i := range x.List.N {
			n += x.List.Value(i).VariableBytes()
		}
	}
	return n
}

// RowWidth returns the memory that every row of a vector of type t takes, in bytes.
func RowWidth(t schema.Type) int64 {
	switch t.Kind() {
	case schema.KindBool:
		return 1
	case schema.KindInt64, schema.KindFloat64:
		return 8
	case schema.KindInterval:
		return 16
	case schema.KindDecimal:
		return 24
	}
	return 4
}
