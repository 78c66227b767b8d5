//go:build goexperiment.simd && amd64

package kernel

import (
	"math/bits"
	"simd/archsimd"

	"github.com/alluviumdb/alluvium/internal/column"
)

func total4(v archsimd.Int64x4) int64 {
	var lanes [4]int64
	v.StoreArray(&lanes)
	return lanes[0] + lanes[1] + lanes[2] + lanes[3]
}

// widen4 loads the first four values of v and sign-extends them to 64 bits.
func widen4(v []int32) archsimd.Int64x4 {
	return archsimd.LoadInt32x4Array((*[4]int32)(v)).ExtendToInt64()
}

func sumInt32AVX2(v []int32) int64 {
	var a, b, c, d archsimd.Int64x4
	for ; len(v) >= 16; v = v[16:] {
		a, b = a.Add(widen4(v)), b.Add(widen4(v[4:]))
		c, d = c.Add(widen4(v[8:])), d.Add(widen4(v[12:]))
	}
	sum := total4(a.Add(b).Add(c.Add(d)))
	archsimd.ClearAVXUpperBits()
	return sum + sumInt32(v)
}

// splitSum sums the high and low 32 bits separately. The high halves are biased by 2^31 because AVX2
// has no 64-bit arithmetic shift. Shift counts are vectors because a scalar count is loaded by a
// legacy SSE instruction, which incurs the AVX-SSE transition penalty.
type splitSum struct{ hi, lo archsimd.Int64x4 }

// splitConstants holds the vector constants for splitting 64-bit values into 32-bit halves.
type splitConstants struct {
	sign, low archsimd.Int64x4
	half      archsimd.Uint64x4
}

func newSplitConstants() splitConstants {
	return splitConstants{archsimd.BroadcastInt64x4(-1 << 63), archsimd.BroadcastInt64x4(1<<32 - 1), archsimd.BroadcastUint64x4(32)}
}

func (c *splitConstants) add(ss *splitSum, x archsimd.Int64x4) {
	ss.hi = ss.hi.Add(x.Xor(c.sign).ToBits().ShiftRight(c.half).BitsToInt64())
	ss.lo = ss.lo.Add(x.And(c.low))
}

// total returns the 128-bit sum of the n accumulated values. It subtracts the bias of 2^31 that was
// added to the high 32 bits of each value.
func (ss *splitSum) total(n int) column.Int128 {
	return halves128(total4(ss.hi)-int64(n)<<31, uint64(total4(ss.lo)))
}

func sumInt64AVX2(v []int64) column.Int128 {
	var total column.Int128
	c := newSplitConstants()
	for len(v) >= 8 {
		n := min(len(v), sumPart) &^ 7
		var a, b splitSum
		for part := v[:n]; len(part) >= 8; part = part[8:] {
			c.add(&a, archsimd.LoadInt64x4Array((*[4]int64)(part)))
			c.add(&b, archsimd.LoadInt64x4Array((*[4]int64)(part[4:])))
		}
		total = total.Add(a.total(n / 2)).Add(b.total(n / 2))
		v = v[n:]
	}
	archsimd.ClearAVXUpperBits()
	return total.Add(sumInt64(v))
}

func sumFloat64AVX2(v []float64) float64 {
	var a, b, c, d archsimd.Float64x4
	for ; len(v) >= 16; v = v[16:] {
		a = a.Add(archsimd.LoadFloat64x4Array((*[4]float64)(v)))
		b = b.Add(archsimd.LoadFloat64x4Array((*[4]float64)(v[4:])))
		c = c.Add(archsimd.LoadFloat64x4Array((*[4]float64)(v[8:])))
		d = d.Add(archsimd.LoadFloat64x4Array((*[4]float64)(v[12:])))
	}
	var lanes [4]float64
	a.Add(b).Add(c.Add(d)).StoreArray(&lanes)
	archsimd.ClearAVXUpperBits()
	return sumFloat64(lanes[:]) + sumFloat64(v)
}

// fourMasks expands a 4-bit mask to four 64-bit lane masks.
var fourMasks = func() (t [16][4]int64) {
	for b := range t {
		for i := range t[b] {
			t[b][i] = -int64(b >> i & 1)
		}
	}
	return t
}()

func sumInt32ExceptAVX2(v []int32, nulls column.Bitmap) (sum int64, n int) {
	full := min(len(nulls), len(v)/64)
	var acc archsimd.Int64x4
	for i, w := range nulls[:full] {
		keep := ^w
		n += bits.OnesCount64(keep)
		part := (*[64]int32)(v[i*64:])
		for j := 0; j < 64; j += 4 {
			acc = acc.Add(widen4(part[j:]).And(archsimd.LoadInt64x4Array(&fourMasks[keep&15])))
			keep >>= 4
		}
	}
	sum = total4(acc)
	archsimd.ClearAVXUpperBits()
	s, k := sumInt32Except(v[full*64:], nulls[full:])
	return sum + s, n + k
}

func sumInt64ExceptAVX2(v []int64, nulls column.Bitmap) (sum column.Int128, n int) {
	full := min(len(nulls), len(v)/64, sumPart/64)
	c := newSplitConstants()
	var ss splitSum
	for i, w := range nulls[:full] {
		keep := ^w
		n += bits.OnesCount64(keep)
		part := (*[64]int64)(v[i*64:])
		for j := 0; j < 64; j += 4 {
			c.add(&ss, archsimd.LoadInt64x4Array((*[4]int64)(part[j:])).And(archsimd.LoadInt64x4Array(&fourMasks[keep&15])))
			keep >>= 4
		}
	}
	sum = ss.total(full * 64)
	archsimd.ClearAVXUpperBits()
	s, k := sumInt64Except(v[full*64:], nulls[full:])
	return sum.Add(s), n + k
}

func minMaxInt32AVX2(v []int32) (lo, hi int32) {
	if len(v) < 8 {
		return minMax(v)
	}
	low := archsimd.LoadInt32x8Array((*[8]int32)(v))
	high, rest := low, v[8:]
	for ; len(rest) >= 8; rest = rest[8:] {
		x := archsimd.LoadInt32x8Array((*[8]int32)(rest))
		low, high = low.Min(x), high.Max(x)
	}
	var lows, highs [8]int32
	low.StoreArray(&lows)
	high.StoreArray(&highs)
	archsimd.ClearAVXUpperBits()
	lo, _ = minMax(lows[:])
	_, hi = minMax(highs[:])
	for _, x := range rest {
		lo, hi = min(lo, x), max(hi, x)
	}
	return lo, hi
}

func magnitudeAVX2(v []int64) uint64 {
	var a, b, zero archsimd.Int64x4
	for ; len(v) >= 8; v = v[8:] {
		x, y := archsimd.LoadInt64x4Array((*[4]int64)(v)), archsimd.LoadInt64x4Array((*[4]int64)(v[4:]))
		a = a.Or(x.Xor(zero.Greater(x).ToInt64x4()))
		b = b.Or(y.Xor(zero.Greater(y).ToInt64x4()))
	}
	var lanes [4]int64
	a.Or(b).StoreArray(&lanes)
	archsimd.ClearAVXUpperBits()
	all := uint64(lanes[0] | lanes[1] | lanes[2] | lanes[3])
	return (all | (magnitude(v) - 1)) + 1
}
