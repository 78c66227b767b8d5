package kernel

import (
	"math"
	"math/bits"
)

// The arithmetic kernels wrap around on overflow and report whether any row may have overflowed, in
// which case the caller rechecks each row. An operand of length 1 is broadcast to all rows.

// WidenInt32 sets dst[i] to src[i].
func WidenInt32(dst []int64, src []int32) {
	src = src[:len(dst)]
	for i := widenInt32Wide(dst, src); i < len(dst); i++ {
		dst[i] = int64(src[i])
	}
}

// stepOf returns the stride of an operand: 0 for a scalar and 1 for a column.
func stepOf[T any](v []T) int {
	if len(v) == 1 {
		return 0
	}
	return 1
}

// AddInt64 sets dst[i] to a[i] + b[i].
func AddInt64(dst, a, b []int64) (suspect bool) {
	n, suspect := addInt64Wide(dst, a, b)
	return addInt64(dst, a, b, n) || suspect
}

// addInt64 is the scalar loop of AddInt64, starting at row i.
func addInt64(dst, a, b []int64, i int) (suspect bool) {
	sa, sb := stepOf(a), stepOf(b)
	var over int64 // negative if any row overflowed
	for ; i < len(dst); i++ {
		x, y := a[i*sa], b[i*sb]
		s := x + y
		over |= (x ^ s) & (y ^ s)
		dst[i] = s
	}
	return over < 0
}

// SubInt64 sets dst[i] to a[i] - b[i].
func SubInt64(dst, a, b []int64) (suspect bool) {
	n, suspect := subInt64Wide(dst, a, b)
	return subInt64(dst, a, b, n) || suspect
}

func subInt64(dst, a, b []int64, i int) (suspect bool) {
	sa, sb := stepOf(a), stepOf(b)
	var over int64
	for ; i < len(dst); i++ {
		x, y := a[i*sa], b[i*sb]
		s := x - y
		over |= (x ^ y) & (x ^ s)
		dst[i] = s
	}
	return over < 0
}

// MulInt64 sets dst[i] to a[i]·b[i]. It reports possible overflow if any factor exceeds 32 bits.
func MulInt64(dst, a, b []int64) (suspect bool) {
	n, suspect := mulInt64Wide(dst, a, b)
	return mulInt64(dst, a, b, n) || suspect
}

func mulInt64(dst, a, b []int64, i int) (suspect bool) {
	sa, sb := stepOf(a), stepOf(b)
	var wide uint64
	for ; i < len(dst); i++ {
		x, y := a[i*sa], b[i*sb]
		wide |= uint64(x+1<<31) | uint64(y+1<<31)
		dst[i] = x * y
	}
	return wide >= 1<<32
}

// MulExact sets dst[i] to a[i]·b[i] and reports whether all products fit in an int64. It checks
// individual rows only if the operands' magnitudes allow an overflow. dst may alias a or b.
func MulExact(dst, a, b []int64) bool {
	a, b = a[:min(len(a), len(dst))], b[:min(len(b), len(dst))]
	if over, most := bits.Mul64(Magnitude(a), Magnitude(b)); over != 0 || most > math.MaxInt64 {
		if !productsFit(a, b, len(dst)) {
			return false
		}
	}
	MulInt64(dst, a, b)
	return true
}

func productsFit(a, b []int64, n int) bool {
	sa, sb := stepOf(a), stepOf(b)
	var over int64
	for i := range n {
		hi, lo := mulSigned(a[i*sa], b[i*sb])
		over |= hi ^ int64(lo)>>63
	}
	return over == 0
}

// mulSigned returns the product as a 128-bit number in two's complement.
func mulSigned(x, y int64) (hi int64, lo uint64) {
	h, lo := bits.Mul64(uint64(x), uint64(y))
	return int64(h) - x>>63&y - y>>63&x, lo
}

// AddInt32 sets dst[i] to a[i] + b[i].
func AddInt32(dst, a, b []int32) (suspect bool) {
	i, suspect := addInt32Wide(dst, a, b)
	var over int32
	for sa, sb := stepOf(a), stepOf(b); i < len(dst); i++ {
		x, y := a[i*sa], b[i*sb]
		s := x + y
		over |= (x ^ s) & (y ^ s)
		dst[i] = s
	}
	return suspect || over < 0
}

// SubInt32 sets dst[i] to a[i] - b[i].
func SubInt32(dst, a, b []int32) (suspect bool) {
	i, suspect := subInt32Wide(dst, a, b)
	var over int32
	for sa, sb := stepOf(a), stepOf(b); i < len(dst); i++ {
		x, y := a[i*sa], b[i*sb]
		s := x - y
		over |= (x ^ y) & (x ^ s)
		dst[i] = s
	}
	return suspect || over < 0
}

// MulInt32 sets dst[i] to a[i]·b[i].
func MulInt32(dst, a, b []int32) (suspect bool) {
	i, suspect := mulInt32Wide(dst, a, b)
	var wide uint64
	for sa, sb := stepOf(a), stepOf(b); i < len(dst); i++ {
		p := int64(a[i*sa]) * int64(b[i*sb])
		wide |= uint64(p + 1<<31)
		dst[i] = int32(p)
	}
	return suspect || wide >= 1<<32
}
