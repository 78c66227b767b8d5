package agg

import (
	"encoding/binary"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// An intern table keeps one representation of equal values, such as '1 mon' and '30 days', or 1.0 and 1.00.
// An aggregate must return values of its own group, so groups do not share the entries of such types.
// Floats are not interned, and -0 becomes 0.

// hasVariants reports whether equal values of any of the types can differ in more than the sign of a zero.
func hasVariants(types ...schema.Type) bool {
	return slices.ContainsFunc(types, func(t schema.Type) bool {
		return t.Kind() == schema.KindInterval || kernel.IsStructured(t) || t.Kind() == schema.KindDecimal && t.Precision == 0
	})
}

// startInternKey empties key and, if groups must not share entries, appends the group's number.
func startInternKey(key []byte, perGroup bool, group uint32) []byte {
	if !perGroup {
		return key[:0]
	}
	return binary.LittleEndian.AppendUint32(key[:0], group)
}
