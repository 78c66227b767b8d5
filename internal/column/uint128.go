package column

import "math/bits"

// uint128 is an unsigned 128-bit integer, used for the absolute value of a Decimal's coefficient.
type uint128 struct{ hi, lo uint64 }

// maxDigits is the precision of a Decimal.
const maxDigits = 38

// powersOfTen128 holds 10^i at index i.
var powersOfTen128 = func() (t [maxDigits + 1]uint128) {
	t[0].lo = 1
	for i := range t[1:] {
		t[i+1] = t[i].mulLow(uint128{lo: 10})
	}
	return t
}()

func (a Int128) abs() uint128 {
	if a.Hi < 0 {
		a = a.Neg()
	}
	return uint128{uint64(a.Hi), a.Lo}
}

// signed returns u or -u in two's complement.
func (u uint128) signed(negative bool) Int128 {
	x := Int128{Hi: int64(u.hi), Lo: u.lo}
	if negative {
		return x.Neg()
	}
	return x
}

func (u uint128) isZero() bool { return u.hi|u.lo == 0 }

func (u uint128) less(v uint128) bool {
	_, borrow := bits.Sub64(u.lo, v.lo, 0)
	_, borrow = bits.Sub64(u.hi, v.hi, borrow)
	return borrow != 0
}

func (u uint128) fitsDecimal() bool { return u.less(powersOfTen128[maxDigits]) }

func (u uint128) sub(v uint128) uint128 {
	lo, borrow := bits.Sub64(u.lo, v.lo, 0)
	return uint128{u.hi - v.hi - borrow, lo}
}

func (u uint128) addInt64(x int64) uint128 {
	lo, carry := bits.Add64(u.lo, uint64(x), 0)
	return uint128{u.hi + uint64(x>>63) + carry, lo}
}

func (u uint128) shiftLeft(n uint) uint128 {
	if n >= 64 {
		return uint128{hi: u.lo << (n - 64)}
	}
	return uint128{u.hi<<n | u.lo>>(64-n), u.lo << n}
}

func (u uint128) bitLen() int {
	if u.hi != 0 {
		return 64 + bits.Len64(u.hi)
	}
	return bits.Len64(u.lo)
}

// approximate returns u with a relative error of at most 2^-52.
func (u uint128) approximate() float64 { return float64(u.hi)*0x1p64 + float64(u.lo) }

// mulLow returns u·v modulo 2^128.
func (u uint128) mulLow(v uint128) uint128 {
	hi, lo := bits.Mul64(u.lo, v.lo)
	return uint128{hi + u.hi*v.lo + u.lo*v.hi, lo}
}

// mul returns the two halves of the 256-bit product u·v.
func (u uint128) mul(v uint128) (high, low uint128) {
	low.hi, low.lo = bits.Mul64(u.lo, v.lo)
	if u.hi|v.hi == 0 {
		return high, low
	}
	high.hi, high.lo = bits.Mul64(u.hi, v.hi)
	aHi, aLo := bits.Mul64(u.hi, v.lo)
	bHi, bLo := bits.Mul64(u.lo, v.hi)
	var carryA, carryB uint64
	low.hi, carryA = bits.Add64(low.hi, aLo, 0)
	high.lo, carryA = bits.Add64(high.lo, aHi, carryA)
	low.hi, carryB = bits.Add64(low.hi, bLo, 0)
	high.lo, carryB = bits.Add64(high.lo, bHi, carryB)
	high.hi += carryA + carryB
	return high, low
}

// div256 divides high·2^128 + low by d. It requires high < d, so that the quotient fits.
func div256(high, low, d uint128) (q, r uint128) {
	if d.hi == 0 {
		r.lo = low.hi
		if high.lo != 0 || low.hi >= d.lo {
			q.hi, r.lo = bits.Div64(high.lo, low.hi, d.lo)
		}
		q.lo, r.lo = bits.Div64(r.lo, low.lo, d.lo)
		return q, r
	}
	shift := uint(bits.LeadingZeros64(d.hi))
	d, high = d.shiftLeft(shift), high.shiftLeft(shift)
	high.lo |= low.hi >> (64 - shift)
	low = low.shiftLeft(shift)
	q.hi, r = div192(high, low.hi, d)
	q.lo, r = div192(r, low.lo, d)
	return q, uint128{r.hi >> shift, r.lo>>shift | r.hi<<(64-shift)}
}

// div192 divides high·2^64 + low by d, whose top bit must be set. It requires high < d. This is one
// step of Knuth's Algorithm D (TAOCP 4.3.1): the estimate of the quotient is at most 2 too large.
func div192(high uint128, low uint64, d uint128) (q uint64, r uint128) {
	q = 1<<64 - 1
	if high.hi < d.hi {
		q, _ = bits.Div64(high.hi, high.lo, d.hi)
	}
	productHigh, product := d.mul(uint128{lo: q})
	var carry uint64
	r.lo, carry = bits.Sub64(low, product.lo, 0)
	r.hi, carry = bits.Sub64(high.lo, product.hi, carry)
	// While the remainder is negative (its top word is nonzero), q is too large: decrement q and
	// add the divisor back.
	for top := high.hi - productHigh.lo - carry; top != 0; top += carry {
		q--
		r.lo, carry = bits.Add64(r.lo, d.lo, 0)
		r.hi, carry = bits.Add64(r.hi, d.hi, carry)
	}
	return q, r
}
