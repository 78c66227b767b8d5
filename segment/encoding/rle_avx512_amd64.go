//go:build goexperiment.simd && amd64

package encoding

import (
	"math/bits"
	"simd/archsimd"
)

// prefixCounts holds the eight inclusive prefix popcounts of each byte value. The extra entry
// allows 16-byte loads, of which only the low half is used.
var prefixCounts = func() (t [257]uint64) {
	for b := range 256 {
		n := uint64(0)
		for i := range 8 {
			n += uint64(b>>i) & 1
			t[b] |= n << (8 * i)
		}
	}
	return t
}()

func loadCounts(m uint64) archsimd.Uint8x16 {
	return archsimd.LoadUint64x2Array((*[2]uint64)(prefixCounts[m&0xff:])).ReshapeToUint8s()
}

// expandRuns32AVX512 expands eight rows per permute. It reads up to runPad values past the last
// run.
func expandRuns32AVX512(dst, vals []uint32, starts *[blockWords]uint64, lo int) {
	if lo != 0 || len(dst) != BlockLen {
		expandRunsPlain(dst, vals, starts, lo)
		return
	}
	run := 0
	for i, w := range starts {
		out := (*[64]uint32)(dst[i*64:])
		for j := range 8 {
			at := loadCounts(w).ExtendLo8ToUint32()
			from := (*[16]uint32)(vals[run:])
			a, b := archsimd.LoadUint32x8Array((*[8]uint32)(from[:8])), archsimd.LoadUint32x8Array((*[8]uint32)(from[8:]))
			a.ConcatPermute(b, at).StoreArray((*[8]uint32)(out[j*8:]))
			run += bits.OnesCount8(uint8(w))
			w >>= 8
		}
	}
	archsimd.ClearAVXUpperBits()
}

// expandRuns64AVX512 is the 64-bit variant of expandRuns32AVX512.
func expandRuns64AVX512(dst, vals []uint64, starts *[blockWords]uint64, lo int) {
	if lo != 0 || len(dst) != BlockLen {
		expandRunsPlain(dst, vals, starts, lo)
		return
	}
	run := 0
	for i, w := range starts {
		out := (*[64]uint64)(dst[i*64:])
		for j := range 8 {
			at := loadCounts(w).ExtendLo8ToUint64()
			from := (*[16]uint64)(vals[run:])
			a, b := archsimd.LoadUint64x8Array((*[8]uint64)(from[:8])), archsimd.LoadUint64x8Array((*[8]uint64)(from[8:]))
			a.ConcatPermute(b, at).StoreArray((*[8]uint64)(out[j*8:]))
			run += bits.OnesCount8(uint8(w))
			w >>= 8
		}
	}
	archsimd.ClearAVXUpperBits()
}

// spreadRunBitsVBMI2 expands one match bit per run to one bit per row. It marks the runs whose bit
// differs from the previous run's, moves each mark to the run's first row, and fills in the other
// rows with a prefix XOR.
func spreadRunBitsVBMI2(dst, starts *[blockWords]uint64, runs []uint64, at int) {
	on := runs[at>>6] >> (uint(at) & 63) & 1
	zero := archsimd.Int8x64{}
	for i, w := range starts {
		n := uint(bits.OnesCount64(w))
		if n == 0 {
			dst[i] = -on
			continue
		}
		mine := bitsFrom(runs, at+1)
		changes := mine ^ (mine<<1 | on)
		moved := archsimd.Mask8x64FromBits(changes).ToInt8x64().Expand(archsimd.Mask8x64FromBits(w))
		x := moved.Less(zero).ToBits()
		x ^= x << 1
		x ^= x << 2
		x ^= x << 4
		x ^= x << 8
		x ^= x << 16
		x ^= x << 32
		dst[i] = x ^ -on
		on = mine >> (n - 1) & 1
		at += int(n)
	}
	archsimd.ClearAVXUpperBits()
}

// bitsFrom returns the 64 bits of v that start at bit offset at. Bits past the end of v are zero.
func bitsFrom(v []uint64, at int) uint64 {
	i, shift := at>>6, uint(at)&63
	if i >= len(v) {
		return 0
	}
	x := v[i] >> shift
	if shift != 0 && i+1 < len(v) {
		x |= v[i+1] << (64 - shift)
	}
	return x
}
