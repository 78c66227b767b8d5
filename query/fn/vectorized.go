package fn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Stride returns 0 for a constant vector and 1 otherwise, so that a loop can index either with
// i*stride without a branch.
func Stride(v *column.Vector) int {
	if v.Const {
		return 0
	}
	return 1
}

// ErrorIfLive returns err if bad is true for any of the n rows that is selected and has no NULL
// argument.
func ErrorIfLive(args []*column.Vector, sel column.Bitmap, n int, err error, bad func(i int) bool) error {
	for i := range n {
		if IsLive(args, sel, i) && bad(i) {
			return err
		}
	}
	return nil
}

// AnyNull reports whether any argument of a set-returning function is NULL.
func AnyNull(args []column.Value) bool {
	for _, a := range args {
		if a.Null {
			return true
		}
	}
	return false
}

// OneColumn wraps v as the result of a set-returning function.
func OneColumn(v *column.Vector) *column.Batch {
	return &column.Batch{N: v.N, Cols: []*column.Vector{v}}
}

// FixedWidth is the set of Go types that a vector stores in a plain slice.
type FixedWidth interface {
	bool | int32 | int64 | float32 | float64
}

// Values returns the value slice of v. T must match the vector's kind.
func Values[T FixedWidth](v *column.Vector) []T {
	var s any
	switch v.Kind() {
	case schema.KindBool:
		s = &v.Bools
	case schema.KindInt32:
		s = &v.Int32s
	case schema.KindInt64:
		s = &v.Int64s
	case schema.KindFloat32:
		s = &v.Float32s
	default:
		s = &v.Float64s
	}
	return *s.(*[]T)
}

// ResetValues resets out to n values of type t and returns its value slice.
func ResetValues[T FixedWidth](out *column.Vector, t schema.Type, n int) []T {
	out.Reset(t)
	out.Resize(n)
	return Values[T](out)
}
