package mathfn

import (
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// divFloat64s implements float8 division. Only a zero or non-finite quotient can be an error.
func divFloat64s(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
	dst := fn.ResetValues[float64](out, schema.Float64, n)
	a, b, sa, sb := args[0].Float64s, args[1].Float64s, fn.Stride(args[0]), fn.Stride(args[1])
	for i := range dst {
		x, y := a[i*sa], b[i*sb]
		z := x / y
		dst[i] = z
		if math.Abs(z) <= math.MaxFloat64 && (z != 0 || x == 0) || !fn.IsLive(args, sel, i) {
			continue
		}
		if _, err := divFloat(x, y); err != nil {
			return err
		}
	}
	return nil
}

// vectorizeIntDiv adds a fast path to f, an integer / or %, for a constant divisor greater than 1.
// Such a division can neither overflow nor divide by zero, so it needs no per-row checks.
func vectorizeIntDiv[T int32 | int64](f *fn.Func) {
	rowwise, modulo := f.Eval, f.Name == "%"
	f.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		if args[0].Const || !args[1].Const || args[1].IsNull(0) || fn.Values[T](args[1])[0] <= 1 {
			return rowwise(ctx, args, n, sel, out)
		}
		divideByConstant(fn.ResetValues[T](out, f.Ret, n), fn.Values[T](args[0]), uint64(fn.Values[T](args[1])[0]), modulo)
		return nil
	}
}

// divideByConstant sets dst to the quotients or remainders of src by d > 1. It multiplies by a
// reciprocal, which is exact for absolute values up to 2^63 (Granlund and Montgomery, "Division by
// Invariant Integers using Multiplication", theorem 4.2).
func divideByConstant[T int32 | int64](dst, src []T, d uint64, modulo bool) {
	shift := (bits.Len64(d-1) - 1) & 63
	reciprocal, _ := bits.Div64(1<<shift, d-1, d) // 2^(64+shift) / d, rounded up
	for i, x := range src[:len(dst)] {
		sign := int64(x) >> 63
		high, _ := bits.Mul64(uint64((int64(x)^sign)-sign), reciprocal)
		result := T((int64(high>>shift) ^ sign) - sign)
		if modulo {
			result = x - result*T(d)
		}
		dst[i] = result
	}
}
