package segment

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Widen returns v as type t. It supports every change that schema.Widens allows, because ALTER TABLE
// leaves the old type in existing segments. Types with the same representation are only relabeled, so the
// result may share memory with v. Any other change returns ErrUnsupported.
func Widen(v *column.Vector, t schema.Type) (*column.Vector, error) {
	out := *v
	out.Type = t
	switch {
	case v.Kind() == t.Kind() && v.Type.Elem().Kind() == t.Elem().Kind() && sameScale(v.Type, t) && !schema.Rescales(v.Type, t):
		return &out, nil
	case !schema.Widens(v.Type, t):
		return nil, Unsupportedf("cannot convert a column from type %v to type %v", v.Type, t)
	case t.List:
		var err error
		out.Elems, err = Widen(v.Elems, t.Elem())
		return &out, err
	case schema.Rescales(v.Type, t):
		return rescale(v, t)
	}
	return widenNumbers(v, t), nil
}

// rescale converts integers or numerics to a numeric type with at least as many decimal places.
func rescale(v *column.Vector, t schema.Type) (_ *column.Vector, err error) {
	out := column.New(t, v.N)
	for i := range v.N {
		x := v.Value(i)
		switch {
		case x.Null:
		case t.IsScaled():
			for range t.Scale - v.Type.Scale {
				x.I *= 10
			}
		case v.Kind() != schema.KindDecimal:
			x.D, err = column.DecimalFromInt64(x.I, v.Type.Scale).Rescale(t.Scale)
		case !x.D.IsSpecial():
			x.D, err = x.D.Rescale(t.Scale)
		}
		if err != nil {
			return nil, err
		}
		x.Type = t
		out.Append(x)
	}
	return out, nil
}

// widenNumbers converts integers, floats or scaled numerics to a type that holds them exactly.
func widenNumbers(v *column.Vector, t schema.Type) *column.Vector {
	out := column.New(t, v.N)
	for i := range v.N {
		x := v.Value(i)
		switch {
		case t.Kind() == schema.KindDecimal:
			x.D = column.DecimalFromInt64(x.I, v.Type.Scale)
		case v.Type.IsInteger() && !t.IsInteger():
			x.F = float64(x.I)
		}
		x.Type = t
		out.Append(x)
	}
	return out
}

// sameScale reports whether both types store numbers with the same decimal scale.
func sameScale(a, b schema.Type) bool {
	scaled := func(t schema.Type) bool { return t.ID == schema.TypeNumeric && t.Elem().Kind() == schema.KindInt64 }
	return !scaled(a) && !scaled(b) || a.Scale == b.Scale && scaled(a) == scaled(b)
}

// MissingValue returns the value that a column of type t has in a segment that lacks the column.
// encoded is the column's schema.Field.Missing.
func MissingValue(encoded string, t schema.Type) (column.Value, error) {
	v, err := column.DecodeMissing(encoded, t)
	if err != nil || v.Type == t {
		return v, err
	}
	one := column.New(v.Type, 1)
	one.Append(v)
	if one, err = Widen(one, t); err != nil {
		return v, err
	}
	return one.Value(0), nil
}
