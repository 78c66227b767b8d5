package sketch

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"
	"unicode/utf16"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// For compatibility, values are hashed in their Java representations.

// AppendJavaFloat formats x as Java does: 1.0, 0.001, 1.0E7, 1.5E-4.
func AppendJavaFloat(dst []byte, x float64, bits int) []byte {
	switch {
	case math.IsNaN(x):
		return append(dst, "NaN"...)
	case math.IsInf(x, 1):
		return append(dst, "Infinity"...)
	case math.IsInf(x, -1):
		return append(dst, "-Infinity"...)
	}
	format := byte('f')
	if abs := math.Abs(x); abs != 0 && (abs < 1e-3 || abs >= 1e7) {
		format = 'E'
	}
	var buf [32]byte
	digits, exponent, scientific := bytes.Cut(strconv.AppendFloat(buf[:0], x, format, -1, bits), []byte("E"))
	if dst = append(dst, digits...); bytes.IndexByte(digits, '.') < 0 {
		dst = append(dst, ".0"...)
	}
	if scientific {
		n, _ := strconv.Atoi(string(exponent)) // AppendFloat always writes a valid exponent
		dst = strconv.AppendInt(append(dst, 'E'), int64(n), 10)
	}
	return dst
}

// JavaLong is Java's (long) cast: it truncates, saturates and maps NaN to 0.
func JavaLong(x float64) int64 {
	switch {
	case x >= math.MaxInt64:
		return math.MaxInt64
	case x <= math.MinInt64:
		return math.MinInt64
	case math.IsNaN(x):
		return 0
	}
	return int64(x)
}

// appendJavaBits appends a number in little-endian, or a string as UTF-16.
func appendJavaBits(dst []byte, x column.Value) []byte {
	le := binary.LittleEndian
	switch x.Type.Kind() {
	case schema.KindInt32:
		return le.AppendUint32(dst, uint32(x.I))
	case schema.KindFloat32:
		return le.AppendUint32(dst, math.Float32bits(float32(x.F)))
	case schema.KindFloat64:
		return le.AppendUint64(dst, math.Float64bits(x.F))
	case schema.KindInt64:
		return le.AppendUint64(dst, uint64(x.I))
	}
	if x.Type == schema.Bytea {
		return append(dst, x.B...)
	}
	for _, r := range string(x.B) {
		if r > 0xffff {
			high, low := utf16.EncodeRune(r)
			dst, r = le.AppendUint16(dst, uint16(high)), low
		}
		dst = le.AppendUint16(dst, uint16(r))
	}
	return dst
}
