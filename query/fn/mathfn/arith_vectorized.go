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
		name string
		op   ArithOp
		dec  numericOp
	}{{"+", OpAdd, addNumeric}, {"-", OpSub, subNumeric}, {"*", OpMul, mulNumeric}} {
		n := op.name
		same := map[schema.Type]*fn.Func{
			schema.Int16:   r.Vec(n+"(int2,int2) int2", intArith(op.op, math.MinInt16, math.MaxInt16)),
			schema.Int32:   r.Vec(n+"(int4,int4) int4", intArith(op.op, math.MinInt32, math.MaxInt32)),
			schema.Int64:   r.Vec(n+"(int8,int8) int8", int64Arith(op.op)),
			schema.Float32: r.Vec(n+"(float4,float4) float4", float32Arith(op.op)),
			schema.Float64: r.Vec(n+"(float8,float8) float8", float64Arith(op.op)),
		}
		r.Row(n+"(numeric,numeric) numeric", op.dec.row).Scaled = scaledArith(op.op)
		registerCrossPairs(r, same)
	}
}

// intArith computes in int64 and checks the bounds of the narrower type.
func intArith(op ArithOp, lo, hi int64) fn.EvalFunc {
	t := schema.Int32
	if hi == math.MaxInt16 {
		t = schema.Int16
	}
	return func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(t)
		out.Resize(n)
		a, b, sa, sb := args[0].Int32s, args[1].Int32s, fn.Stride(args[0]), fn.Stride(args[1])
		if op.applyInt32s(out.Int32s, args[0], args[1], lo) <= uint64(hi-lo) {
			return nil
		}
		return fn.ErrorIfLive(args, sel, n, pgtype.IntRangeError(t), func(i int) bool {
			x := op.apply(int64(a[i*sa]), int64(b[i*sb]))
			return x < lo || x > hi
		})
	}
}

// applyInt32s sets dst to the truncated results. It returns the bitwise OR of their distances from lo, the
// minimum of their type. The range of a type is a power of two, so the OR is within it if all results are.
func (op ArithOp) applyInt32s(dst []int32, a, b *column.Vector, lo int64) (distances uint64) {
	switch {
	case b.Const && op == OpMul:
		return linearInt32s(dst, a.Flatten().Int32s, int64(b.Int32s[0]), 0, lo)
	case b.Const:
		return linearInt32s(dst, a.Flatten().Int32s, 1, op.apply(0, int64(b.Int32s[0])), lo)
	case a.Const && op == OpSub:
		return linearInt32s(dst, b.Int32s, -1, int64(a.Int32s[0]), lo)
	case a.Const:
		return op.applyInt32s(dst, b, a, lo)
	}
	x, y := a.Int32s[:len(dst)], b.Int32s[:len(dst)]
	for i := range dst {
		z := op.apply(int64(x[i]), int64(y[i]))
		dst[i], distances = int32(z), distances|uint64(z-lo)
	}
	return distances
}

// linearInt32s is like applyInt32s for the results factor·src[i] + offset.
func linearInt32s(dst, src []int32, factor, offset, lo int64) (distances uint64) {
	for i, x := range src[:len(dst)] {
		z := factor*int64(x) + offset
		dst[i], distances = int32(z), distances|uint64(z-lo)
	}
	return distances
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
