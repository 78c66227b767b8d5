//go:build goexperiment.simd && amd64

package kernel

import (
	"math/bits"
	"simd/archsimd"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// The match functions process 64 values at a time, which fills one word of dst. They return the
// number of values processed and leave the remainder to the scalar code.

func matchInt32AVX512(v []int32, lo, hi int32, dst column.Bitmap) int {
	least, span := archsimd.BroadcastInt32x16(lo), archsimd.BroadcastUint32x16(uint32(hi)-uint32(lo))
	n := len(v) / 64
	for i := range dst[:n] {
		var word uint64
		part := (*[64]int32)(v[i*64:])
		for j := range 4 {
			x := archsimd.LoadInt32x16Array((*[16]int32)(part[j*16:])).Sub(least).ToBits()
			word |= uint64(x.LessEqual(span).ToBits()) << (j * 16)
		}
		dst[i] = word
	}
	archsimd.ClearAVXUpperBits()
	return n * 64
}

func matchInt64AVX512(v []int64, lo, hi int64, dst column.Bitmap) int {
	least, span := archsimd.BroadcastInt64x8(lo), archsimd.BroadcastUint64x8(uint64(hi)-uint64(lo))
	n := len(v) / 64
	for i := range dst[:n] {
		var word uint64
		part := (*[64]int64)(v[i*64:])
		for j := range 8 {
			x := archsimd.LoadInt64x8Array((*[8]int64)(part[j*8:])).Sub(least).ToBits()
			word |= uint64(x.LessEqual(span).ToBits()) << (j * 8)
		}
		dst[i] = word
	}
	archsimd.ClearAVXUpperBits()
	return n * 64
}

// matchFloat32AVX512 requires that lo is not NaN. NaN sorts highest, so a NaN value passes the test
// !(x < lo) and matches only if hi is NaN too.
func matchFloat32AVX512(v []float32, lo, hi float32, dst column.Bitmap) int {
	least, most := archsimd.BroadcastFloat32x16(lo), archsimd.BroadcastFloat32x16(hi)
	var all uint16
	if hi != hi {
		all = 1<<16 - 1
	}
	n := len(v) / 64
	for i := range dst[:n] {
		var word uint64
		part := (*[64]float32)(v[i*64:])
		for j := range 4 {
			x := archsimd.LoadFloat32x16Array((*[16]float32)(part[j*16:]))
			word |= uint64(^x.Less(least).ToBits()&(x.LessEqual(most).ToBits()|all)) << (j * 16)
		}
		dst[i] = word
	}
	archsimd.ClearAVXUpperBits()
	return n * 64
}

// matchFloat64AVX512 is the float64 variant of matchFloat32AVX512.
func matchFloat64AVX512(v []float64, lo, hi float64, dst column.Bitmap) int {
	least, most := archsimd.BroadcastFloat64x8(lo), archsimd.BroadcastFloat64x8(hi)
	var all uint8
	if hi != hi {
		all = 1<<8 - 1
	}
	n := len(v) / 64
	for i := range dst[:n] {
		var word uint64
		part := (*[64]float64)(v[i*64:])
		for j := range 8 {
			x := archsimd.LoadFloat64x8Array((*[8]float64)(part[j*8:]))
			word |= uint64(^x.Less(least).ToBits()&(x.LessEqual(most).ToBits()|all)) << (j * 8)
		}
		dst[i] = word
	}
	archsimd.ClearAVXUpperBits()
	return n * 64
}

func matchIDRangeAVX512(ids []uint32, lo, hi uint32, dst column.Bitmap) int {
	least, span := archsimd.BroadcastUint32x16(lo), archsimd.BroadcastUint32x16(hi-lo)
	n := len(ids) / 64
	for i := range dst[:n] {
		var word uint64
		for j := range 4 {
			x := load16(ids[i*64+j*16:]).Sub(least)
			word |= uint64(x.LessEqual(span).ToBits()) << (j * 16)
		}
		dst[i] = word
	}
	archsimd.ClearAVXUpperBits()
	return n * 64
}

// setTableWords is the size, in 64-bit words, of the largest bitmap that fits in two AVX-512
// registers.
const setTableWords = 16

// matchIDBitsAVX512 implements MatchIDBits with the set held in two registers. It returns the
// number of IDs processed, which is 0 if the set does not fit.
func matchIDBitsAVX512(ids []uint32, set, dst column.Bitmap) int {
	if len(set) > setTableWords {
		return 0
	}
	var table [setTableWords]uint64
	copy(table[:], set)
	low, high := load8(table[:]).ReshapeToUint32s(), load8(table[8:]).ReshapeToUint32s()
	one, five := archsimd.BroadcastUint32x16(1), archsimd.BroadcastUint32x16(5)
	n := len(ids) / 64
	for i := range dst[:n] {
		var word uint64
		for j := range 4 {
			v := load16(ids[i*64+j*16:])
			bit := low.ConcatPermute(high, v.ShiftRight(five)).RotateRight(v).And(one)
			word |= uint64(bit.Equal(one).ToBits()) << (j * 16)
		}
		dst[i] = word
	}
	archsimd.ClearAVXUpperBits()
	return n * 64
}

// selectIDsAVX512 implements SelectIDs for sixteen IDs at a time. It also returns the number of IDs
// processed, so that the caller can handle the rest.
func selectIDsAVX512(ids []uint32, lo, hi uint32, dst []uint32) ([]uint32, int) {
	n := len(ids) &^ 15
	dst = slices.Grow(dst, n+16)
	out, at := dst[:cap(dst)], len(dst)
	least, span := archsimd.BroadcastUint32x16(lo), archsimd.BroadcastUint32x16(hi-lo)
	pos, step := archsimd.LoadUint32x16Array(&iota16), archsimd.BroadcastUint32x16(16)
	for i := 0; i < n; i += 16 {
		in := load16(ids[i:]).Sub(least).LessEqual(span)
		pos.Compress(in).StoreArray((*[16]uint32)(out[at:]))
		at += bits.OnesCount16(in.ToBits())
		pos = pos.Add(step)
	}
	archsimd.ClearAVXUpperBits()
	return out[:at], n
}
