package kernel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// KeyTypes tracks the field types of a set of records, or of arrays of records. Each record carries its own field types,
// but its key omits them. Two keys therefore decide the equality of their records only if those types are alike.
// The zero value is an empty set.
type KeyTypes struct {
	class  schema.Type
	fields []KeyTypes // nil until a record that is not NULL is added
}

// Add adds v to the set, and reports whether its key is comparable with the keys of the values that were added before.
func (k *KeyTypes) Add(v column.Value) bool {
	class := keyClass(v.Type)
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

// keyClass returns the same type for field types whose equal values have equal keys; see comparableField.
func keyClass(t schema.Type) schema.Type {
	switch {
	case t.List && t.ID != schema.TypeRecord:
		return t
	case t.IsInteger() || t.ID == schema.TypeNumeric:
		return schema.Numeric
	case t.IsText() && t.Kind() == schema.KindBytes && t.ID != schema.TypeChar: // char(n) ignores the padding of the other side too
		return schema.Text
	}
	return schema.Type{ID: t.ID, List: t.List}
}
