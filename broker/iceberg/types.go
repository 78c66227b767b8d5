package iceberg

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"slices"

	"github.com/apache/arrow/go/v17/parquet"
	pq "github.com/apache/arrow/go/v17/parquet/schema"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// maxDigits is Iceberg's maximum decimal precision.
const maxDigits = 38

// typeMapping is the Iceberg and Parquet representation of a SQL type. Types without an equivalent
// are strings in PostgreSQL's text format.
type typeMapping struct {
	name     string
	physical parquet.Type
	length   int // bytes per fixed-length value, otherwise -1
	logical  pq.LogicalType
	digits   int // decimal precision
	scale    int
	isJSON   bool // the strings are JSON text
}

// mapType returns the representation of a scalar type or of a list's elements.
func mapType(t schema.Type) typeMapping {
	of := func(name string, p parquet.Type, l pq.LogicalType) typeMapping {
		return typeMapping{name: name, physical: p, length: -1, logical: l}
	}
	none := pq.NoLogicalType{}
	switch t.ID {
	case schema.TypeBool:
		return of("boolean", parquet.Types.Boolean, none)
	case schema.TypeInt16, schema.TypeInt32:
		return of("int", parquet.Types.Int32, none)
	case schema.TypeInt64:
		return of("long", parquet.Types.Int64, none)
	case schema.TypeFloat32:
		return of("float", parquet.Types.Float, none)
	case schema.TypeFloat64:
		return of("double", parquet.Types.Double, none)
	case schema.TypeDate:
		return of("date", parquet.Types.Int32, pq.DateLogicalType{})
	case schema.TypeTime:
		return of("time", parquet.Types.Int64, pq.NewTimeLogicalType(false, pq.TimeUnitMicros))
	case schema.TypeTimestamp:
		return of("timestamp", parquet.Types.Int64, pq.NewTimestampLogicalType(false, pq.TimeUnitMicros))
	case schema.TypeTimestampTZ:
		return of("timestamptz", parquet.Types.Int64, pq.NewTimestampLogicalType(true, pq.TimeUnitMicros))
	case schema.TypeBytea:
		return of("binary", parquet.Types.ByteArray, none)
	case schema.TypeUUID:
		m := of("uuid", parquet.Types.FixedLenByteArray, pq.UUIDLogicalType{})
		m.length = 16
		return m
	case schema.TypeNumeric:
		if digits, scale := t.Digits(); digits > 0 && scale >= 0 && max(digits, scale) <= maxDigits {
			return mapDecimal(max(digits, scale), scale)
		}
	}
	m := of("string", parquet.Types.ByteArray, pq.StringLogicalType{})
	m.isJSON = t.ID == schema.TypeJSON || t.ID == schema.TypeJSONB
	return m
}

// mapDecimal represents a decimal as int32, int64 or the shortest sufficient fixed-length array.
func mapDecimal(digits, scale int) typeMapping {
	m := typeMapping{
		name: fmt.Sprintf("decimal(%d, %d)", digits, scale), length: -1, digits: digits, scale: scale,
		logical: pq.NewDecimalLogicalType(int32(digits), int32(scale)),
	}
	switch {
	case digits <= 9:
		m.physical = parquet.Types.Int32
	case digits <= schema.MaxInt64Precision:
		m.physical = parquet.Types.Int64
	default:
		m.physical, m.length = parquet.Types.FixedLenByteArray, column.Pow10(digits).BitLen()/8+1
	}
	return m
}

// widens reports whether the types are equal or Iceberg allows the promotion.
func widens(from, to string) bool {
	var p, s, q, z int
	if n, _ := fmt.Sscanf(from, "decimal(%d, %d)", &p, &s); n == 2 {
		m, _ := fmt.Sscanf(to, "decimal(%d, %d)", &q, &z)
		return m == 2 && s == z && p <= q
	}
	return from == to || from == "int" && to == "long" || from == "float" && to == "double"
}

// isInfinite reports whether a value is an infinite date or timestamp, which Iceberg cannot
// represent. See Shape.PeriodBounds.
func isInfinite(v *column.Vector, i int) bool {
	switch v.Type.ID {
	case schema.TypeDate:
		return v.Int32s[i] == math.MaxInt32 || v.Int32s[i] == math.MinInt32
	case schema.TypeTimestamp, schema.TypeTimestampTZ:
		return v.Int64s[i] == math.MaxInt64 || v.Int64s[i] == math.MinInt64
	}
	return false
}

// bound converts a Parquet statistics bound to an Iceberg bound. It truncates long strings and
// rounds an upper bound up, or returns nil if that is impossible.
func (m typeMapping) bound(b []byte, upper bool) []byte {
	const longest = 16
	switch {
	case m.digits > 0:
		return m.decimalBound(b)
	case m.physical == parquet.Types.ByteArray && len(b) > longest:
		b = slices.Clone(b[:longest])
		if m.name == "string" {
			b = wholeRunes(b)
		}
		if upper {
			return prefixUpperBound(b, m.name == "string")
		}
	}
	return b
}

// wholeRunes removes an incomplete UTF-8 sequence from the end of b.
func wholeRunes(b []byte) []byte {
	at := len(b) - 1
	for at > 0 && b[at]&0xc0 == 0x80 {
		at--
	}
	if n := runeBytes(b[at]); at+n > len(b) {
		return b[:at]
	}
	return b
}

func runeBytes(first byte) int {
	switch {
	case first >= 0xf0:
		return 4
	case first >= 0xe0:
		return 3
	case first >= 0xc0:
		return 2
	}
	return 1
}

// prefixUpperBound returns an upper bound for all values with prefix b, or nil. It modifies b. For text it
// increments only ASCII bytes, so that the result is valid UTF-8.
func prefixUpperBound(b []byte, text bool) []byte {
	last := byte(0xff)
	if text {
		last = 0x7f
	}
	for i := len(b) - 1; i >= 0; i-- {
		if b[i] < last {
			b[i]++
			return b[:i+1]
		}
	}
	return nil
}

// decimalBound converts a Parquet decimal to minimal big-endian two's complement.
func (m typeMapping) decimalBound(b []byte) []byte {
	if m.physical != parquet.Types.FixedLenByteArray {
		b = slices.Clone(b)
		slices.Reverse(b)
	}
	for len(b) > 1 && (b[0] == 0 && b[1] < 0x80 || b[0] == 0xff && b[1] >= 0x80) {
		b = b[1:]
	}
	return b
}

// bytesOf encodes a decimal coefficient as n bytes of big-endian two's complement.
func bytesOf(c column.Int128, n int) parquet.FixedLenByteArray {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], uint64(c.Hi))
	binary.BigEndian.PutUint64(b[8:], c.Lo)
	return slices.Clone(b[16-n:])
}

// fits reports whether the unscaled decimal value c has at most m.digits digits.
func (m typeMapping) fits(c column.Int128) bool {
	return new(big.Int).Abs(c.Big()).Cmp(column.Pow10(m.digits)) < 0
}
