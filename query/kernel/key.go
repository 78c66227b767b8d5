package kernel

import (
	"encoding/binary"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// WordKey returns a 64-bit key that is equal if and only if the values are equal, or false if the
// kind is wider than 64 bits. Row i must not be NULL.
func WordKey(v *column.Vector, i int) (int64, bool) {
	switch v.Kind() {
	case schema.KindBool:
		if v.Bools[i] {
			return 1, true
		}
		return 0, true
	case schema.KindInt32:
		return int64(v.Int32s[i]), true
	case schema.KindInt64:
		return v.Int64s[i], true
	case schema.KindFloat32:
		return FloatKey(float64(v.Float32s[i])), true
	case schema.KindFloat64:
		return FloatKey(v.Float64s[i]), true
	}
	return 0, false
}

// FloatKey returns the bits of f after normalizing -0 to 0 and all NaNs to one NaN.
func FloatKey(f float64) int64 {
	switch {
	case math.Float64bits(f) == 1<<63:
		// Normalize -0. Testing f == 0 instead would cause branch mispredictions in columns with
		// many zeros.
		f = 0
	case f != f:
		f = math.NaN()
	}
	return int64(math.Float64bits(f))
}

// AppendKey appends bytes that are equal exactly for equal values of one kind
// (NULL equals NULL), for hashing and grouping: numerics without trailing
// zeros, floats with one zero and one NaN, intervals by their length. The
// encoding is self-delimiting, so the keys of several columns may follow each
// other.
func AppendKey(dst []byte, v *column.Vector, i int) []byte {
	if v.Const {
		i = 0
	}
	if v.Nulls.Get(i) {
		return append(dst, 0)
	}
	dst = append(dst, 1)
	if k, ok := WordKey(v, i); ok {
		return binary.LittleEndian.AppendUint64(dst, uint64(k))
	}
	switch v.Kind() {
	case schema.KindBytes:
		b := v.Bytes(i)
		if IsStructured(v.Type) {
			v.AbortIfCanceled()
			// Build the key in a temporary buffer. Passing dst to appendStructuredKey would make it
			// escape, which would move the stack buffers of all callers to the heap.
			return append(dst, appendStructuredKey(make([]byte, 0, len(b)+16), v.Type, b)...)
		}
		if len(b) > longBytes {
			v.AbortIfCanceled()
		}
		dst = binary.AppendUvarint(dst, uint64(len(b)))
		return append(dst, b...)
	case schema.KindDecimal:
		if v.Decimals[i].IsWide() {
			v.AbortIfCanceled()
			return appendWideKey(dst, v.Numeric(i))
		}
		return appendDecimalKey(dst, v.Decimals[i])
	case schema.KindInterval:
		hi, lo := IntervalSpan(v.Intervals[i])
		dst = binary.LittleEndian.AppendUint64(dst, uint64(hi))
		return binary.LittleEndian.AppendUint64(dst, lo)
	case schema.KindList:
		from, to := int(v.Offsets[i]), int(v.Offsets[i+1])
		dst = binary.AppendUvarint(dst, uint64(to-from))
		release := reserveKey(v, i)
		for j := from; j < to; j++ {
			dst = AppendKey(dst, v.Elems, j)
		}
		release()
	}
	return dst
}

// reserveKey reserves the memory for building the key of array i, and returns a function that releases it.
// The key can be far larger than the array: a boolean takes nine bytes, and a document four times its text.
func reserveKey(v *column.Vector, i int) (release func()) {
	const largeBytes = 1 << 20
	const growth = 3 // the key is copied as it grows
	e, from, to, size := v, i, i+1, 0
	for e.Kind() == schema.KindList && from < to {
		e, from, to = e.Elems, int(e.Offsets[from]), int(e.Offsets[to])
		size += (to - from) * (1 + max(int(column.RowWidth(e.Type)), 8))
	}
	switch {
	case from == to:
	case IsStructured(e.Type):
		size += 4 * int(e.Offsets[to]-e.Offsets[from])
	case e.Kind() == schema.KindBytes:
		size += int(e.Offsets[to] - e.Offsets[from])
	}
	if size < largeBytes {
		return func() {}
	}
	v.AbortIfCanceled()
	return v.ReserveScratch(growth * size)
}

func appendDecimalKey(dst []byte, d column.Decimal) []byte {
	d = Canonical(d)
	dst = append(dst, d.Scale)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(d.Coef.Hi))
	return binary.LittleEndian.AppendUint64(dst, d.Coef.Lo)
}

func appendWideKey(dst []byte, n column.Numeric) []byte {
	x := column.NumericValue(schema.Numeric, n.Trimmed())
	if !x.D.IsWide() {
		return appendDecimalKey(dst, x.D)
	}
	dst = binary.AppendUvarint(append(dst, column.DecimalWide), uint64(len(x.B)))
	return append(dst, x.B...)
}

// FloatOfKey is the inverse of FloatKey.
func FloatOfKey(k int64) float64 { return math.Float64frombits(uint64(k)) }

// AnyNull reports whether row i is NULL in one of the columns.
func AnyNull(cols []*column.Vector, i int) bool {
	for _, v := range cols {
		if len(v.Nulls) > 0 && v.IsNull(i) {
			return true
		}
	}
	return false
}

// EqualImpliesIdentical reports whether equal values of t have the same representation. It is false
// for types with values such as -0 and 0, or 1.0 and 1.00, which a function can tell apart and a
// dictionary stores separately.
func EqualImpliesIdentical(t schema.Type) bool {
	k := t.Kind()
	return k == schema.KindBool || k == schema.KindInt32 || k == schema.KindInt64 || IsBytewise(t)
}
