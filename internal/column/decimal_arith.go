package column

import (
	"math"
	"strconv"
)

// This file implements exact Decimal arithmetic in fixed-width integers, without allocating. An
// operation returns false if an operand is NaN or infinite, or if an operand or the result has more
// than 38 digits. The caller then falls back to the arbitrary-precision Numeric, which gives the
// same digits.

// Rounding is the direction in which an inexact result is rounded.
type Rounding uint8

// The rounding modes of SQL's round, trunc, floor and ceil.
const (
	RoundHalfAway Rounding = iota
	RoundTowardZero
	RoundFloor
	RoundCeiling
)

// isPlain reports whether d is a finite number whose digits are stored inline.
func (d Decimal) isPlain() bool { return d.Scale <= MaxDecimalScale }

// DigitCount returns the number of decimal digits of a, 0 for zero.
func (a Int128) DigitCount() int {
	u := a.abs()
	n := u.bitLen() * 1233 >> 12 // 1233/4096 approximates log10(2)
	if u.less(powersOfTen128[n]) {
		return n
	}
	return n + 1
}

// DropDigits returns |a| without its last n decimal digits, for 0 ≤ n ≤ 38.
func (a Int128) DropDigits(n int) Int128 {
	q, _ := div256(uint128{}, a.abs(), powersOfTen128[n])
	return q.signed(false)
}

// AppendDigits appends a in base 10, with a minus sign if it is negative.
func (a Int128) AppendDigits(dst []byte) []byte {
	if a.Hi < 0 {
		dst = append(dst, '-')
	}
	u := a.abs()
	if u.hi == 0 {
		return strconv.AppendUint(dst, u.lo, 10)
	}
	const zeros = "0000000000000000000"
	q, r := div256(uint128{}, u, powersOfTen128[len(zeros)])
	dst = strconv.AppendUint(dst, q.lo, 10)
	dst = append(dst, zeros[max(r.signed(false).DigitCount(), 1):]...)
	return strconv.AppendUint(dst, r.lo, 10)
}

// Mul returns d·o, whose scale is the sum of the operands' scales. It returns false if the
// operation needs arbitrary precision (Numeric).
func (d Decimal) Mul(o Decimal) (Decimal, bool) {
	high, low := d.Coef.abs().mul(o.Coef.abs())
	scale := int(d.Scale) + int(o.Scale)
	return Decimal{Coef: low.signed(d.Coef.Hi^o.Coef.Hi < 0), Scale: uint8(scale)},
		scale <= MaxDecimalScale && high.isZero() && low.fitsDecimal()
}

// Quo returns d/o rounded half away from zero to the given scale. It returns false if o is zero or
// the operation needs arbitrary precision (Numeric).
func (d Decimal) Quo(o Decimal, scale int) (Decimal, bool) {
	up := scale + int(o.Scale) - int(d.Scale)
	if !d.isPlain() || !o.isPlain() || scale < 0 || scale > MaxDecimalScale || up < 0 || up > 2*maxDigits {
		return Decimal{}, false
	}
	high, low := uint128{}, d.Coef.abs()
	if up > maxDigits {
		if high, low = low.mul(powersOfTen128[up-maxDigits]); !high.isZero() {
			return Decimal{}, false
		}
	}
	high, low = low.mul(powersOfTen128[min(up, maxDigits)])
	coef, ok := divRounded(high, low, o.Coef.abs(), d.Coef.Hi^o.Coef.Hi < 0, RoundHalfAway)
	return Decimal{Coef: coef, Scale: uint8(scale)}, ok
}

// Round rounds d to the given scale. It returns false if the operation needs arbitrary precision
// (Numeric).
func (d Decimal) Round(scale int, mode Rounding) (Decimal, bool) {
	up := scale - int(d.Scale)
	if !d.isPlain() || scale < 0 || scale > MaxDecimalScale || up < -maxDigits || up > maxDigits {
		return Decimal{}, false
	}
	if up >= 0 {
		return d.Mul(Decimal{Coef: powersOfTen128[up].signed(false), Scale: uint8(up)})
	}
	coef, ok := divRounded(uint128{}, d.Coef.abs(), powersOfTen128[-up], d.Coef.Hi < 0, mode)
	return Decimal{Coef: coef, Scale: uint8(scale)}, ok
}

// divRounded returns ±(high·2^128 + low) / d and whether it has at most 38 digits.
func divRounded(high, low, d uint128, negative bool, mode Rounding) (Int128, bool) {
	if !high.less(d) {
		return Int128{}, false
	}
	q, r := div256(high, low, d)
	if !q.fitsDecimal() {
		return Int128{}, false
	}
	var increment int64
	if mode == RoundHalfAway {
		if !r.less(d.sub(r)) {
			increment = 1
		}
	} else if mode != RoundTowardZero && negative == (mode == RoundFloor) && !r.isZero() {
		increment = 1
	}
	q = q.addInt64(increment)
	return q.signed(negative), q.fitsDecimal()
}

// Sqrt returns the square root of d, rounded to nearest at the given scale. It returns false if d
// is not positive or the operation needs arbitrary precision (Numeric). It handles roots of up to
// 25 digits.
func (d Decimal) Sqrt(scale int) (Decimal, bool) {
	up := 2*scale - int(d.Scale)
	if !d.isPlain() || d.Coef.Cmp(Int128{}) <= 0 || up < 0 || up > maxDigits {
		return Decimal{}, false
	}
	estimate := math.Sqrt(d.Coef.abs().approximate() * powersOfTen128[up].approximate())
	if estimate >= 0x1p85 {
		return Decimal{}, false
	}
	// Refine the float estimate of the root with integer arithmetic. The scaled operand (square)
	// has up to 170 bits, but only the residual, square minus root², is needed. The estimate has 50
	// correct bits, so the residual stays below 2^122 and computing it modulo 2^128 is exact.
	square := d.Coef.abs().mulLow(powersOfTen128[up])
	upper := int64(estimate * 0x1p-32)
	root := uint128{lo: uint64(upper)}.shiftLeft(32).addInt64(int64(estimate - float64(upper)*0x1p32))
	for {
		residual := square.sub(root.mulLow(root)).signed(false)
		distance, tooLarge := residual.abs(), residual.Hi < 0
		// The root is the nearest integer if and only if -root < residual ≤ root.
		if distance.less(root) || distance == root && !tooLarge {
			return Decimal{Coef: root.signed(false), Scale: uint8(scale)}, true
		}
		// Newton's method: move the root by residual / (2 × root), and by at least 1.
		step := max(int64(distance.approximate()/(2*estimate)+0.49), 1)
		if tooLarge {
			step = -step
		}
		root = root.addInt64(step)
	}
}

// NearestFloat64 returns the correctly rounded float64, whereas Float64 may round twice. d must not
// be stored out of line (see IsWide).
func (d Decimal) NearestFloat64() float64 {
	const exactPower = 22 // 10^22 is the largest power of ten that a float64 represents exactly
	u := d.Coef.abs()
	switch {
	case d.IsSpecial() || u.isZero() || u.hi == 0 && u.lo < 1<<53 && d.Scale <= exactPower:
		return d.Float64()
	case d.Scale > maxDigits:
		return NumericOf(d).Float64()
	}
	// Compute a quotient of 63 or 64 bits and record a remainder in its last (sticky) bit.
	divisor := powersOfTen128[d.Scale]
	exponent := u.bitLen() - divisor.bitLen() - 63
	u, divisor = u.shiftLeft(uint(128-u.bitLen())), divisor.shiftLeft(uint(128-divisor.bitLen()))
	q, r := div192(uint128{u.hi >> 1, u.hi<<63 | u.lo>>1}, u.lo<<63, divisor)
	if !r.isZero() {
		q |= 1
	}
	return math.Copysign(math.Ldexp(float64(q), exponent), float64(d.Coef.Hi))
}
