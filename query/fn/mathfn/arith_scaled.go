package mathfn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// This file implements Func.Scaled for arithmetic: numerics of one scale are computed as int64, for
// example prices as cents.

// scaledArith returns Func.Scaled for op. A sum has the larger scale of its operands, and a product
// the sum of their scales.
func scaledArith(op ArithOp) func(args []*column.Vector, n int, out *column.Vector) bool {
	return func(args []*column.Vector, n int, out *column.Vector) bool {
		a, b := args[0], args[1]
		if op == OpMul {
			scale := int(a.Type.Scale) + int(b.Type.Scale)
			return scale <= column.MaxDecimalScale && resizeScaled(out, uint8(scale), n) &&
				kernel.MulExact(out.Int64s, int64Operand(a), int64Operand(b))
		}
		scale := max(a.Type.Scale, b.Type.Scale)
		resizeScaled(out, scale, n)
		x, ok := scaledOperand(a, scale, out)
		y, fits := scaledOperand(b, scale, out)
		if !ok || !fits {
			return false
		}
		if op == OpSub {
			return !kernel.SubInt64(out.Int64s, x, y)
		}
		return !kernel.AddInt64(out.Int64s, x, y)
	}
}

// resizeScaled resets out to n numerics of the given scale, and always returns true. It leaves one
// extra element of capacity, in which scaledOperand stores a rescaled constant.
func resizeScaled(out *column.Vector, scale uint8, n int) bool {
	out.Reset(schema.ScaledNumeric(scale))
	out.Resize(n + 1)
	out.N, out.Int64s = n, out.Int64s[:n]
	return true
}

// scaledOperand rescales the values of v to scale, which must not be less than the scale of v. It
// returns false on overflow. Rescaled values are stored in out; a rescaled constant uses the extra
// element that resizeScaled left after the rows.
func scaledOperand(v *column.Vector, scale uint8, out *column.Vector) ([]int64, bool) {
	vals, up := int64Operand(v), int(scale-v.Type.Scale)
	switch {
	case up == 0:
		return vals, true
	case up >= len(column.PowersOfTen):
		return nil, false
	case !v.Const:
		return out.Int64s, kernel.MulExact(out.Int64s, vals, column.PowersOfTen[up:up+1])
	}
	room := out.Int64s[len(out.Int64s) : len(out.Int64s)+1]
	return room, kernel.MulExact(room, vals, column.PowersOfTen[up:up+1])
}

func scaledNeg(args []*column.Vector, n int, out *column.Vector) bool {
	resizeScaled(out, args[0].Type.Scale, n)
	zero := out.Int64s[n : n+1]
	zero[0] = 0
	return !kernel.SubInt64(out.Int64s, zero, int64Operand(args[0]))
}
