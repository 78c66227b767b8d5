package column

import (
	"math/bits"
	"slices"
)

// Bitmap is a dense set of row positions, 64 per word, least significant bit first. In Vector.Nulls
// a set bit means NULL; in a selection it means that the row is selected. Bits at and beyond the
// length are zero.
type Bitmap []uint64

// Words returns the number of 64-bit words that n bits need.
func Words(n int) int { return (n + 63) >> 6 }

// NewBitmap returns an empty bitmap for n bits.
func NewBitmap(n int) Bitmap { return make(Bitmap, Words(n)) }

// Get reports whether bit i is set; positions beyond the words are not set.
func (b Bitmap) Get(i int) bool {
	w := i >> 6
	return w < len(b) && b[w]>>(uint(i)&63)&1 != 0
}

// Set sets bit i, which must be in range.
func (b Bitmap) Set(i int) { b[i>>6] |= 1 << (uint(i) & 63) }

// Clear clears bit i, which must be in range.
func (b Bitmap) Clear(i int) { b[i>>6] &^= 1 << (uint(i) & 63) }

// Count returns the number of set bits.
func (b Bitmap) Count() int {
	n := 0
	for ; len(b) >= 4; b = b[4:] {
		n += bits.OnesCount64(b[0]) + bits.OnesCount64(b[1]) + bits.OnesCount64(b[2]) + bits.OnesCount64(b[3])
	}
	for _, w := range b {
		n += bits.OnesCount64(w)
	}
	return n
}

// Any reports whether a bit is set.
func (b Bitmap) Any() bool {
	for _, w := range b {
		if w != 0 {
			return true
		}
	}
	return false
}

var allSet = slices.Repeat(Bitmap{^uint64(0)}, 256)

// SetAll sets the first n bits and clears the rest.
func (b Bitmap) SetAll(n int) {
	full := min(n>>6, len(b))
	for rest := b[:full]; len(rest) > 0; {
		rest = rest[copy(rest, allSet):]
	}
	if clear(b[full:]); full < len(b) {
		b[full] = 1<<(uint(n)&63) - 1
	}
}

// Reset clears all bits.
func (b Bitmap) Reset() { clear(b) }

// Positions appends the positions of the set bits, plus base, to dst.
func (b Bitmap) Positions(base uint32, dst []uint32) []uint32 {
	for wi, w := range b {
		for w != 0 {
			dst = append(dst, base+uint32(wi<<6+bits.TrailingZeros64(w)))
			w &= w - 1
		}
	}
	return dst
}
