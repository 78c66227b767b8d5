package mutable

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// rawWriter buffers the open block of a column without a dictionary.
type rawWriter interface {
	// append adds rows [from, from+n) of v.
	append(v *column.Vector, from, n int)
	// values returns a reader of all rows so far, reusing the previous reader if it is still valid.
	values() values
	// close finalizes the full block, returns its reader and size in bytes, and starts the next
	// block.
	close() (values, int64)
	// zone returns the minimum and maximum of the open block, or nil if the column's type has no
	// zone map.
	zone() *zone
	heldBytes() int64
	// packedBytes is the size of the open block in a sealed segment.
	packedBytes() int64
}

// initialRows is the capacity of the first open block of a segment. It doubles
// when it is full, so that small tables stay small. The limit on an owner's definitions
// assumes that the first row takes about a kilobyte for each column of each bucket.
const initialRows = 16

// grow ensures capacity for n more elements, doubling from initialRows up to limit.
func grow[T any](s []T, n, limit int) []T {
	if cap(s)-len(s) >= n {
		return s
	}
	want := max(initialRows, 2*cap(s))
	for want < len(s)+n {
		want *= 2
	}
	next := make([]T, len(s), min(want, max(limit, len(s)+n)))
	copy(next, s)
	return next
}

// fixedValues reads fixed-width values from a plain slice.
type fixedValues[T any] struct {
	vals []T
	slot func(*column.Vector) *[]T
}

func (f *fixedValues[T]) read(from, n int, dst *column.Vector) {
	s := f.slot(dst)
	*s = append(*s, f.vals[from:from+n]...)
	dst.N += n
}

func (f *fixedValues[T]) gather(docs []uint32, base uint32, dst *column.Vector) {
	s := f.slot(dst)
	for _, doc := range docs {
		*s = append(*s, f.vals[doc-base])
	}
	dst.N += len(docs)
}

func (f *fixedValues[T]) match(uint32, int, segment.ValueRange, column.Bitmap) bool { return false }

// numberValues adds range matching to fixedValues.
type numberValues[T encoding.Number] struct{ fixedValues[T] }

func (nv *numberValues[T]) match(from uint32, n int, r segment.ValueRange, dst column.Bitmap) bool {
	lo, hi, some := rangeOf[T](r)
	if !some {
		clearPrefix(dst, n)
		return true
	}
	encoding.MatchRange(nv.vals[from:][:n], lo, hi, dst)
	return true
}

// clearPrefix clears the first n bits.
func clearPrefix(dst column.Bitmap, n int) {
	clear(dst[:n>>6])
	if n&63 != 0 {
		dst[n>>6] &^= prefixMask(n & 63)
	}
}

// rangeOf converts r to bounds of type T. some is false if r is entirely outside the range of T.
func rangeOf[T encoding.Number](r segment.ValueRange) (lo, hi T, some bool) {
	switch any(lo).(type) {
	case int32:
		if r.LoInt > math.MaxInt32 || r.HiInt < math.MinInt32 {
			return 0, 0, false
		}
		return T(max(r.LoInt, math.MinInt32)), T(min(r.HiInt, math.MaxInt32)), true
	case int64:
		return T(r.LoInt), T(r.HiInt), true
	case float32:
		l, h := narrow(r.LoFloat, r.HiFloat)
		return T(l), T(h), true
	}
	return T(r.LoFloat), T(r.HiFloat), true
}

// narrow rounds bounds inward to float32, so that they select the same float32 values.
func narrow(lo, hi float64) (float32, float32) {
	l, h := float32(lo), float32(hi)
	if float64(l) < lo {
		l = math.Nextafter32(l, float32(math.Inf(1)))
	}
	if float64(h) > hi {
		h = math.Nextafter32(h, float32(math.Inf(-1)))
	}
	return l, h
}
