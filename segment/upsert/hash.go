package upsert

import (
	"math"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// hash is the 80-bit fingerprint that the index stores instead of a key. It is collision-free for a
// single integer, float, time or boolean column. For n other keys, the collision probability is
// n²/2^81, or one in 200 million for 100 million keys. Verifying each match against the stored row
// would cost far more than ingesting the new row.
type hash struct {
	a   uint64
	tag uint16
}

const (
	golden   = 0x9e3779b97f4a7c15
	silver   = 0xd6e8feb86659fd93
	nullHash = 0x6e756c6c6b657973
)

// mix is a bijection that spreads every bit over the result.
func mix(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}

// hasher computes the key hashes of a batch of rows, one column at a time.
type hasher struct{ a, b []uint64 }

func (h *hasher) reset(n int, seed uint64) {
	if cap(h.a) < n {
		h.a, h.b = make([]uint64, n), make([]uint64, n)
	}
	h.a, h.b = h.a[:n], h.b[:n]
	for i := range h.a {
		h.a[i] = seed
	}
	clear(h.b)
}

func (h *hasher) at(i int) hash { return hash{h.a[i], uint16(mix(h.b[i]) >> 48)} }

// add mixes one key column's value into the primary key hash of row i. a and b are two independent
// hashes of the value. For numbers, a is the value itself.
func (h *hasher) add(i int, a, b uint64) {
	h.a[i] = mix(h.a[i]*golden + a)
	h.b[i] = h.b[i]*silver + b
}

func (h *hasher) number(i int, x uint64) { h.add(i, x, mix(x^silver)) }

// digest is like add, for hashes in which a writer can cause collisions. Values that differ only in b must not
// compete for the same slot.
func (h *hasher) digest(i int, a, b uint64) { h.add(i, mix(h.a[i]^a)+b, b) }

// column mixes one key column into the row hashes.
func (h *hasher) column(v *column.Vector) {
	if v.Const {
		v = v.Flatten()
	}
	switch v.Kind() {
	case schema.KindBool:
		for i, x := range v.Bools[:v.N] {
			n := uint64(0)
			if x {
				n = 1
			}
			h.cell(v, i, n)
		}
	case schema.KindInt32:
		for i, x := range v.Int32s[:v.N] {
			h.cell(v, i, uint64(int64(x)))
		}
	case schema.KindInt64:
		for i, x := range v.Int64s[:v.N] {
			h.cell(v, i, uint64(x))
		}
	case schema.KindFloat32:
		for i, x := range v.Float32s[:v.N] {
			h.cell(v, i, floatBits(float64(x)))
		}
	case schema.KindFloat64:
		for i, x := range v.Float64s[:v.N] {
			h.cell(v, i, floatBits(x))
		}
	case schema.KindBytes:
		for i := range v.N {
			if v.Nulls.Get(i) {
				h.null(i)
				continue
			}
			text := v.Bytes(i)
			h.digest(i, xxhash.Sum64(text), uint64(crc32c.Sum(text)))
		}
	default: // equal decimals and intervals can have different representations
		first, second := segment.NewCellHasher(0), segment.NewCellHasher(1)
		for i := range v.N {
			x := v.Value(i)
			if x.Null { // must agree with Rule.truncateKey
				h.null(i)
				continue
			}
			h.digest(i, first.Value(x), second.Value(x))
		}
	}
}

func (h *hasher) cell(v *column.Vector, i int, x uint64) {
	if v.Nulls.Get(i) {
		h.null(i)
		return
	}
	h.number(i, x)
}

func (h *hasher) null(i int) { h.add(i, nullHash, nullHash) }

// floatBits returns the bits of f with zeros and NaNs normalized.
func floatBits(f float64) uint64 {
	switch {
	case f == 0:
		return 0
	case f != f:
		return math.Float64bits(math.NaN())
	}
	return math.Float64bits(f)
}

// ordered maps a column to int64 values in the same order, with NULL lowest.
func ordered(v *column.Vector, dst []int64) []int64 {
	if v.Const {
		v = v.Flatten()
	}
	dst = dst[:0]
	switch v.Kind() {
	case schema.KindInt32:
		for _, x := range v.Int32s[:v.N] {
			dst = append(dst, int64(x))
		}
	case schema.KindInt64:
		dst = append(dst, v.Int64s[:v.N]...)
	case schema.KindFloat32:
		for _, x := range v.Float32s[:v.N] {
			dst = append(dst, orderedFloat(float64(x)))
		}
	case schema.KindFloat64:
		for _, x := range v.Float64s[:v.N] {
			dst = append(dst, orderedFloat(x))
		}
	}
	if v.HasNulls() {
		for i := range dst {
			if v.Nulls.Get(i) {
				dst[i] = math.MinInt64
			}
		}
	}
	return dst
}

func orderedFloat(f float64) int64 {
	x := int64(floatBits(f))
	return x ^ int64(uint64(x>>63)>>1)
}

// unordered is the inverse of orderedFloat.
func unordered(x int64) float64 { return math.Float64frombits(uint64(x ^ int64(uint64(x>>63)>>1))) }
