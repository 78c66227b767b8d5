package mathfn

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// fuseWithDivision lets f, which rounds a numeric to an integer, compute f(x / y) in one step.
// Numeric division alone cannot use scaled int64 arithmetic, because each quotient has its own
// scale. The rounded quotient always has scale 0, so it can.
func fuseWithDivision(r *fn.Registry, f *fn.Func, mode column.Rounding, round func(column.Numeric) column.Numeric) {
	op := numericOp{
		narrow: func(x, y column.Decimal) (column.Decimal, error) {
			q, err := divDecimal(x, y)
			if err != nil {
				return q, err
			}
			q, ok := q.Round(0, mode)
			return q, errIf(!ok, column.ErrNumericOverflow)
		},
		wide: func(x, y column.Numeric) (column.Numeric, error) {
			q, err := divNumeric.wide(x, y)
			if err != nil || q.IsSpecial() {
				return q, err
			}
			return round(q), nil
		},
	}
	i := slices.IndexFunc(r.Base["/"], func(o fn.Overload) bool { return o.Func.Ret == schema.Numeric })
	division := r.Base["/"][i].Func
	fused := *division
	fused.Eval = fn.Rowwise(&fused, op.row)
	fused.Scaled = func(args []*column.Vector, n int, out *column.Vector) bool {
		return scaledRoundedQuotient(args[0], args[1], mode, fn.ResetValues[int64](out, schema.ScaledNumeric(0), n))
	}
	f.Fused = map[*fn.Func]*fn.Func{division: &fused}
}

// maxExactOperand is the largest integer operand for which double rounding is harmless: rounding
// the result of the numeric division n/d gives the same integer as rounding the exact quotient. The
// division error is at most n/d × 10^-16 / 2. That is less than 1/(2d), the minimum distance
// between n/d and any other multiple of 1/2.
const maxExactOperand = 1e16 - 1

// scaledRoundedQuotient sets dst to the rounded quotients of scaled integers. It returns false unless
// y is a positive constant and the operands, at a common scale, are within maxExactOperand.
func scaledRoundedQuotient(x, y *column.Vector, mode column.Rounding, dst []int64) bool {
	up := int(y.Type.Scale) - int(x.Type.Scale)
	if x.Const || !y.Const || !x.Type.IsScaled() || !y.Type.IsScaled() || max(up, -up) >= len(column.PowersOfTen) {
		return false
	}
	xFactor, yFactor := column.PowersOfTen[max(up, 0)], column.PowersOfTen[max(-up, 0)]
	if y.Int64s[0] <= 0 || y.Int64s[0] > maxExactOperand/yFactor {
		return false
	}
	return roundQuotients(dst, x.Int64s, xFactor, y.Int64s[0]*yFactor, mode)
}

// scaledRound returns Func.Scaled for a function that rounds a numeric. Its optional second argument is
// the scale of the result, which must be a constant that adds no digits.
func scaledRound(mode column.Rounding) func(args []*column.Vector, n int, out *column.Vector) bool {
	return func(args []*column.Vector, n int, out *column.Vector) bool {
		x, scale := args[0], 0
		if len(args) > 1 {
			if !args[1].Const {
				return false
			}
			scale = int(args[1].Int32s[0])
		}
		dropped := int(x.Type.Scale) - scale
		if x.Const || !x.Type.IsScaled() || scale < 0 || dropped < 0 || dropped >= len(column.PowersOfTen) {
			return false
		}
		dst := fn.ResetValues[int64](out, schema.ScaledNumeric(uint8(scale)), n)
		return roundQuotients(dst, x.Int64s, 1, column.PowersOfTen[dropped], mode)
	}
}

// roundQuotients sets dst[i] to src[i]·factor / d, rounded to an integer, for 0 < d ≤ 10^18. It returns false
// if a dividend exceeds maxExactOperand.
func roundQuotients(dst, src []int64, factor, d int64, mode column.Rounding) bool {
	limit := maxExactOperand / factor
	// The division below truncates toward zero. To round in another mode, first add a bias to the
	// dividend: bias[0] if the dividend is non-negative, and bias[1] if it is negative.
	bias := [...][2]int64{
		column.RoundHalfAway: {d / 2, -d / 2}, column.RoundTowardZero: {},
		column.RoundFloor: {0, 1 - d}, column.RoundCeiling: {d - 1, 0},
	}[mode]
	for i, n := range src[:len(dst)] {
		if n < -limit || n > limit {
			return false
		}
		dst[i] = n*factor + bias[uint64(n)>>63]
	}
	if d > 1 {
		divideByConstant(dst, dst, uint64(d), false)
	}
	return true
}
