package kernel

import (
	"bytes"
	"math"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Each record carries its own field types, so the records of one column can differ in them. Fields of one class, such
// as all numbers, compare by value. Comparison operators reject fields of different classes. A key cannot, because it
// sees only one record, so it orders them by class.

// classOf returns the same type for field types that compare by value.
func classOf(t schema.Type) schema.Type {
	switch base := t.Base(); {
	case base.IsInteger() || base.ID == schema.TypeFloat32 || base.ID == schema.TypeFloat64:
		t.ID = schema.TypeNumeric
	case base.IsText() && base.Kind() == schema.KindBytes && base.ID != schema.TypeChar: // char(n) ignores the other side's padding too
		t.ID = schema.TypeText
	}
	return schema.Type{ID: t.ID, List: t.List}
}

// CompareFields orders two fields of records as their keys do. It reports false if they have different classes.
func CompareFields(v, w column.Value) (order int, ok bool) {
	switch {
	case v.Null || w.Null:
		return int(b2u(v.Null)) - int(b2u(w.Null)), true
	case v.Type == w.Type:
		return CompareRows(column.NewConst(v, 1), 0, column.NewConst(w, 1), 0), true
	}
	return bytes.Compare(appendFieldKey(nil, v), appendFieldKey(nil, w)), classOf(v.Type) == classOf(w.Type)
}

// appendFieldKey appends an order key that is the same for equal values of one class. v is not NULL.
func appendFieldKey(dst []byte, v column.Value) []byte {
	var buf [32]byte
	switch kind := v.Type.Kind(); {
	case kind == schema.KindList:
		for i := range v.List.N {
			if e := v.List.Value(i); e.Null {
				dst = append(dst, 2)
			} else {
				dst = appendFieldKey(append(dst, 1), e)
			}
		}
		return append(dst, 0)
	case classOf(v.Type) != schema.Numeric, kind == schema.KindDecimal:
		return appendOrdered(dst, column.NewConst(v, 1), 0)
	case kind == schema.KindFloat32 || kind == schema.KindFloat64:
		if math.IsNaN(v.F) || math.IsInf(v.F, 0) {
			return appendFieldKey(dst, column.NumericValue(schema.Numeric, column.Special(v.F)))
		}
		if v.F == math.Trunc(v.F) && -1<<63 <= v.F && v.F < 1<<63 { // beyond 2^53, the shortest text is that of another integer
			return appendFieldKey(dst, column.IntValue(schema.Int64, int64(v.F)))
		}
		// The shortest text that identifies a float sorts like the float, and makes 0.1 equal to the numeric 0.1.
		mantissa, exponent, _ := bytes.Cut(strconv.AppendFloat(buf[:0], v.F, 'e', -1, 64), []byte("e"))
		whole, fraction, _ := bytes.Cut(mantissa, []byte("."))
		shift, _ := strconv.Atoi(string(exponent))
		return appendOrderedDigits(dst, append(whole, fraction...), len(fraction)-shift)
	case v.I == 0:
		return appendOrderedDecimal(dst, column.Decimal{})
	}
	return appendOrderedDigits(dst, strconv.AppendInt(buf[:0], v.I, 10), int(v.Type.Scale))
}

// KeyTypes tracks the field classes of a set of records, or of arrays of records. If they agree, a lookup by key gives
// the same result as the = operator, which could otherwise fail.
// The zero value is an empty set.
type KeyTypes struct {
	class  schema.Type
	fields []KeyTypes // nil until a record that is not NULL is added
}

// Add adds v to the set, and reports whether its classes agree with those of the values that were added before.
func (k *KeyTypes) Add(v column.Value) bool {
	class := classOf(v.Type)
	if k.class.ID == schema.TypeInvalid {
		k.class = class
	}
	return k.class == class && (class.ID != schema.TypeRecord || k.addFields(v))
}

func (k *KeyTypes) addFields(v column.Value) bool {
	if v.Null {
		return true
	}
	if v.Type.List {
		for i := range v.List.N {
			if !k.addFields(v.List.Value(i)) {
				return false
			}
		}
		return true
	}
	fields, err := column.Record(v.B)
	if k.fields == nil {
		k.fields = make([]KeyTypes, len(fields))
	}
	if err != nil || len(fields) != len(k.fields) {
		return false
	}
	for i, f := range fields {
		if !k.fields[i].Add(f.Value) {
			return false
		}
	}
	return true
}
