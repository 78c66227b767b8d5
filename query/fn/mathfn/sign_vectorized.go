package mathfn

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// absInts sets dst to the absolute values of src. It returns false if src contains lowest, the
// minimum of the SQL type, which overflows.
func absInts[T int32 | int64](dst, src []T, lowest T) bool {
	least := T(0)
	for i, x := range src[:len(dst)] {
		dst[i], least = max(x, -x), min(least, x)
	}
	return least > lowest
}

// negateInts is like absInts for negation.
func negateInts[T int32 | int64](dst, src []T, lowest T) bool {
	least := T(0)
	for i, x := range src[:len(dst)] {
		dst[i], least = -x, min(least, x)
	}
	return least > lowest
}

// signEval returns the function that applies absInts or negateInts to the integer type t.
func signEval[T int32 | int64](t schema.Type, lowest T, apply func(dst, src []T, lowest T) bool) fn.EvalFunc {
	return func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		src := fn.Values[T](args[0].Flatten())
		if apply(fn.ResetValues[T](out, t, n), src, lowest) {
			return nil
		}
		return fn.ErrorIfLive(args, sel, n, pgtype.IntRangeError(t), func(i int) bool { return src[i] == lowest })
	}
}

func scaledAbs(args []*column.Vector, n int, out *column.Vector) bool {
	v := args[0].Flatten()
	return absInts(fn.ResetValues[int64](out, schema.ScaledNumeric(v.Type.Scale), n), v.Int64s, math.MinInt64)
}
