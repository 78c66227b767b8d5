package kernel

import (
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
)

// CompareDecimals compares two vectors of kind Decimal. It sets out[i] to results[0], [1] or [2] if
// row i of a is less than, equal to or greater than row i of b, and to false if either is NULL.
func CompareDecimals(out []bool, a, b *column.Vector, results [3]bool) {
	stepA, stepB := int(b2u(!a.Const)), int(b2u(!b.Const))
	for i := range out {
		if a.Nulls.Get(i*stepA) || b.Nulls.Get(i*stepB) {
			out[i] = false
			continue
		}
		x, y, sign := &a.Decimals[i*stepA], &b.Decimals[i*stepB], 1
		if x.Scale > y.Scale {
			x, y, sign = y, x, -1
		}
		up := y.Scale - x.Scale
		// Fall back to the general comparison if x cannot be rescaled in 128 bits. The first test
		// catches NaN, infinities and arbitrary-precision values, which are marked by scales above
		// the maximum.
		if y.Scale > column.MaxDecimalScale || int(up) >= len(rescalings) || !x.Coef.IsInt64() || !rescalings[up].fits(int64(x.Coef.Lo)) {
			out[i] = results[1+max(-1, min(CompareRows(a, i, b, i), 1))]
			continue
		}
		factor := rescalings[up].factor
		hi, lo := bits.Mul64(x.Coef.Lo, factor.Lo)
		hi += x.Coef.Lo*uint64(factor.Hi) + uint64(x.Coef.Hi)*factor.Lo
		// The outcome is unpredictable, so subtract instead of branching.
		lo, less := bits.Sub64(lo, y.Coef.Lo, 0)
		hi, less = bits.Sub64(hi^1<<63, uint64(y.Coef.Hi)^1<<63, less)
		out[i] = results[1+sign*(int(b2u(hi|lo != 0))-2*int(less))]
	}
}

// rescaling holds the power of ten that raises a coefficient to a larger scale. limit is the
// largest absolute coefficient for which the product still fits in 38 digits.
type rescaling struct {
	factor column.Int128
	limit  int64
}

func (r *rescaling) fits(x int64) bool { return -r.limit <= x && x <= r.limit }

// rescalings[n] holds the factor and the overflow limit for multiplying a coefficient by 10^n.
var rescalings = func() (all [39]rescaling) {
	for n := range all {
		all[n].factor, _ = dividePowerOfTen(n, 1)
		all[n].limit = column.PowersOfTen[min(38-n, 18)]
	}
	return all
}()
