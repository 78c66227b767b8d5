package order

import (
	"bytes"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// code encodes v as order-preserving integers. Entries for NULL rows are undefined.
func code(dst []uint64, v *column.Vector) {
	const sign = 1 << 63
	switch v.Kind() {
	case schema.KindBool:
		for i, x := range v.Bools[:len(dst)] {
			dst[i] = 0
			if x {
				dst[i] = 1
			}
		}
	case schema.KindInt32:
		for i, x := range v.Int32s[:len(dst)] {
			dst[i] = uint64(int64(x)) ^ sign
		}
	case schema.KindInt64:
		for i, x := range v.Int64s[:len(dst)] {
			dst[i] = uint64(x) ^ sign
		}
	case schema.KindFloat32:
		for i, x := range v.Float32s[:len(dst)] {
			dst[i] = floatCode(float64(x))
		}
	case schema.KindFloat64:
		for i, x := range v.Float64s[:len(dst)] {
			dst[i] = floatCode(x)
		}
	case schema.KindDecimal:
		if !codeDecimals(dst, v) {
			rank(dst, v)
		}
	case schema.KindBytes:
		if kernel.IsStructured(v.Type) || !codeShort(dst, v) {
			rank(dst, v)
		}
	default:
		rank(dst, v)
	}
}

// floatCode maps a float to an integer that sorts in PostgreSQL's order: -0 equals 0, and all NaNs
// are equal and sort last.
func floatCode(f float64) uint64 {
	b := uint64(kernel.FloatKey(f))
	if b>>63 != 0 {
		return ^b
	}
	return b | 1<<63
}

// codeDecimals encodes numerics that share a scale and fit in 64 bits, and reports success.
func codeDecimals(dst []uint64, v *column.Vector) bool {
	scale := -1
	for i := range dst {
		if v.Nulls.Get(i) {
			continue
		}
		d := &v.Decimals[i]
		if d.IsSpecial() || d.IsWide() || !d.Coef.IsInt64() || scale >= 0 && scale != int(d.Scale) {
			return false
		}
		scale = int(d.Scale)
		dst[i] = d.Coef.Lo ^ 1<<63
	}
	return true
}

// shortText is the longest string that fits in a uint64 together with its length.
const shortText = 7

func codeShort(dst []uint64, v *column.Vector) bool {
	for i := range dst {
		if v.Offsets[i+1]-v.Offsets[i] > shortText {
			return false
		}
	}
	for i := range dst {
		b := v.Data[v.Offsets[i]:v.Offsets[i+1]]
		x := uint64(0)
		for _, c := range b {
			x = x<<8 | uint64(c)
		}
		dst[i] = x<<(8*(shortText-uint(len(b)))+8) | uint64(len(b))
	}
	return true
}

// rank encodes each value as its dense rank.
func rank(dst []uint64, v *column.Vector) {
	table := kernel.NewKeyTable()
	var key []byte
	for i := range dst {
		if v.Nulls.Get(i) {
			continue
		}
		if kernel.IsBytewise(v.Type) {
			key = v.Bytes(i)
		} else {
			key = kernel.AppendOrderKey(key[:0], v, i, false, false)
		}
		id, _ := table.Find(key)
		dst[i] = uint64(id)
	}
	sorted := make([]uint32, table.Len())
	for i := range sorted {
		sorted[i] = uint32(i)
	}
	slices.SortFunc(sorted, func(a, b uint32) int { return bytes.Compare(table.Key(int(a)), table.Key(int(b))) })
	places := make([]uint64, len(sorted))
	for i, id := range sorted {
		places[id] = uint64(i)
	}
	for i, id := range dst {
		if !v.Nulls.Get(i) {
			dst[i] = places[id]
		}
	}
}
