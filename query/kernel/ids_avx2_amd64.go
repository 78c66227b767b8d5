//go:build goexperiment.simd && amd64

package kernel

import (
	"math/bits"
	"simd/archsimd"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

const sign32 = 1 << 31

func load8x32(v []uint32) archsimd.Uint32x8 { return archsimd.LoadUint32x8Array((*[8]uint32)(v)) }

// idRange tests IDs against a range. AVX2 has only signed comparisons, so IDs are biased to map the
// lower bound to math.MinInt32.
type idRange struct {
	least archsimd.Uint32x8
	most  archsimd.Int32x8
}

func newIDRange(lo, hi uint32) idRange {
	return idRange{archsimd.BroadcastUint32x8(lo + sign32), archsimd.BroadcastInt32x8(int32(hi - lo + sign32))}
}

// outside returns a bit for each id that is not in the range.
func (r *idRange) outside(ids []uint32) uint8 {
	return load8x32(ids).Sub(r.least).BitsToInt32().Greater(r.most).ToBits()
}

func matchIDRangeAVX2(ids []uint32, lo, hi uint32, dst column.Bitmap) int {
	r := newIDRange(lo, hi)
	n := len(ids) / 64
	for i := range dst[:n] {
		var out uint64
		part := (*[64]uint32)(ids[i*64:])
		for j := 0; j < 64; j += 8 {
			out = out>>8 | uint64(r.outside(part[j:]))<<56
		}
		dst[i] = ^out
	}
	archsimd.ClearAVXUpperBits()
	return n * 64
}

// selectIDsAVX2 implements SelectIDs for eight IDs at a time. It also returns the number of IDs
// processed, so that the caller can handle the rest.
func selectIDsAVX2(ids []uint32, lo, hi uint32, dst []uint32) ([]uint32, int) {
	n := len(ids) &^ 7
	dst = slices.Grow(dst, n+8)
	out, at := dst[:cap(dst)], len(dst)
	r := newIDRange(lo, hi)
	pos, step := archsimd.BroadcastUint32x8(0), archsimd.BroadcastUint32x8(8)
	for i := 0; i < n; i += 8 {
		in := ^r.outside(ids[i:])
		eightPositions(in, pos).StoreArray((*[8]uint32)(out[at:]))
		at += bits.OnesCount8(in)
		pos = pos.Add(step)
	}
	archsimd.ClearAVXUpperBits()
	return out[:at], n
}

func setScaledAVX2(dst, ids []uint32, stride, base uint32) int {
	n := len(ids) &^ 7
	s, b := archsimd.BroadcastUint32x8(stride), archsimd.BroadcastUint32x8(base)
	for i := 0; i < n; i += 8 {
		load8x32(ids[i:]).Mul(s).Add(b).StoreArray((*[8]uint32)(dst[i:]))
	}
	archsimd.ClearAVXUpperBits()
	return n
}

func addScaledAVX2(dst, ids []uint32, stride, base uint32) int {
	n := len(ids) &^ 7
	s, b := archsimd.BroadcastUint32x8(stride), archsimd.BroadcastUint32x8(base)
	for i := 0; i < n; i += 8 {
		load8x32(ids[i:]).Mul(s).Add(b).Add(load8x32(dst[i:])).StoreArray((*[8]uint32)(dst[i:]))
	}
	archsimd.ClearAVXUpperBits()
	return n
}

// smallTableAVX2 is the largest table of 32-bit elements that four registers hold.
const smallTableAVX2 = 32

// lookUp indexes a 32-element table, held in registers a to d, with each lane of i. The low three
// bits of an index select the element within a register. Comparing the index with the thresholds
// isB, isC and isD selects the register.
func lookUp(a, b, c, d, i archsimd.Uint32x8, isB, isC, isD archsimd.Int32x8) archsimd.Uint32x8 {
	n := i.BitsToInt32()
	x := b.Permute(i).IfElse(n.Greater(isB), a.Permute(i))
	x = c.Permute(i).IfElse(n.Greater(isC), x)
	return d.Permute(i).IfElse(n.Greater(isD), x)
}

func setTableAVX2(dst, ids, table []uint32) int {
	if len(table) > smallTableAVX2 || len(ids) < smallTableRows {
		return 0
	}
	var t [smallTableAVX2]uint32
	copy(t[:], table)
	a, b, c, d := load8x32(t[:]), load8x32(t[8:]), load8x32(t[16:]), load8x32(t[24:])
	isB, isC, isD := archsimd.BroadcastInt32x8(7), archsimd.BroadcastInt32x8(15), archsimd.BroadcastInt32x8(23)
	n := len(ids) &^ 7
	for i := 0; i < n; i += 8 {
		lookUp(a, b, c, d, load8x32(ids[i:]), isB, isC, isD).StoreArray((*[8]uint32)(dst[i:]))
	}
	archsimd.ClearAVXUpperBits()
	return n
}

func addTableAVX2(dst, ids, table []uint32) int {
	if len(table) > smallTableAVX2 || len(ids) < smallTableRows {
		return 0
	}
	var t [smallTableAVX2]uint32
	copy(t[:], table)
	a, b, c, d := load8x32(t[:]), load8x32(t[8:]), load8x32(t[16:]), load8x32(t[24:])
	isB, isC, isD := archsimd.BroadcastInt32x8(7), archsimd.BroadcastInt32x8(15), archsimd.BroadcastInt32x8(23)
	n := len(ids) &^ 7
	for i := 0; i < n; i += 8 {
		lookUp(a, b, c, d, load8x32(ids[i:]), isB, isC, isD).Add(load8x32(dst[i:])).StoreArray((*[8]uint32)(dst[i:]))
	}
	archsimd.ClearAVXUpperBits()
	return n
}

// matchIDBitsAVX2 implements MatchIDBits with the bitmap set held in four registers. It tests an
// ID's bit by shifting the bit into the lane's sign position. It returns the number of IDs
// processed, which is 0 if set does not fit.
func matchIDBitsAVX2(ids []uint32, set, dst column.Bitmap) int {
	if len(set) > setTableWords {
		return 0
	}
	var t [2 * setTableWords]uint32
	for i, w := range set {
		t[2*i], t[2*i+1] = uint32(w), uint32(w>>32)
	}
	a, b, c, d := load8x32(t[:]), load8x32(t[8:]), load8x32(t[16:]), load8x32(t[24:])
	isB, isC, isD := archsimd.BroadcastInt32x8(7), archsimd.BroadcastInt32x8(15), archsimd.BroadcastInt32x8(23)
	five, low := archsimd.BroadcastUint32x8(5), archsimd.BroadcastUint32x8(31)
	n := len(ids) / 64
	for i := range dst[:n] {
		var word uint64
		part := (*[64]uint32)(ids[i*64:])
		for j := 0; j < 64; j += 8 {
			v := load8x32(part[j:])
			bit := lookUp(a, b, c, d, v.ShiftRight(five), isB, isC, isD).ShiftLeft(low.AndNot(v))
			word = word>>8 | uint64(bit.BitsToInt32().Less(archsimd.Int32x8{}).ToBits())<<56
		}
		dst[i] = word
	}
	archsimd.ClearAVXUpperBits()
	return n * 64
}
