package cmpfn

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// vectorizeChoice adds a fast path for two numbers or timestamps of the same type to f, which is
// greatest (sign 1), least (sign -1) or nullif (sign 0).
func vectorizeChoice(f *fn.Func, sign int) {
	rowwise := f.Eval
	f.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		isNullConst := func(v *column.Vector) bool { return v.Const && v.IsNull(0) }
		if len(args) != 2 || args[0].Type != args[1].Type || fn.AllConst(args) || isNullConst(args[0]) || isNullConst(args[1]) {
			return rowwise(ctx, args, n, sel, out)
		}
		switch a, b := args[0], args[1]; a.Type {
		case schema.Int16, schema.Int32, schema.Date:
			choose[int32](a, b, n, sign, out)
		case schema.Int64, schema.Timestamp, schema.TimestampTZ:
			choose[int64](a, b, n, sign, out)
		case schema.Float64:
			choose[float64](a, b, n, sign, out)
		case schema.Numeric:
			if a.Wide() || b.Wide() {
				return rowwise(ctx, args, n, sel, out)
			}
			chooseDecimals(a, b, n, sign, out)
		default:
			return rowwise(ctx, args, n, sel, out)
		}
		return nil
	}
}

// sortsAfter reports whether x > y in SQL's order, in which NaN is the largest number.
func sortsAfter[T int32 | int64 | float64](x, y T) bool {
	return !(x <= y) && !math.IsNaN(float64(y))
}

func choose[T int32 | int64 | float64](a, b *column.Vector, n, sign int, out *column.Vector) {
	xs, ys, xStride, yStride := fn.Values[T](a), fn.Values[T](b), fn.Stride(a), fn.Stride(b)
	dst := fn.ResetValues[T](out, a.Type, n)
	for i := range dst {
		x, y := xs[i*xStride], ys[i*yStride]
		switch {
		case b.Nulls.Get(i * yStride):
		case sign > 0 && sortsAfter(y, x), sign < 0 && sortsAfter(x, y):
			x = y
		case sign == 0 && !sortsAfter(x, y) && !sortsAfter(y, x):
			out.SetNull(i)
		}
		dst[i] = x
	}
	if a.Const {
		return
	}
	for i := kernel.FirstSet(a.Nulls, 0); i >= 0 && i < n; i = kernel.FirstSet(a.Nulls, i+1) {
		if dst[i] = ys[i*yStride]; sign == 0 || b.IsNull(i) {
			out.SetNull(i)
		}
	}
}

// chooseDecimals is choose for numerics of up to 38 digits. Of equal values it returns a, with its scale.
func chooseDecimals(a, b *column.Vector, n, sign int, out *column.Vector) {
	out.Reset(a.Type)
	out.Resize(n)
	xStride, yStride := fn.Stride(a), fn.Stride(b)
	for i := range out.Decimals {
		x, y := &a.Decimals[i*xStride], &b.Decimals[i*yStride]
		null := a.Nulls.Get(i * xStride)
		switch {
		case b.Nulls.Get(i * yStride):
		case sign == 0:
			null = null || x.Cmp(*y) == 0
		case null || sign*y.Cmp(*x) > 0:
			x, null = y, false
		}
		if out.Decimals[i] = *x; null {
			out.SetNull(i)
		}
	}
}
