package file

import (
	"encoding/binary"
	"fmt"

	"github.com/apache/arrow/go/v17/parquet"

	"github.com/alluviumdb/alluvium/ingest/decode"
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

// ticksToMicros converts x ticks of nanos nanoseconds each to microseconds.
func ticksToMicros(x, nanos int64) int64 {
	switch nanos {
	case 1_000_000:
		return x * 1000
	case 1:
		return decode.NanosToMicros(x)
	}
	return x
}

// formatUUID returns the canonical text of a 16-byte UUID.
func formatUUID(b []byte) []byte {
	if len(b) != 16 {
		return b
	}
	return fmt.Appendf(nil, "%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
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
