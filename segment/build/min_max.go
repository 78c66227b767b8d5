package build

import (
	"bytes"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// setRange sets Min and Max, truncated when they are long.
func (e *encodedColumn) setRange(lo, hi column.Value) {
	m := e.entry.Meta
	lo, hi, cut, ok := segment.TruncateBounds(lo, hi, maxBound)
	if !ok {
		return
	}
	lo.B, hi.B = slices.Clone(lo.B), slices.Clone(hi.B)
	m.HasRange, m.Truncated, m.Min, m.Max = true, cut, lo, hi
}

// valueRange sets Min and Max for a column without a dictionary.
func (e *encodedColumn) valueRange(d *data) {
	if d.typ.Kind() == schema.KindList {
		return
	}
	nulls, v := d.nullBits(), d.values
	var lo, hi int
	switch d.typ.Kind() {
	case schema.KindInt32:
		lo, hi = numberExtremes(v.Int32s[:d.n], nulls)
	case schema.KindInt64:
		lo, hi = numberExtremes(v.Int64s[:d.n], nulls)
	case schema.KindFloat32:
		lo, hi = numberExtremes(v.Float32s[:d.n], nulls)
	case schema.KindFloat64:
		lo, hi = numberExtremes(v.Float64s[:d.n], nulls)
	default:
		lo, hi = extremes(d.n, nulls, lessRows(v))
	}
	if lo >= 0 {
		e.setRange(v.Value(lo), v.Value(hi))
	}
}

// extremes returns the first rows with the smallest and the largest value, or -1 if all are NULL.
func extremes(n int, nulls column.Bitmap, less func(a, b int) bool) (lo, hi int) {
	lo, hi = -1, -1
	for i := range n {
		switch {
		case nulls.Get(i):
		case lo < 0:
			lo, hi = i, i
		case less(i, lo):
			lo = i
		case less(hi, i):
			hi = i
		}
	}
	return lo, hi
}

// numberExtremes returns the first rows with the smallest and the largest number, or -1 if all rows
// are NULL. NaN is the largest value.
func numberExtremes[T encoding.Number](v []T, nulls column.Bitmap) (lo, hi int) {
	lo, hi = -1, -1
	var least, most T
	for i, x := range v {
		switch {
		case lo >= 0 && x >= least && x <= most, nulls.Get(i):
		case lo < 0:
			lo, hi, least, most = i, i, x, x
		case lessNumber(x, least):
			lo, least = i, x
		case lessNumber(most, x):
			hi, most = i, x
		}
	}
	return lo, hi
}

func lessNumber[T encoding.Number](a, b T) bool {
	return a < b || math.IsNaN(float64(b)) && !math.IsNaN(float64(a))
}

// lessRows returns a function that compares two rows of v.
func lessRows(v *column.Vector) func(a, b int) bool {
	general := func(a, b int) bool { return segment.Compare(v.Value(a), v.Value(b)) < 0 }
	switch v.Kind() {
	case schema.KindBytes:
		return func(a, b int) bool { return bytes.Compare(v.Bytes(a), v.Bytes(b)) < 0 }
	case schema.KindDecimal:
		return func(a, b int) bool {
			if x, y := &v.Decimals[a], &v.Decimals[b]; x.Scale == y.Scale && !x.IsSpecial() && !x.IsWide() {
				return x.Coef.Cmp(y.Coef) < 0
			}
			return general(a, b)
		}
	}
	return general
}
