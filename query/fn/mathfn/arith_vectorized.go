package mathfn

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// ArithOp is an arithmetic operator with a vectorized loop. The loop only records that some row
// overflowed. A second pass then checks whether that row is selected and non-NULL.
type ArithOp uint8

// The vectorized operators.
const (
	OpAdd ArithOp = iota
	OpSub
	OpMul
)

func registerFastArith(r *fn.Registry) {
	for _, op := range []struct {
		name  string
		op    ArithOp
		dec   numericOp
		small smallDecimalOp
	}{{"+", OpAdd, addNumeric, kernel.AddSmall}, {"-", OpSub, subNumeric, kernel.SubSmall}, {"*", OpMul, mulNumeric, kernel.MulSmall}} {
		n := op.name
		same := map[schema.Type]*fn.Func{
			schema.Int16:   r.Vec(n+"(int2,int2) int2", intArith(op.op, math.MinInt16, math.MaxInt16)),
			schema.Int32:   r.Vec(n+"(int4,int4) int4", intArith(op.op, math.MinInt32, math.MaxInt32)),
			schema.Int64:   r.Vec(n+"(int8,int8) int8", int64Arith(op.op)),
			schema.Float32: r.Vec(n+"(float4,float4) float4", float32Arith(op.op)),
			schema.Float64: r.Vec(n+"(float8,float8) float8", float64Arith(op.op)),
		}
		numeric := r.Row(n+"(numeric,numeric) numeric", op.dec.row)
		numeric.Eval, numeric.Scaled = decimalArith(op.dec, op.small, numeric.Eval), scaledArith(op.op)
		registerCrossPairs(r, same)
	}
}

// intArith implements op for smallint or integer, whose bounds are lo and hi.
func intArith(op ArithOp, lo, hi int64) fn.EvalFunc {
	loop := map[ArithOp]func(dst, a, b []int32) bool{
		OpAdd: kernel.AddInt32, OpSub: kernel.SubInt32, OpMul: kernel.MulInt32,
	}[op]
	t := schema.Int32
	if hi == math.MaxInt16 {
		t = schema.Int16
	}
	return func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(t)
		out.Resize(n)
		a, b, sa, sb := args[0].Int32s, args[1].Int32s, fn.Stride(args[0]), fn.Stride(args[1])
		if !loop(out.Int32s, int32Operand(args[0]), int32Operand(args[1])) && (t == schema.Int32 || inRange(out.Int32s, lo, hi)) {
			return nil
		}
		return fn.ErrorIfLive(args, sel, n, pgtype.IntRangeError(t), func(i int) bool {
			x := op.apply(int64(a[i*sa]), int64(b[i*sb]))
			return x < lo || x > hi
		})
	}
}

// inRange reports whether all values are in [lo, hi].
func inRange(values []int32, lo, hi int64) bool {
	if len(values) == 0 {
		return true
	}
	least, most := kernel.MinMaxInt32(values)
	return int64(least) >= lo && int64(most) <= hi
}

// int32Operand returns the values of v, or a single value if v is constant.
func int32Operand(v *column.Vector) []int32 {
	if v.Const {
		return v.Int32s[:1]
	}
	return v.Int32s
}

// apply computes the result, wrapping on overflow.
func (op ArithOp) apply(x, y int64) int64 {
	switch op {
	case OpAdd:
		return x + y
	case OpSub:
		return x - y
	}
	return x * y
}

// overflows reports whether x op y overflows int64.
func (op ArithOp) overflows(x, y int64) bool {
	switch op {
	case OpAdd:
		return pgtype.AddOverflows(x, y)
	case OpSub:
		return pgtype.SubOverflows(x, y)
	}
	return pgtype.MulOverflows(x, y)
}

func int64Arith(op ArithOp) fn.EvalFunc {
	loop := map[ArithOp]func(dst, a, b []int64) bool{
		OpAdd: kernel.AddInt64, OpSub: kernel.SubInt64, OpMul: kernel.MulInt64,
	}[op]
	return func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(schema.Int64)
		out.Resize(n)
		if !loop(out.Int64s, int64Operand(args[0]), int64Operand(args[1])) {
			return nil
		}
		a, b, sa, sb := args[0].Int64s, args[1].Int64s, fn.Stride(args[0]), fn.Stride(args[1])
		return fn.ErrorIfLive(args, sel, n, pgtype.IntRangeError(schema.Int64), func(i int) bool {
			return op.overflows(a[i*sa], b[i*sb])
		})
	}
}

// int64Operand returns the values of v, or a single value if v is constant.
func int64Operand(v *column.Vector) []int64 {
	if v.Const {
		return v.Int64s[:1]
	}
	return v.Int64s
}

// smallDecimalOp is the fast path of a numericOp. If it returns false, dst is undefined.
type smallDecimalOp func(dst, a, b *column.Decimal) bool

// decimalArith returns a vectorized form of op. It leaves the batch to rowwise if few rows are selected, or
// if a row fails or needs arbitrary precision.
func decimalArith(op numericOp, small smallDecimalOp, rowwise fn.EvalFunc) fn.EvalFunc {
	isNarrow := func(v *column.Vector) bool { return v.Kind() == schema.KindDecimal && !v.Wide() }
	return func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		if !isNarrow(args[0]) || !isNarrow(args[1]) || sel != nil && sel.Count() <= n/2 {
			return rowwise(ctx, args, n, sel, out)
		}
		out.Reset(schema.Numeric)
		out.Resize(n)
		a, b, sa, sb := args[0].Decimals, args[1].Decimals, fn.Stride(args[0]), fn.Stride(args[1])
		for i := range out.Decimals {
			dst := &out.Decimals[i]
			if small(dst, &a[i*sa], &b[i*sb]) {
				continue
			}
			if !fn.IsLive(args, sel, i) {
				*dst = column.Decimal{}
				continue
			}
			var err error
			if *dst, err = op.narrow(a[i*sa], b[i*sb]); err != nil {
				return rowwise(ctx, args, n, sel, out)
			}
		}
		return nil
	}
}

func float64Arith(op ArithOp) fn.EvalFunc {
	return func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(schema.Float64)
		out.Resize(n)
		a, b, sa, sb := args[0].Float64s, args[1].Float64s, fn.Stride(args[0]), fn.Stride(args[1])
		FloatLoop(op, a, b, sa, sb, out.Float64s)
		return checkFloats(op, args, a, b, sa, sb, sel, out.Float64s)
	}
}

func float32Arith(op ArithOp) fn.EvalFunc {
	return func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(schema.Float32)
		out.Resize(n)
		a, b, sa, sb := args[0].Float32s, args[1].Float32s, fn.Stride(args[0]), fn.Stride(args[1])
		FloatLoop(op, a, b, sa, sb, out.Float32s)
		return checkFloats(op, args, a, b, sa, sb, sel, out.Float32s)
	}
}

// FloatLoop sets dst[i] to a[i*sa] op b[i*sb], without checking for overflow.
func FloatLoop[T float32 | float64](op ArithOp, a, b []T, sa, sb int, dst []T) {
	switch op {
	case OpAdd:
		for i := range dst {
			dst[i] = a[i*sa] + b[i*sb]
		}
	case OpSub:
		for i := range dst {
			dst[i] = a[i*sa] - b[i*sb]
		}
	case OpMul:
		for i := range dst {
			dst[i] = a[i*sa] * b[i*sb]
		}
	}
}

// checkFloats detects overflow and underflow as PostgreSQL does: an infinite result from finite
// operands, or a zero product of nonzero operands.
func checkFloats[T float32 | float64](op ArithOp, args []*column.Vector, a, b []T, sa, sb int, sel column.Bitmap, dst []T) error {
	for i, z := range dst {
		if z-z == 0 && (z != 0 || op != OpMul) {
			continue
		}
		x, y := float64(a[i*sa]), float64(b[i*sb])
		if !fn.IsLive(args, sel, i) {
			continue
		}
		if _, err := checkFloat(float64(z), x, y, op != OpMul || x == 0 || y == 0); err != nil {
			return err
		}
	}
	return nil
}
