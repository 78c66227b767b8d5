package fn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// This file implements Func.Scaled for arithmetic: numerics of one scale are computed as int64, for
// example prices as cents.

// scaledArith returns Func.Scaled for op. A sum has the larger scale of its operands, and a product
// the sum of their scales.
func scaledArith(op arithOp) func(args []*column.Vector, n int, out *column.Vector) bool {
	return func(args []*column.Vector, n int, out *column.Vector) bool {
		a, b := args[0], args[1]
		if op == opMul {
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
		if op == opSub {
			return !kernel.SubInt64(out.Int64s, x, y)
		}
		return !kernel.AddInt64(out.Int64s, x, y)
	}
}

// resizeScaled resets out to n numerics of one scale, with one spare element of capacity for
// scaledOperand.
func resizeScaled(out *column.Vector, scale uint8, n int) bool {
	out.Reset(schema.ScaledNumeric(scale))
	out.Resize(n + 1)
	out.N, out.Int64s = n, out.Int64s[:n]
	return true
}

// scaledOperand returns the values of v at a scale that is at least its own, or false on overflow.
// Rescaled values are stored in out; a rescaled constant uses the spare element after the rows.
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

// scaledCompare returns Func.Scaled for op. It handles operands of equal scale, and a constant with
// a smaller scale than the column.
func scaledCompare(op cmpOp) func(args []*column.Vector, n int, out *column.Vector) bool {
	return func(args []*column.Vector, n int, out *column.Vector) bool {
		a, b, op := args[0], args[1], op
		if a.Const && !b.Const {
			a, b, op = b, a, op.swapped()
		}
		y := b.Int64s
		if up := int(a.Type.Scale) - int(b.Type.Scale); up != 0 {
			if up < 0 || up >= len(column.PowersOfTen) || !b.Const || mulOverflows(y[0], column.PowersOfTen[up]) {
				return false
			}
			out.Reset(schema.Bool)
			out.Resize(n)
			compareConst(op, a.Int64s[:n], y[0]*column.PowersOfTen[up], out.Bools)
			return true
		}
		out.Reset(schema.Bool)
		out.Resize(n)
		compareSlices(op, a.Int64s, y, a.Const, b.Const, out.Bools)
		return true
	}
}
