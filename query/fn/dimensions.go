package fn

import (
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// A multidimensional array is stored as an array of equally long arrays, and its type records the
// number of dimensions. PostgreSQL uses one type for any number of dimensions, so a literal takes
// the dimensions that it is written with.

// LiteralType returns an array type with the dimensions of a literal.
func LiteralType(s []byte, t schema.Type) schema.Type {
	if !t.List || t.More > 0 {
		return t
	}
	p := listParser{s: string(s)}
	p.skipBounds()
	n := -1
	for p.space(); p.take('{'); p.space() {
		n++
	}
	t.More = uint8(max(min(n, schema.MaxDimensions-1), 0))
	return t
}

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

// DimensionLength returns the length of a dimension, numbered from 1, or 0 if there is no such dimension.
func DimensionLength(l *column.Vector, dimension int32) int32 {
	d := Lengths(l)
	if dimension < 1 || int(dimension) > len(d) {
		return 0
	}
	return int32(d[dimension-1])
}

var errRagged = sqlerr.New("2202E", "multidimensional arrays must have array expressions with matching dimensions")

// CheckShape returns an error if the subarrays of l are NULL or differ in length.
func CheckShape(l *column.Vector) error {
	if !l.Type.List {
		return nil
	}
	for i := range l.N {
		if l.IsNull(i) {
			return errRagged
		}
		x := l.Value(i).List
		if i > 0 && x.N != l.Value(0).List.N {
			return errRagged
		}
		if err := CheckShape(x); err != nil {
			return err
		}
	}
	return nil
}

// formatBounds formats the dimensions of an array, such as [1:2][1:3].
func formatBounds(l *column.Vector, first int32) string {
	var b strings.Builder
	for _, n := range Lengths(l) {
		b.WriteString("[" + strconv.FormatInt(int64(first), 10) + ":" + strconv.FormatInt(int64(first)+int64(n)-1, 10) + "]")
	}
	return b.String()
}

// ErrMixedDimensions rejects an array where one with another number of dimensions is expected. In
// PostgreSQL the dimensions belong to the value, but here they belong to the type.
func ErrMixedDimensions() error {
	return sqlerr.Unsupported("mixing arrays with different numbers of dimensions")
}
