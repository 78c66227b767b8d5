package kernel

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// PrefixEncoding identifies the encoding of the abbreviated sort keys that OrderPrefixes returns.
// Only keys with the same encoding are comparable. A value n >= 0 means that the keys encode
// numerics with n fraction digits.
type PrefixEncoding int

const (
	prefixUnscaled PrefixEncoding = -1 - iota // keys encode integers, floats, or numerics of which none is finite
	prefixOrderKey                            // keys are the leading bytes of the AppendOrderKey encoding
	prefixConst                               // the vector is constant, so all keys are 0
)

// OrderPrefixes appends an abbreviated sort key for each of the given rows of v. A row with a
// smaller key sorts first. Ties need a full comparison.
//
// Keys from different calls with the same type and sort order are comparable only if the returned
// encodings are equal: the encoding of numerics depends on the scales of the given rows, and all
// keys of a constant vector are 0.
func OrderPrefixes(dst []uint64, v *column.Vector, rows []uint32, desc, nullsFirst bool) ([]uint64, PrefixEncoding) {
	if v.Const {
		return append(dst, make([]uint64, len(rows))...), prefixConst
	}
	at := len(dst)
	dst = append(dst, make([]uint64, len(rows))...)
	out := dst[at:]
	enc := numberPrefixes(out, v, rows)
	if enc == prefixOrderKey {
		keyPrefixes(out, v, rows, desc, nullsFirst)
		return dst, enc
	}
	// The top two bits of a key are 01 for a value, and 00 or 11 for a NULL that sorts first or
	// last. The other 62 bits hold the value's most significant bits.
	null := uint64(3) << 62
	if nullsFirst {
		null = 0
	}
	for i, x := range out {
		if desc {
			x = ^x
		}
		out[i] = 1<<62 | x>>2
		if v.Nulls.Get(int(rows[i])) {
			out[i] = null
		}
	}
	return dst, enc
}

// numberPrefixes computes order-preserving keys, ignoring NULLs. It returns prefixOrderKey if the
// caller must use keyPrefixes instead.
func numberPrefixes(out []uint64, v *column.Vector, rows []uint32) PrefixEncoding {
	switch v.Kind() {
	case schema.KindInt32:
		for i, r := range rows {
			out[i] = (uint64(uint32(v.Int32s[r])) ^ 1<<31) << 32
		}
	case schema.KindInt64:
		for i, r := range rows {
			out[i] = uint64(v.Int64s[r]) ^ 1<<63
		}
	case schema.KindFloat32:
		for i, r := range rows {
			out[i] = orderedFloat(float64(v.Float32s[r]))
		}
	case schema.KindFloat64:
		for i, r := range rows {
			out[i] = orderedFloat(v.Float64s[r])
		}
	case schema.KindDecimal:
		return decimalPrefixes(out, v, rows)
	default:
		return prefixOrderKey
	}
	return prefixUnscaled
}

// decimalPrefixes converts coefficients to floats, which preserves order at a single scale. It
// returns that scale, or prefixOrderKey for mixed scales or arbitrary-precision values.
func decimalPrefixes(out []uint64, v *column.Vector, rows []uint32) PrefixEncoding {
	scale := prefixUnscaled
	for i, r := range rows {
		d := &v.Decimals[r]
		switch {
		case v.Nulls.Get(int(r)):
			continue
		case d.IsSpecial():
			if f := d.Float64(); f != f {
				out[i] = math.MaxUint64
			} else {
				out[i] = orderedFloat(f)
			}
			continue
		case scale >= 0 && scale != PrefixEncoding(d.Scale), d.IsWide():
			return prefixOrderKey
		}
		scale = PrefixEncoding(d.Scale)
		out[i] = orderedFloat(nearFloat(d.Coef))
	}
	return scale
}

// nearFloat converts x to a float. It may round twice but is monotonic.
func nearFloat(x column.Int128) float64 {
	if x.IsInt64() {
		return float64(int64(x.Lo))
	}
	return float64(x.Hi)*(1<<64) + float64(x.Lo)
}

// keyPrefixes fills out from the first bytes of the order keys.
func keyPrefixes(out []uint64, v *column.Vector, rows []uint32, desc, nullsFirst bool) {
	var key []byte
	for i, r := range rows {
		key = AppendOrderKey(key[:0], v, int(r), desc, nullsFirst)
		var b [9]byte
		copy(b[:], key)
		x := uint64(0)
		for _, c := range b[1:] {
			x = x<<8 | uint64(c)
		}
		out[i] = uint64(b[0])<<62 | x>>2
	}
}
