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
	return column.Decimal{Coef: scaledQuotient(x, up, y, a.Coef.Hi != b.Coef.Hi), Scale: uint8(scale)}, true
}

// scaledQuotient returns ±x·10^up / y, rounded half away from zero.
func scaledQuotient(x uint64, up int, y uint64, negative bool) column.Int128 {
	hi, lo := bits.Mul64(x, uint64(column.PowersOfTen[up]))
	lo, carry := bits.Add64(lo, y/2, 0)
	hi += carry
	var top uint64
	if hi >= y {
		top, hi = hi/y, hi%y
	}
	lo, _ = bits.Div64(hi, lo, y)
	coef := column.Int128{Hi: int64(top), Lo: lo}
	if negative {
		return coef.Neg()
	}
	return coef
}

// DivByConstant sets dst[i] to DivDecimal(src[i], b), or to zero if the row is in nulls. It returns
// false, leaving dst undefined, if b is zero or large, or if a row needs arbitrary precision.
func DivByConstant(dst, src []column.Decimal, nulls column.Bitmap, b column.Decimal) bool {
	y, ok := smallMagnitude(b)
	if !ok || b.IsSpecial() {
		return false
	}
	// The scale of a quotient is monotonic in the dividend's magnitude. A dividend between two others
	// with the same scales therefore needs no computation of weights.
	type magnitudes struct {
		lo, hi  uint64
		in, out uint8 // scales of the dividend and the quotient
	}
	var byScale [column.MaxDecimalScale + 1]magnitudes
	last := &magnitudes{}
	for i := range dst {
		a := &src[i]
		if nulls.Get(i) {
			dst[i] = column.Decimal{}
			continue
		}
		x, isSmall := smallMagnitude(*a)
		if isSmall && a.Scale == last.in && last.lo <= x && x <= last.hi {
			dst[i].Coef, dst[i].Scale = scaledQuotient(x, int(last.out+b.Scale-last.in), y, a.Coef.Hi != b.Coef.Hi), last.out
			continue
		}
		if a.IsWide() || a.IsSpecial() {
			return false
		}
		if dst[i], ok = divSmall(*a, b); !ok {
			var err error
			if dst[i], err = DivDecimal(*a, b); err != nil {
				return false
			}
			continue
		}
		if last = &byScale[dst[i].Scale]; last.hi == 0 || last.in != a.Scale {
			*last = magnitudes{x, x, a.Scale, dst[i].Scale}
		}
		last.lo, last.hi = min(last.lo, x), max(last.hi, x)
	}
	return true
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
