// Package kernel implements the inner loops of the query engine: filters, arithmetic, aggregation,
// hashing and sort keys over vectors, dictionary IDs and bitmaps. It does not depend on segments or
// plans.
//
// Hot kernels have SIMD variants, which internal/simd selects at run time. The scalar variant is
// the reference implementation.
package kernel

import (
	"encoding/binary"
	"math/bits"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
)

// And intersects dst with src, which has at least as many words.
func And(dst, src column.Bitmap) {
	src = src[:len(dst)]
	for i := andWide(dst, src); i < len(dst); i++ {
		dst[i] &= src[i]
	}
}

// Or sets dst to the union of dst and src. dst must have at least as many words as src.
func Or(dst, src column.Bitmap) {
	dst = dst[:len(src)]
	for i := orWide(dst, src); i < len(dst); i++ {
		dst[i] |= src[i]
	}
}

// AndNot removes src from dst; words that src lacks count as empty.
func AndNot(dst, src column.Bitmap) {
	n := min(len(dst), len(src))
	dst, src = dst[:n], src[:n]
	for i := andNotWide(dst, src); i < len(dst); i++ {
		dst[i] &^= src[i]
	}
}

// Not complements the first n bits of dst and clears the rest.
func Not(dst column.Bitmap, n int) {
	for i := range dst {
		dst[i] = ^dst[i]
	}
	Trim(dst, n)
}

// Trim clears the bits of dst at and beyond n.
func Trim(dst column.Bitmap, n int) {
	w := n >> 6
	if w >= len(dst) {
		return
	}
	dst[w] &= 1<<(uint(n)&63) - 1
	clear(dst[w+1:])
}

// Positions appends base plus the positions of the set bits to dst.
var Positions = positions

func positions(b column.Bitmap, base uint32, dst []uint32) []uint32 { return b.Positions(base, dst) }

// PackBools sets bit i of dst where b[i] holds and clears the other bits.
func PackBools(b []bool, dst column.Bitmap) {
	clear(dst)
	full := len(b) &^ 63
	for i := 0; i < full; i += 64 {
		var w uint64
		bytes := (*[64]byte)(unsafe.Pointer(&b[i]))
		for j := 0; j < 64; j += 8 {
			// Each byte is 0 or 1. The multiplication collects the eight bits in the top byte.
			w |= binary.LittleEndian.Uint64(bytes[j:j+8]) * 0x0102040810204080 >> 56 << j
		}
		dst[i>>6] = w
	}
	for i := full; i < len(b); i++ {
		dst[i>>6] |= b2u(b[i]) << (uint(i) & 63)
	}
}

// UnpackBools sets dst[i] to bit i of src.
func UnpackBools(src column.Bitmap, dst []bool) {
	for i := range dst {
		dst[i] = src[i>>6]>>(uint(i)&63)&1 != 0
	}
}

// b2u returns 1 for true and 0 for false. It compiles to a single instruction.
func b2u(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// CopyBits copies bits [from, from+n) of src to dst and clears the rest of dst. Bits beyond src
// read as zero.
func CopyBits(dst, src column.Bitmap, from, n int) {
	shift, w := uint(from)&63, from>>6
	for i := range dst {
		dst[i] = word(src, w+i) >> shift
		if shift != 0 {
			dst[i] |= word(src, w+i+1) << (64 - shift)
		}
	}
	Trim(dst, n)
}

func word(b column.Bitmap, i int) uint64 {
	if i < len(b) {
		return b[i]
	}
	return 0
}

// CountRange returns the number of set bits in [from, to).
func CountRange(b column.Bitmap, from, to int) int {
	to = min(to, 64*len(b))
	if from >= to {
		return 0
	}
	first, last := from>>6, (to-1)>>6
	head, tail := ^uint64(0)<<(uint(from)&63), ^uint64(0)>>(-uint(to)&63)
	if first == last {
		return bits.OnesCount64(b[first] & head & tail)
	}
	return bits.OnesCount64(b[first]&head) + b[first+1:last].Count() + bits.OnesCount64(b[last]&tail)
}

// FirstSet returns the position of the first set bit at or after from, or -1.
func FirstSet(b column.Bitmap, from int) int {
	i := from >> 6
	if i >= len(b) {
		return -1
	}
	w := b[i] >> (uint(from) & 63) << (uint(from) & 63)
	for w == 0 {
		if i++; i >= len(b) {
			return -1
		}
		w = b[i]
	}
	return i<<6 + bits.TrailingZeros64(w)
}

// AndTruth folds another argument into a three-valued conjunction: t and null
// are the bitmaps of TRUE and NULL so far, t2 and null2 those of the argument.
// FALSE wins over NULL.
func AndTruth(t, null, t2, null2 column.Bitmap) {
	for i := range t {
		possible := (t[i] | null[i]) & (t2[i] | null2[i])
		t[i] &= t2[i]
		null[i] = possible &^ t[i]
	}
}

// OrTruth folds another argument into a three-valued disjunction. TRUE wins
// over NULL.
func OrTruth(t, null, t2, null2 column.Bitmap) {
	for i := range t {
		t[i] |= t2[i]
		null[i] = (null[i] | null2[i]) &^ t[i]
	}
}

// NotTruth negates n three-valued rows: NULL stays NULL.
func NotTruth(t, null column.Bitmap, n int) {
	for i := range t {
		t[i] = ^(t[i] | null[i])
	}
	Trim(t, n)
}

// SetRange sets the bits from..to-1.
func SetRange(b column.Bitmap, from, to int) {
	for i := from; i < to; {
		if i&63 == 0 && i+64 <= to {
			b[i>>6] = ^uint64(0)
			i += 64
			continue
		}
		b.Set(i)
		i++
	}
}

// SetBits sets the bits with the given numbers.
func SetBits(b column.Bitmap, numbers []uint32) {
	for _, n := range numbers {
		b[n>>6] |= 1 << (n & 63)
	}
}
