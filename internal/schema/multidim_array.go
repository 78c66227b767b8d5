package schema

// Multidimensional arrays are stored as text, such as {{1,2},{3,4}}, so segments, streams and RPCs
// treat them as strings. The column type records the element type and dimensions, and queries see
// an array.

// MaxDimensions is how many dimensions an array has at most, as in PostgreSQL.
const MaxDimensions = 6

// NestedOf returns the type under which a column of the multidimensional array type t is stored. It
// is a TypeNested whose Length encodes the element type and the number of dimensions.
func NestedOf(t Type) Type {
	return Type{ID: TypeNested, Length: int32(t.ID) | int32(t.More)<<8}
}

// Array returns the multidimensional array type that a TypeNested column stores. ok is false for
// any other type.
func (t Type) Array() (array Type, ok bool) {
	if t.ID != TypeNested || t.Length == 0 {
		return t, false
	}
	return Type{ID: TypeID(t.Length & 0xff), List: true, More: uint8(t.Length >> 8 & 7)}, true
}
