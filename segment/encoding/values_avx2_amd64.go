//go:build goexperiment.simd && amd64

package encoding

import (
	"math/bits"
	"simd/archsimd"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
)

// AVX2 has only signed comparisons, so the unsigned test x-lo <= hi-lo is done by flipping the sign
// bit of both sides.
const sign64 = 1 << 63

func addBase32AVX2(dst []int32, src []uint32, base int32) {
	b := archsimd.BroadcastInt32x8(base)
	for ; len(dst) >= 16 && len(src) >= 16; dst, src = dst[16:], src[16:] {
		x, y := load32((*[8]uint32)(src)).BitsToInt32(), load32((*[8]uint32)(src[8:])).BitsToInt32()
		x.Add(b).StoreArray((*[8]int32)(dst))
		y.Add(b).StoreArray((*[8]int32)(dst[8:]))
	}
	archsimd.ClearAVXUpperBits()
	addBasePlain(dst, src, base)
}

func addBase64AVX2(dst []int64, src []uint32, base int64) {
	b := archsimd.BroadcastInt64x4(base)
	for ; len(dst) >= 8 && len(src) >= 8; dst, src = dst[8:], src[8:] {
		x := archsimd.LoadUint32x4Array((*[4]uint32)(src)).ExtendToUint64().BitsToInt64()
		y := archsimd.LoadUint32x4Array((*[4]uint32)(src[4:])).ExtendToUint64().BitsToInt64()
		x.Add(b).StoreArray((*[4]int64)(dst))
		y.Add(b).StoreArray((*[4]int64)(dst[4:]))
	}
	archsimd.ClearAVXUpperBits()
	addBasePlain(dst, src, base)
}

func matchUintsAVX2(dst *[blockWords]uint64, v *[BlockLen]uint64, lo, hi uint64) {
	least, most := archsimd.BroadcastUint64x4(lo+sign64), archsimd.BroadcastInt64x4(int64(hi-lo+sign64))
	for i := range dst {
		var out uint64
		part := (*[64]uint64)(v[i*64:])
		// Unrolled, because at some code addresses, an iteration takes nine times as long on AMD's Zen 1.
		for j := 0; j < 64; j += 16 {
			values := (*[16]uint64)(part[j:])
			a := load64((*[4]uint64)(values[0:])).Sub(least).BitsToInt64().Greater(most).ToBits()
			b := load64((*[4]uint64)(values[4:])).Sub(least).BitsToInt64().Greater(most).ToBits()
			c := load64((*[4]uint64)(values[8:])).Sub(least).BitsToInt64().Greater(most).ToBits()
			d := load64((*[4]uint64)(values[12:])).Sub(least).BitsToInt64().Greater(most).ToBits()
			out = out>>16 | uint64(a)<<48 | uint64(b)<<52 | uint64(c)<<56 | uint64(d)<<60
		}
		dst[i] = ^out
	}
	archsimd.ClearAVXUpperBits()
}

func matchInt32sAVX2(v []int32, lo, hi int32, dst []uint64) {
	least, most := archsimd.BroadcastInt32x8(lo), archsimd.BroadcastInt32x8(hi)
	for i := range dst {
		var out uint64
		part := (*[64]int32)(v[i*64:])
		for j := 0; j < 64; j += 8 {
			x := archsimd.LoadInt32x8Array((*[8]int32)(part[j:]))
			out = out>>8 | uint64(least.Greater(x).Or(x.Greater(most)).ToBits())<<56
		}
		dst[i] = ^out
	}
	archsimd.ClearAVXUpperBits()
}

func matchUint16sAVX2(v []uint16, lo, hi uint16, dst []uint64) {
	least, most := archsimd.BroadcastInt32x8(int32(lo)), archsimd.BroadcastInt32x8(int32(hi))
	for i := range dst {
		var out uint64
		part := (*[64]uint16)(v[i*64:])
		for j := 0; j < 64; j += 8 {
			x := archsimd.LoadUint16x8Array((*[8]uint16)(part[j:])).ExtendToUint32().BitsToInt32()
			out = out>>8 | uint64(least.Greater(x).Or(x.Greater(most)).ToBits())<<56
		}
		dst[i] = ^out
	}
	archsimd.ClearAVXUpperBits()
}

func matchInt64sAVX2(v []int64, lo, hi int64, dst []uint64) {
	least, most := archsimd.BroadcastInt64x4(lo), archsimd.BroadcastInt64x4(hi)
	for i := range dst {
		var out uint64
		part := (*[64]int64)(v[i*64:])
		for j := 0; j < 64; j += 4 {
			x := archsimd.LoadInt64x4Array((*[4]int64)(part[j:]))
			out = out>>4 | uint64(least.Greater(x).Or(x.Greater(most)).ToBits())<<60
		}
		dst[i] = ^out
	}
	archsimd.ClearAVXUpperBits()
}

func matchFloat32sAVX2(v []float32, lo, hi float32, dst []uint64) {
	least, most := archsimd.BroadcastFloat32x8(lo), archsimd.BroadcastFloat32x8(hi)
	for i := range dst {
		var word uint64
		part := (*[64]float32)(v[i*64:])
		for j := 0; j < 64; j += 8 {
			x := archsimd.LoadFloat32x8Array((*[8]float32)(part[j:]))
			word = word>>8 | uint64(x.GreaterEqual(least).And(x.LessEqual(most)).ToBits())<<56
		}
		dst[i] = word
	}
	archsimd.ClearAVXUpperBits()
}

func matchFloat64sAVX2(v []float64, lo, hi float64, dst []uint64) {
	least, most := archsimd.BroadcastFloat64x4(lo), archsimd.BroadcastFloat64x4(hi)
	for i := range dst {
		var word uint64
		part := (*[64]float64)(v[i*64:])
		for j := 0; j < 64; j += 4 {
			x := archsimd.LoadFloat64x4Array((*[4]float64)(part[j:]))
			word = word>>4 | uint64(x.GreaterEqual(least).And(x.LessEqual(most)).ToBits())<<60
		}
		dst[i] = word
	}
	archsimd.ClearAVXUpperBits()
}

// matchSet32AVX2 tests ids against a bitmap of up to 1,024 bits, which it holds in four registers.
// It shifts each id's bit into the sign bit of its lane, so that one instruction extracts eight
// results.
func matchSet32AVX2(dst *[blockWords]uint64, src *[BlockLen]uint32, set column.Bitmap) {
	if len(set) > setTableBits/64 {
		matchSet32Plain(dst, src, set)
		return
	}
	var table [setTableBits / 64]uint64
	copy(table[:], set)
	t := (*[4][8]uint32)(unsafe.Pointer(&table))
	a, b, c, d := load32(&t[0]), load32(&t[1]), load32(&t[2]), load32(&t[3])
	five, low := load32(&counts32[5]), load32(&counts32[31])
	isB, isC, isD, none := archsimd.BroadcastInt32x8(7), archsimd.BroadcastInt32x8(15), archsimd.BroadcastInt32x8(23), archsimd.BroadcastInt32x8(31)
	for i := range dst {
		var word uint64
		part := (*[64]uint32)(src[i*64:])
		for j := 0; j < 64; j += 8 {
			v := load32((*[8]uint32)(part[j:]))
			at := v.ShiftRight(five)
			n := at.BitsToInt32()
			bits := b.Permute(at).IfElse(n.Greater(isB), a.Permute(at))
			bits = c.Permute(at).IfElse(n.Greater(isC), bits)
			bits = d.Permute(at).IfElse(n.Greater(isD), bits)
			bits = bits.ShiftLeft(low.AndNot(v))
			word = word>>8 | uint64(bits.BitsToInt32().Less(archsimd.Int32x8{}).ToBits()&^n.Greater(none).ToBits())<<56
		}
		dst[i] = word
	}
	archsimd.ClearAVXUpperBits()
}

// expandRuns32AVX2 decodes a run-length encoded block eight rows at a time. Each step loads the
// next eight run values and permutes them so that each row gets the value of its run.
func expandRuns32AVX2(dst, vals []uint32, starts *[blockWords]uint64, lo int) {
	if lo != 0 || len(dst) != BlockLen {
		expandRunsPlain(dst, vals, starts, lo)
		return
	}
	run := 0
	for i, w := range starts {
		out := (*[64]uint32)(dst[i*64:])
		for j := 0; j < 64; j += 8 {
			run += int(w & 1)
			at := archsimd.LoadUint64x2Array((*[2]uint64)(prefixCounts[w&0xfe:])).ReshapeToUint8s().ExtendLo8ToUint32()
			load32((*[8]uint32)(vals[run:])).Permute(at).StoreArray((*[8]uint32)(out[j:]))
			run += bits.OnesCount8(uint8(w) &^ 1)
			w >>= 8
		}
	}
	archsimd.ClearAVXUpperBits()
}

// runPairs is the permutation table of expandRuns64AVX2. Its index has one bit for each of rows 1
// to 3 of a group of four, set if a run starts at that row. An entry selects each row's 64-bit run
// value as a pair of 32-bit lanes.
var runPairs = func() (t [8][8]uint32) {
	for starts := range uint32(8) {
		run := uint32(0)
		for row := range 4 {
			run += starts << 1 >> row & 1
			t[starts][2*row], t[starts][2*row+1] = 2*run, 2*run+1
		}
	}
	return t
}()

// expandRuns64AVX2 is the 64-bit variant of expandRuns32AVX2. It expands four rows at a time.
func expandRuns64AVX2(dst, vals []uint64, starts *[blockWords]uint64, lo int) {
	if lo != 0 || len(dst) != BlockLen {
		expandRunsPlain(dst, vals, starts, lo)
		return
	}
	run := 0
	for i, w := range starts {
		out := (*[64]uint64)(dst[i*64:])
		for j := 0; j < 64; j += 4 {
			run += int(w & 1)
			x := load64((*[4]uint64)(vals[run:])).ReshapeToUint32s()
			x.Permute(load32(&runPairs[w>>1&7])).ReshapeToUint64s().StoreArray((*[4]uint64)(out[j:]))
			run += bits.OnesCount8(uint8(w & 0xe))
			w >>= 4
		}
	}
	archsimd.ClearAVXUpperBits()
}
