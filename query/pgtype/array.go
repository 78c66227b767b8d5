package pgtype

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// A multidimensional array is stored as an array of equally long arrays, and its type records the
// number of dimensions. PostgreSQL uses one type for any number of dimensions, so a literal takes
// the dimensions that it is written with.

// Flat returns the innermost elements of an array, sharing its memory.
func Flat(l *column.Vector) *column.Vector {
	for l.Type.List {
		l = l.Elems.Slice(int(l.Offsets[0]), int(l.Offsets[l.N]))
	}
	return l
}

// Nest is the inverse of Flat: it arranges elements into an array with the given dimension lengths.
func Nest(l *column.Vector, lengths []int) *column.Vector {
	for i := len(lengths) - 1; i > 0; i-- {
		n := l.N / max(lengths[i], 1)
		out := &column.Vector{Type: l.Type.AsList(), N: n, Elems: l, Offsets: make([]uint32, n+1)}
		for k := range out.Offsets {
			out.Offsets[k] = uint32(k * lengths[i])
		}
		l = out
	}
	return l
}

// Lengths returns the length of each dimension of an array, or nil if the array is empty.
func Lengths(l *column.Vector) []int {
	if l.N == 0 {
		return nil
	}
	out := []int{l.N}
	if l.Type.List && !l.IsNull(0) {
		out = append(out, Lengths(l.Value(0).List)...)
	}
	return out
}

var errRagged = sqlerr.New("2202E", "multidimensional arrays must have array expressions with matching dimensions")

// CheckShape returns an error if the subarrays of l are NULL or empty, or differ in length within a dimension.
func CheckShape(l *column.Vector) error {
	for ; l.Type.List && l.N > 0; l = l.Elems.Slice(int(l.Offsets[0]), int(l.Offsets[l.N])) {
		length := l.Offsets[1] - l.Offsets[0]
		for i := range l.N {
			if l.IsNull(i) || l.Offsets[i+1]-l.Offsets[i] != length {
				return errRagged
			}
		}
		if length == 0 {
			return sqlerr.Unsupported("an array of empty arrays")
		}
	}
	return nil
}

// ErrMixedDimensions returns the error for an array that does not have the expected number of
// dimensions. In PostgreSQL the number of dimensions is a property of the value, but here it is
// part of the type.
func ErrMixedDimensions() error {
	return sqlerr.Unsupported("mixing arrays with different numbers of dimensions")
}

// ErrDimensions returns the error for an array whose number of dimensions differs from its
// column's.
func ErrDimensions() error {
	return sqlerr.Unsupported("storing an array in a column with a different number of dimensions").
		WithHint("To store two-dimensional arrays, change the column type, for example with ALTER TABLE … ALTER COLUMN … TYPE integer[][].")
}
