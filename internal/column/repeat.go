package column

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// ExtendEach appends row i of src times[i] times. src must have the same kind.
func (v *Vector) ExtendEach(src *Vector, times []uint32) {
	total := 0
	for _, n := range times {
		total += int(n)
	}
	first := v.N
	switch v.Kind() {
	case schema.KindInt32:
		v.Int32s = appendEach(v.Int32s, src.Int32s, times, total)
	case schema.KindInt64:
		v.Int64s = appendEach(v.Int64s, src.Int64s, times, total)
	case schema.KindFloat64:
		v.Float64s = appendEach(v.Float64s, src.Float64s, times, total)
	case schema.KindBytes:
		v.Inherit(src)
		v.Grow(total, 0)
		for i, n := range times {
			b := src.Bytes(i)
			v.Grow(0, int(n)*len(b))
			for range n {
				v.Data = append(v.Data, b...)
				v.Offsets = append(v.Offsets, uint32(len(v.Data)))
			}
		}
	default:
		for i, n := range times {
			for range n {
				v.AppendFrom(src, i)
			}
		}
		return
	}
	v.N += total
	if !src.HasNulls() {
		return
	}
	for i, n := range times {
		if src.Nulls.Get(i) {
			for k := range int(n) {
				v.SetNull(first + k)
			}
		}
		first += int(n)
	}
}

func appendEach[T any](dst, src []T, times []uint32, total int) []T {
	at := len(dst)
	dst = slices.Grow(dst, total)[:at+total]
	for i, n := range times {
		x, run := src[i], dst[at:at+int(n)]
		for k := range run {
			run[k] = x
		}
		at += int(n)
	}
	return dst
}
