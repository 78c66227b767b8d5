package kernel

import (
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
)

// divSmall is DivDecimal for coefficients below 10^18, with one 128-by-64-bit division. ok is false
// for other operands. Both must be finite, and b must not be zero.
func divSmall(a, b column.Decimal) (q column.Decimal, ok bool) {
	x, smallA := smallMagnitude(a)
	y, smallB := smallMagnitude(b)
	if !smallA || !smallB {
		return q, false
	}
	wa, fa := smallWeight(x, int(a.Scale))
	wb, fb := smallWeight(y, int(b.Scale))
	scale := divScale(wa, fa, wb, fb, int(a.Scale), int(b.Scale))
	up := scale + int(b.Scale) - int(a.Scale)
	if up < 0 || up > 18 || scale > column.MaxDecimalScale {
		return q, false
	}
	hi, lo := bits.Mul64(x, uint64(column.PowersOfTen[up]))
	lo, carry := bits.Add64(lo, y/2, 0) // rounds half away from zero
	hi += carry
	var top uint64
	if hi >= y {
		top, hi = hi/y, hi%y
	}
	lo, _ = bits.Div64(hi, lo, y)
	coef := column.Int128{Hi: int64(top), Lo: lo}
	if a.Coef.Hi != b.Coef.Hi {
		coef = coef.Neg()
	}
	return column.Decimal{Coef: coef, Scale: uint8(scale)}, true
}

// smallMagnitude returns the absolute value of d's coefficient, and whether it is from 1 to 10^18-1.
func smallMagnitude(d column.Decimal) (uint64, bool) {
	x := int64(d.Coef.Lo)
	u := uint64(max(x, -x))
	return u, d.Coef.Hi == x>>63 && u-1 < 1e18-1 && !d.IsWide()
}

// smallWeight is decimalWeight for the result of smallMagnitude.
func smallWeight(x uint64, scale int) (w, first int) {
	n := bits.Len64(x) * 1233 >> 12 // 1233/4096 approximates log10(2)
	if x >= uint64(column.PowersOfTen[n]) {
		n++
	}
	exp := n - 1 - scale
	keep := exp&3 + 1
	if n > keep {
		return exp >> 2, int(x / uint64(column.PowersOfTen[n-keep]))
	}
	return exp >> 2, int(x) * int(column.PowersOfTen[keep-n])
}
