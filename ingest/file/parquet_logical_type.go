package file

import (
	"encoding/binary"
	"math"
	"unicode/utf8"

	"github.com/apache/arrow/go/v17/parquet"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// logicalKind identifies a Parquet logical type.
type logicalKind uint8

// The logical types.
const (
	logicalUnknown logicalKind = iota
	logicalBool
	logicalInt
	logicalUnsigned
	logicalFloat
	logicalDecimal
	logicalDate
	logicalTime
	logicalTimestamp
	logicalText
	logicalJSON
	logicalBinary
	logicalUUID
)

// logicalType is a Parquet logical type. Nanos is the unit of times and timestamps in nanoseconds.
// Scale and Precision apply to decimals.
type logicalType struct {
	Kind      logicalKind
	Nanos     int64
	UTC       bool
	Scale     uint8
	Precision uint8
	Julian    bool // INT96: a day and a time of day
	Bits      int  // width of an integer type
	// Infinities is true if the largest integer and its negation stand for an infinite date or timestamp, as in
	// the files of DuckDB. Other writers mean the years 2262 and 1677 by them if the unit is nanoseconds.
	Infinities bool
}

// physicalLogical returns the default logical type of a physical type.
func physicalLogical(t parquet.Type) logicalType {
	switch t {
	case parquet.Types.Boolean:
		return logicalType{Kind: logicalBool}
	case parquet.Types.Int32:
		return logicalType{Kind: logicalInt, Bits: 32}
	case parquet.Types.Int64:
		return logicalType{Kind: logicalInt, Bits: 64}
	case parquet.Types.Int96:
		return logicalType{Kind: logicalTimestamp, Julian: true}
	case parquet.Types.Float, parquet.Types.Double:
		return logicalType{Kind: logicalFloat}
	}
	return logicalType{Kind: logicalBinary}
}

// put appends value i of v, a vector of the physical type.
func (l *logicalType) put(to decode.Scalars, v *column.Vector, i int) string {
	switch v.Kind() {
	case schema.KindBool:
		return to.Bool(v.Bools[i])
	case schema.KindInt32:
		return l.putInt(to, int64(v.Int32s[i]), uint64(uint32(v.Int32s[i])))
	case schema.KindInt64:
		return l.putInt(to, v.Int64s[i], uint64(v.Int64s[i]))
	case schema.KindFloat32:
		return to.Float(float64(v.Float32s[i]), 32)
	case schema.KindFloat64:
		return to.Float(v.Float64s[i], 64)
	}
	return l.putBytes(to, v.Bytes(i))
}

func (l *logicalType) putInt(to decode.Scalars, x int64, unsigned uint64) string {
	switch l.Kind {
	case logicalUnsigned:
		return decode.PutUnsigned(to, unsigned)
	case logicalDate:
		if l.Infinities && x == -math.MaxInt32 { // the positive infinity is the same as in PostgreSQL
			return to.Date(pgtime.DateNegInfinity)
		}
		return decode.PutDate(to, x)
	case logicalTime:
		return decode.PutTimeOfDay(to, x, l.Nanos)
	case logicalTimestamp:
		switch {
		case !l.isInfiniteTimestamp(x):
			return decode.PutInstant(to, x, l.Nanos)
		case x > 0:
			return to.Instant(pgtime.TimestampInfinity)
		}
		return to.Instant(pgtime.TimestampNegInfinity)
	case logicalDecimal:
		return to.Decimal(column.DecimalFromInt64(x, l.Scale))
	}
	return to.Int(x)
}

func (l *logicalType) isInfiniteTimestamp(ticks int64) bool {
	return l.Infinities && (ticks == math.MaxInt64 || ticks == -math.MaxInt64)
}

func (l *logicalType) putBytes(to decode.Scalars, b []byte) string {
	switch {
	case l.Julian:
		return to.Instant(julianMicros(b))
	case l.Kind == logicalDecimal:
		return decode.PutDecimal(to, b, int64(l.Scale))
	case l.Kind == logicalUUID && len(b) == 16:
		return to.UUID(b)
	case l.Kind == logicalBinary:
		return to.Binary(b)
	case !utf8.Valid(b):
		return "text is not valid UTF-8"
	case l.Kind == logicalJSON:
		return to.Untyped(b)
	}
	return to.Text(b)
}

// julianMicros converts an INT96 timestamp (nanoseconds of the day, then the Julian day) to Unix
// microseconds.
func julianMicros(b []byte) int64 {
	const epoch = 2_440_588 // 1970-01-01
	if len(b) != 12 {
		return 0 // not a valid INT96
	}
	nanos := int64(binary.LittleEndian.Uint64(b))
	days := int64(binary.LittleEndian.Uint32(b[8:])) - epoch
	return days*86_400_000_000 + decode.NanosToMicros(nanos)
}
