package kernel

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// AppendOrderKey appends a memcomparable encoding of row i: bytes.Compare on the keys gives the SQL
// sort order. NaN sorts above all numbers. Keys of several columns can be concatenated.
func AppendOrderKey(dst []byte, v *column.Vector, i int, desc, nullsFirst bool) []byte {
	if v.Const {
		i = 0
	}
	if v.Nulls.Get(i) {
		if nullsFirst {
			return append(dst, 0)
		}
		return append(dst, 2)
	}
	dst = append(dst, 1)
	at := len(dst)
	dst = appendOrdered(dst, v, i)
	if desc {
		for j := at; j < len(dst); j++ {
			dst[j] = ^dst[j]
		}
	}
	return dst
}

func appendOrdered(dst []byte, v *column.Vector, i int) []byte {
	be := binary.BigEndian
	switch v.Kind() {
	case schema.KindBool:
		return append(dst, byte(b2u(v.Bools[i])))
	case schema.KindInt32:
		return be.AppendUint32(dst, uint32(v.Int32s[i])^1<<31)
	case schema.KindInt64:
		return be.AppendUint64(dst, uint64(v.Int64s[i])^1<<63)
	case schema.KindFloat32:
		return be.AppendUint64(dst, orderedFloat(float64(v.Float32s[i])))
	case schema.KindFloat64:
		return be.AppendUint64(dst, orderedFloat(v.Float64s[i]))
	case schema.KindDecimal:
		if v.Decimals[i].IsWide() {
			v.AbortIfCanceled()
			return appendOrderedNumeric(dst, v.Numeric(i))
		}
		return appendOrderedDecimal(dst, v.Decimals[i])
	case schema.KindInterval:
		hi, lo := IntervalSpan(v.Intervals[i])
		return be.AppendUint64(be.AppendUint64(dst, uint64(hi)^1<<63), lo)
	case schema.KindBytes:
		if !SortsBytewise(v.Type) {
			v.AbortIfCanceled()
			return appendStructuredKey(dst, v.Type, v.Bytes(i))
		}
		b := v.Bytes(i)
		if len(b) > longBytes {
			v.AbortIfCanceled()
		}
		return appendOrderedBytes(dst, b)
	case schema.KindList:
		release := reserveKey(v, i)
		for j := int(v.Offsets[i]); j < int(v.Offsets[i+1]); j++ {
			dst = AppendOrderKey(dst, v.Elems, j, false, false)
		}
		release()
		return append(dst, 0)
	}
	return dst
}

// orderedFloat is an order-preserving mapping from floats to integers. All NaNs map to the maximum.
func orderedFloat(f float64) uint64 {
	switch {
	case f != f:
		return math.MaxUint64
	case f == 0:
		f = 0
	}
	b := math.Float64bits(f)
	if b>>63 != 0 {
		return ^b
	}
	return b | 1<<63
}

// appendOrderedBytes escapes 0x00 as 0x00 0xFF and appends the terminator 0x00 0x01, so that a
// prefix sorts first.
func appendOrderedBytes(dst, b []byte) []byte {
	for _, c := range b {
		dst = append(dst, c)
		if c == 0 {
			dst = append(dst, 255)
		}
	}
	return append(dst, 0, 1)
}

func appendOrderedDecimal(dst []byte, d column.Decimal) []byte {
	switch {
	case d.IsSpecial() && d.Coef.Hi < 0: // -Infinity
		return append(dst, 0, 0, 0, 0, 0, 0, 0)
	case d.IsSpecial() && d.Coef.Lo > 0: // +Infinity
		return append(dst, 2, 255, 255, 255, 255, 255, 255)
	case d.IsSpecial():
		return append(dst, 3)
	case d.Coef == (column.Int128{}):
		return append(dst, 1)
	}
	var buf [40]byte
	return appendOrderedDigits(dst, d.Coef.AppendDigits(buf[:0]), int(d.Scale))
}

// longExponentEscape is the escape code for a decimal exponent that needs more than 16 bits.
const longExponentEscape = math.MaxUint16

// appendOrderedNumeric writes a class byte (negative, zero, positive, NaN),
// the number of digits before the point and the digits without trailing
// zeros; negative numbers have all but the class inverted.
func appendOrderedNumeric(dst []byte, n column.Numeric) []byte {
	if n.Coef.Sign() == 0 {
		return append(dst, 1)
	}
	return appendOrderedDigits(dst, n.Coef.Append(nil, 10), n.Scale)
}

// appendOrderedDigits appends the sort key of a nonzero numeric whose coefficient is given as
// decimal text. See appendOrderedNumeric for the format.
func appendOrderedDigits(dst, coef []byte, scale int) []byte {
	digits, neg := bytes.CutPrefix(coef, []byte("-"))
	class := byte(2)
	if neg {
		class = 0
	}
	dst = append(dst, class)
	at := len(dst)
	if point := len(digits) - scale + 1<<14; point < longExponentEscape {
		dst = binary.BigEndian.AppendUint16(dst, uint16(point))
	} else {
		dst = binary.BigEndian.AppendUint16(dst, longExponentEscape)
		dst = binary.BigEndian.AppendUint32(dst, uint32(point))
	}
	dst = append(append(dst, bytes.TrimRight(digits, "0")...), 0)
	if neg {
		for j := at; j < len(dst); j++ {
			dst[j] = ^dst[j]
		}
	}
	return dst
}
