package kernel

import (
	"bytes"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// IsStructured reports whether values of t are stored as bytes but compare by their contents. For
// example, the jsonb values 1 and 1.0 are equal, and so are records that differ only in their field
// names. Such values must not be hashed, sorted or looked up in a dictionary by their stored bytes.
//
// bpchar without a length is structured, because its equal values can differ in their padding.
// Equal values of one type char(n) cannot.
func IsStructured(t schema.Type) bool {
	return (t.ID == schema.TypeJSONB || t.ID == schema.TypeRecord || t.ID == schema.TypeChar && t.Length == 0) && !t.List
}

// HasVariants reports whether equal values of t can differ in more than the sign of a floating-point zero, such as
// '1 mon' and '30 days', or 1.0 and 1.00.
func HasVariants(t schema.Type) bool {
	t = t.Base()
	return t.Kind() == schema.KindInterval || IsStructured(t) || t.Kind() == schema.KindDecimal && t.Precision == 0
}

// IsBytewise reports whether values of t are stored as bytes, and are equal only if those bytes are.
func IsBytewise(t schema.Type) bool { return t.Kind() == schema.KindBytes && !IsStructured(t) }

// SortsBytewise reports whether values of t sort like their stored bytes, and thus like the entries of a segment's
// dictionary. char(n) does not, because its order ignores the padding: 'a' is less than E'a\t', although a
// space is greater than a tab.
func SortsBytewise(t schema.Type) bool { return IsBytewise(t) && t.ID != schema.TypeChar }

// CompareBytes orders two values of type t, whose kind is schema.KindBytes.
func CompareBytes(t schema.Type, a, b []byte) int {
	if t.ID == schema.TypeChar {
		return bytes.Compare(bytes.TrimRight(a, " "), bytes.TrimRight(b, " "))
	}
	if IsStructured(t) && !bytes.Equal(a, b) {
		return compareStructured(t, a, b)
	}
	return bytes.Compare(a, b)
}

// keyBuffers holds scratch space for compareStructured, which sorts and array operators call once
// per pair of values.
var keyBuffers = sync.Pool{New: func() any { return new([]byte) }}

func compareStructured(t schema.Type, a, b []byte) int {
	buf := keyBuffers.Get().(*[]byte)
	defer keyBuffers.Put(buf)
	keyA := appendStructuredKey((*buf)[:0], t, a)
	*buf = appendStructuredKey(keyA, t, b)
	return bytes.Compare(keyA, (*buf)[len(keyA):])
}

// appendStructuredKey appends a self-delimiting key that defines both the order and the equality of a
// structured value.
func appendStructuredKey(dst []byte, t schema.Type, value []byte) []byte {
	switch t.ID {
	case schema.TypeJSONB:
		return jsonb.AppendOrderKey(dst, value)
	case schema.TypeChar:
		return appendOrderedBytes(dst, bytes.TrimRight(value, " "))
	}
	fields, err := column.Record(value)
	if err != nil {
		// A malformed record is ordered by its raw bytes. The error is reported when the value is
		// read.
		return appendOrderedBytes(dst, value)
	}
	for _, f := range fields {
		if f.Value.Null {
			dst = append(dst, 2)
			continue
		}
		class := classOf(f.Value.Type)
		dst = appendFieldKey(append(dst, 1, byte(class.ID), byte(b2u(class.List))), f.Value)
	}
	return append(dst, 0)
}
