//go:build goexperiment.simd && amd64

package encoding

import (
	"simd/archsimd"
	"unsafe"
)

// The AVX2 kernels hold a row of a packed block in two registers. Shift counts are loaded from a
// table, because moving one from a general register emits a legacy SSE instruction, whose AVX-SSE
// transition penalty is 100 cycles or more.

// row32 and row64 represent one 64-byte row of a packed block as two halves, each the size of an
// AVX2 register.
type (
	row32 [2][8]uint32
	row64 [2][4]uint64
)

// counts32 and counts64 hold each shift count, broadcast to all lanes of a register.
var (
	counts32 = func() (t [64][8]uint32) {
		for n := range t {
			for i := range t[n] {
				t[n][i] = uint32(n)
			}
		}
		return t
	}()
	counts64 = func() (t [128][4]uint64) {
		for n := range t {
			t[n] = [4]uint64{uint64(n), uint64(n), uint64(n), uint64(n)}
		}
		return t
	}()
)

func load32(v *[8]uint32) archsimd.Uint32x8 { return archsimd.LoadUint32x8Array(v) }
func load64(v *[4]uint64) archsimd.Uint64x4 { return archsimd.LoadUint64x4Array(v) }

// rows32 reinterprets a block packed at w <= 32 bits per value as w rows of 64 bytes.
func rows32(src []uint64, w uint) []row32 {
	return unsafe.Slice((*row32)(unsafe.Pointer(&src[:lanePairs*w][0])), w)
}

// rows64 reinterprets a block packed in 64-bit lanes as w rows of 64 bytes.
func rows64(src []uint64, w uint) []row64 {
	return unsafe.Slice((*row64)(unsafe.Pointer(&src[:lanes64*w][0])), w)
}

func unpack32AVX2(dst *[BlockLen]uint32, src []uint64, w uint) {
	if w == 0 {
		clear(dst[:])
		return
	}
	rows, out := rows32(src, w), (*[slots32]row32)(unsafe.Pointer(dst))
	mask, step := archsimd.BroadcastUint32x8(lowMask(w)), load32(&counts32[w&63])
	a, b := load32(&rows[0][0]), load32(&rows[0][1])
	left, at := uint(32), 1
	for s := range out {
		x, y := a, b
		if left >= w {
			a, b = a.ShiftRight(step), b.ShiftRight(step)
			left -= w
		} else {
			up, down := load32(&counts32[left&63]), load32(&counts32[(w-left)&63])
			a, b = load32(&rows[at][0]), load32(&rows[at][1])
			x, y = x.Or(a.ShiftLeft(up)), y.Or(b.ShiftLeft(up))
			a, b = a.ShiftRight(down), b.ShiftRight(down)
			left += 32 - w
			at++
		}
		x.And(mask).StoreArray(&out[s][0])
		y.And(mask).StoreArray(&out[s][1])
	}
	archsimd.ClearAVXUpperBits()
}

// matchRange32AVX2 biases values so that lo maps to MinInt32, because AVX2 has only signed
// comparisons.
func matchRange32AVX2(dst *[blockWords]uint64, src []uint64, w uint, lo, hi uint32) {
	switch hi = min(hi, lowMask(w)); {
	case lo > hi:
		*dst = [blockWords]uint64{}
		return
	case w == 0:
		fillBlock(dst)
		return
	case w <= 8:
		matchRange8AVX2(dst, rows32(src, w), w, lo, hi)
		return
	}
	const sign = 1 << 31
	rows := rows32(src, w)
	mask, least := archsimd.BroadcastUint32x8(lowMask(w)), archsimd.BroadcastUint32x8(lo+sign)
	most := archsimd.BroadcastInt32x8(int32(hi - lo + sign))
	a, b := load32(&rows[0][0]), load32(&rows[0][1])
	shift, at := uint(0), 1
	for i := range dst {
		var out uint64 // one bit per value outside the range
		for range 4 {
			down := load32(&counts32[shift&63])
			x, y := a.ShiftRight(down), b.ShiftRight(down)
			if shift += w; shift > 32 {
				shift -= 32
				up := load32(&counts32[(w-shift)&63])
				a, b = load32(&rows[at][0]), load32(&rows[at][1])
				x, y = x.Or(a.ShiftLeft(up)), y.Or(b.ShiftLeft(up))
				at++
			}
			p := x.And(mask).Sub(least).BitsToInt32().Greater(most).ToBits()
			q := y.And(mask).Sub(least).BitsToInt32().Greater(most).ToBits()
			out = out>>16 | uint64(p)<<48 | uint64(q)<<56
		}
		dst[i] = ^out
	}
	archsimd.ClearAVXUpperBits()
}

// These shuffles restore the original order of values in matchRange8AVX2, where slot k means the
// kth value of every lane. bySlot transposes the 4x4 byte matrix in each register half, which
// groups the bytes by slot instead of by lane. slotOrder then moves slots 0 and 2 to the low half
// of the register, and slots 1 and 3 to the high half.
var (
	bySlot    = [32]int8{0, 4, 8, 12, 1, 5, 9, 13, 2, 6, 10, 14, 3, 7, 11, 15, 0, 4, 8, 12, 1, 5, 9, 13, 2, 6, 10, 14, 3, 7, 11, 15}
	slotOrder = [8]uint32{0, 4, 2, 6, 1, 5, 3, 7}
)

// matchRange8AVX2 is a faster matchRange32AVX2 for widths of up to 8 bits. It spreads four
// consecutive values of each 32-bit lane over the lane's four bytes, so that one instruction
// compares 32 values.
func matchRange8AVX2(dst *[blockWords]uint64, rows []row32, w uint, lo, hi uint32) {
	const sign, eachByte = 1 << 7, 0x01010101
	two, one := lowMask(2*w), lowMask(w)*0x00010001
	lowTwo, highTwo, byTwo := archsimd.BroadcastUint32x8(two), archsimd.BroadcastUint32x8(two<<16), load32(&counts32[(16-2*w)&63])
	lowOne, highOne, byOne := archsimd.BroadcastUint32x8(one), archsimd.BroadcastUint32x8(one<<8), load32(&counts32[(8-w)&63])
	least := archsimd.BroadcastUint32x8((lo ^ sign) * eachByte).ReshapeToUint8s().BitsToInt8()
	most := archsimd.BroadcastUint32x8(((hi - lo) ^ sign) * eachByte).ReshapeToUint8s().BitsToInt8()
	transpose, order := archsimd.LoadInt8x32Array(&bySlot), load32(&slotOrder)
	for i := range dst {
		bit := uint(i) * 4 * w
		// Each lane's next four values may straddle two rows, so always load both. If the values
		// fit in the first row, the bits from the second row are masked off.
		row, next := &rows[bit/32], &rows[min(bit/32+1, w-1)]
		down, up := load32(&counts32[bit%32]), load32(&counts32[32-bit%32])
		x := load32(&row[0]).ShiftRight(down).Or(load32(&next[0]).ShiftLeft(up))
		y := load32(&row[1]).ShiftRight(down).Or(load32(&next[1]).ShiftLeft(up))
		x, y = x.And(lowTwo).Or(x.ShiftLeft(byTwo).And(highTwo)), y.And(lowTwo).Or(y.ShiftLeft(byTwo).And(highTwo))
		x, y = x.And(lowOne).Or(x.ShiftLeft(byOne).And(highOne)), y.And(lowOne).Or(y.ShiftLeft(byOne).And(highOne))
		a := x.ReshapeToUint8s().BitsToInt8().PermuteOrZeroGrouped(transpose).ToBits().ReshapeToUint32s().Permute(order).ReshapeToUint64s()
		b := y.ReshapeToUint8s().BitsToInt8().PermuteOrZeroGrouped(transpose).ToBits().ReshapeToUint32s().Permute(order).ReshapeToUint64s()
		p := a.InterleaveLoGrouped(b).ReshapeToUint8s().BitsToInt8().Sub(least).Greater(most).ToBits()
		q := a.InterleaveHiGrouped(b).ReshapeToUint8s().BitsToInt8().Sub(least).Greater(most).ToBits()
		dst[i] = ^(uint64(p) | uint64(q)<<32)
	}
	archsimd.ClearAVXUpperBits()
}

func unpack64AVX2(dst *[BlockLen]uint64, src []uint64, w uint) {
	if w == 0 {
		clear(dst[:])
		return
	}
	rows, out := rows64(src, w), (*[slots64]row64)(unsafe.Pointer(dst))
	mask, step := archsimd.BroadcastUint64x4(lowMask64(w)), load64(&counts64[w&127])
	a, b := load64(&rows[0][0]), load64(&rows[0][1])
	left, at := uint(64), 1
	for s := range out {
		x, y := a, b
		if left >= w {
			a, b = a.ShiftRight(step), b.ShiftRight(step)
			left -= w
		} else {
			up, down := load64(&counts64[left&127]), load64(&counts64[(w-left)&127])
			a, b = load64(&rows[at][0]), load64(&rows[at][1])
			x, y = x.Or(a.ShiftLeft(up)), y.Or(b.ShiftLeft(up))
			a, b = a.ShiftRight(down), b.ShiftRight(down)
			left += 64 - w
			at++
		}
		x.And(mask).StoreArray(&out[s][0])
		y.And(mask).StoreArray(&out[s][1])
	}
	archsimd.ClearAVXUpperBits()
}
