package kernel

import (
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// DivSmall is the fast path of DivDecimal for finite, nonzero coefficients below 10^18, which need only a
// 128-by-64-bit division. It sets dst to a / b, or returns false for other operands.
func DivSmall(dst, a, b *column.Decimal) bool {
	x, smallA := smallMagnitude(*a)
	y, smallB := smallMagnitude(*b)
	if !smallA || !smallB || max(a.Scale, b.Scale) > column.MaxDecimalScale {
		return false
	}
	wa, fa := smallWeight(x, int(a.Scale))
	wb, fb := smallWeight(y, int(b.Scale))
	scale := divScale(wa, fa, wb, fb, int(a.Scale), int(b.Scale))
	up := scale + int(b.Scale) - int(a.Scale)
	if up > 18 && up < 36 && x < uint64(column.PowersOfTen[36-up]) {
		x, up = x*uint64(column.PowersOfTen[up-18]), 18
	}
	if up < 0 || up > 18 || scale > column.MaxDecimalScale {
		return false
	}
	dst.Coef, dst.Scale = scaledQuotient(x, up, y, a.Coef.Hi != b.Coef.Hi), uint8(scale)
	return true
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
	ranges := make([]dividendRange, 0, maxDividendRanges)
rows:
	for i := range dst {
		a := &src[i]
		if nulls.Get(i) {
			dst[i] = column.Decimal{}
			continue
		}
		x, isSmall := smallMagnitude(*a)
		for k := range ranges {
			if r := &ranges[k]; x-r.lo <= r.hi-r.lo && a.Scale == r.in && isSmall {
				dst[i].Coef, dst[i].Scale = r.quotient(x, y, a.Coef.Hi != b.Coef.Hi), r.out
				continue rows
			}
		}
		if a.IsWide() || a.IsSpecial() {
			return false
		}
		var err error
		if dst[i], err = DivDecimal(*a, b); err != nil {
			return false
		}
		if !isSmall {
			continue
		}
		if k := slices.IndexFunc(ranges, func(r dividendRange) bool { return r.in == a.Scale && r.out == dst[i].Scale }); k >= 0 {
			ranges[k].lo, ranges[k].hi = min(ranges[k].lo, x), max(ranges[k].hi, x)
		} else if len(ranges) < maxDividendRanges {
			r := dividendRange{lo: x, hi: x, in: a.Scale, out: dst[i].Scale}
			r.whole, r.rest = dividePowerOfTen(int(r.out)+int(b.Scale)-int(r.in), y)
			ranges = append(ranges, r)
		}
	}
	return true
}

const maxDividendRanges = 8

// dividendRange caches a range [lo, hi] of absolute dividend coefficients that all yield the same
// result scale when divided by a constant y. The result scale is monotonic in the dividend, so a
// dividend inside the range can skip both the scale computation and the overflow check.
type dividendRange struct {
	lo, hi  uint64
	in, out uint8 // scales of the dividend and the quotient
	// whole and rest are the quotient and remainder of 10^k / y, where y is the divisor's
	// coefficient and 10^k brings the result to scale out. For a dividend with coefficient x, the
	// result's coefficient is x·whole + x·rest/y. For divisors such as 8 or 1000, rest is zero, so
	// a multiplication suffices.
	whole column.Int128
	rest  uint64
}

// quotient returns the coefficient of x / y at scale r.out, rounded half away from zero. x and y
// are absolute values, and negative gives the sign of the result.
func (r *dividendRange) quotient(x, y uint64, negative bool) column.Int128 {
	hi, lo := bits.Mul64(x, r.whole.Lo)
	q := column.Int128{Hi: int64(hi + x*uint64(r.whole.Hi)), Lo: lo}
	if r.rest != 0 {
		hi, lo := bits.Mul64(x, r.rest)
		lo, carry := bits.Add64(lo, y/2, 0)
		lo, _ = bits.Div64(hi+carry, lo, y)
		q = q.Add(column.Int128{Lo: lo})
	}
	if negative {
		return q.Neg()
	}
	return q
}

// dividePowerOfTen returns the quotient and the remainder of 10^n / y. It requires y < 10^18 and a
// quotient that fits in an Int128.
func dividePowerOfTen(n int, y uint64) (q column.Int128, rest uint64) {
	q.Lo, rest = 1/y, 1%y
	for range n {
		q, _ = q.Mul(10)
		q, rest = q.Add(column.Int128{Lo: rest * 10 / y}), rest*10%y
	}
	return q, rest
}

// smallMagnitude returns the absolute value of d's coefficient, and whether it is from 1 to 10^18-1.
func smallMagnitude(d column.Decimal) (uint64, bool) {
	x := int64(d.Coef.Lo)
	u := uint64(max(x, -x))
	return u, d.Coef.Hi == x>>63 && u-1 < 1e18-1 && !d.IsWide()
}

// smallWeight is a faster decimalWeight for the value x × 10^-scale, where 0 < x < 10^18.
func smallWeight(x uint64, scale int) (w, first int) {
	w = -scale >> 2
	if x >= 1e15 { // make room for the padding
		x /= 1e4
		w++
	}
	// Pad the fraction to whole base-10,000 digits, and drop all digits but the first.
	for x *= uint64(column.PowersOfTen[-scale&3]); x >= 1e4; x /= 1e4 {
		w++
	}
	return w, int(x)
}
