package agg

import "encoding/binary"

// startInternKey empties key and, if groups must not share entries, appends the group's number.
//
// An intern table keeps one representation of equal values. An aggregate must return values of its own group, so
// groups do not share the entries of a type with kernel.HasVariants. Floats are not interned, and -0 becomes 0.
func startInternKey(key []byte, perGroup bool, group uint32) []byte {
	if !perGroup {
		return key[:0]
	}
	return binary.LittleEndian.AppendUint32(key[:0], group)
}
