//go:build goexperiment.simd && amd64

package kernel

import (
	"math/bits"
	"simd/archsimd"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

func load4(b []uint64) archsimd.Uint64x4 { return archsimd.LoadUint64x4Array((*[4]uint64)(b)) }

func andAVX2(dst, src []uint64) int {
	n := len(dst) &^ (wideWords - 1)
	for i := 0; i < n; i += wideWords {
		d, s := dst[i:i+wideWords], src[i:i+wideWords]
		load4(d).And(load4(s)).StoreArray((*[4]uint64)(d))
		load4(d[4:]).And(load4(s[4:])).StoreArray((*[4]uint64)(d[4:]))
	}
	archsimd.ClearAVXUpperBits()
	return n
}

func orAVX2(dst, src []uint64) int {
	n := len(dst) &^ (wideWords - 1)
	for i := 0; i < n; i += wideWords {
		d, s := dst[i:i+wideWords], src[i:i+wideWords]
		load4(d).Or(load4(s)).StoreArray((*[4]uint64)(d))
		load4(d[4:]).Or(load4(s[4:])).StoreArray((*[4]uint64)(d[4:]))
	}
	archsimd.ClearAVXUpperBits()
	return n
}

func andNotAVX2(dst, src []uint64) int {
	n := len(dst) &^ (wideWords - 1)
	for i := 0; i < n; i += wideWords {
		d, s := dst[i:i+wideWords], src[i:i+wideWords]
		load4(d).AndNot(load4(s)).StoreArray((*[4]uint64)(d))
		load4(d[4:]).AndNot(load4(s[4:])).StoreArray((*[4]uint64)(d[4:]))
	}
	archsimd.ClearAVXUpperBits()
	return n
}

// setBits maps a byte to the positions of its set bits, one position per byte. The table has a
// padding entry because each load reads two entries and uses the first.
var setBits = func() (t [257]uint64) {
	for b := range 256 {
		for n, rest := 0, uint8(b); rest != 0; n, rest = n+1, rest&(rest-1) {
			t[b] |= uint64(bits.TrailingZeros8(rest)) << (8 * n)
		}
	}
	return t
}()

// eightPositions returns base plus the positions of the set bits of m. The remaining lanes are
// unspecified.
func eightPositions(m uint8, base archsimd.Uint32x8) archsimd.Uint32x8 {
	return archsimd.LoadUint64x2Array((*[2]uint64)(setBits[m:])).ReshapeToUint8s().ExtendLo8ToUint32().Add(base)
}

// positionsAVX2 is like positionsAVX512, but uses a lookup table because AVX2 has no compress
// instruction.
func positionsAVX2(b column.Bitmap, base uint32, dst []uint32) []uint32 {
	dst = slices.Grow(dst, b.Count()+8)
	out, n := dst[:cap(dst)], len(dst)
	step := archsimd.BroadcastUint32x8(8)
	for i, w := range b {
		if w == 0 {
			continue
		}
		from := base + uint32(i)<<6
		if bits.OnesCount64(w) < compressBits {
			for ; w != 0; w &= w - 1 {
				out[n] = from + uint32(bits.TrailingZeros64(w))
				n++
			}
			continue
		}
		at := archsimd.BroadcastUint32x8(from)
		for range 8 {
			eightPositions(uint8(w), at).StoreArray((*[8]uint32)(out[n:]))
			n += bits.OnesCount8(uint8(w))
			at = at.Add(step)
			w >>= 8
		}
	}
	archsimd.ClearAVXUpperBits()
	return out[:n]
}
