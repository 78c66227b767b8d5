package decode

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// Scalars receives the single values of a format that has types, such as Avro or Parquet. A Filler
// converts them to the type of a column, and a JSONWriter writes those within a nested value. Each
// method either appends the value and returns "", or appends nothing and returns a rejection reason.
type Scalars interface {
	Bool(v bool) string
	Int(v int64) string
	// Float takes a number whose type has the given number of bits, 32 or 64.
	Float(v float64, bits int) string
	Decimal(d column.Decimal) string
	// Number takes the text of a JSON number.
	Number(b []byte) string
	// Text takes a string, and Untyped the text of a JSON document. Both must be valid UTF-8.
	Text(s []byte) string
	Untyped(s []byte) string
	Binary(b []byte) string
	// UUID takes 16 bytes.
	UUID(b []byte) string
	// Date takes days since 1970, TimeOfDay µs since midnight, and Instant µs since 1970.
	Date(days int32) string
	TimeOfDay(micros int64) string
	Instant(micros int64) string
}

// PutUnsigned appends an unsigned integer.
func PutUnsigned(to Scalars, v uint64) string {
	if v > math.MaxInt64 {
		return to.Number(strconv.AppendUint(nil, v, 10))
	}
	return to.Int(int64(v))
}

// maxDecimalBytes bounds the unscaled value of a decimal, whose conversion takes quadratic time.
const maxDecimalBytes = 512

// PutDecimal appends unscaled × 10^-scale, where unscaled is in big-endian two's complement.
func PutDecimal(to Scalars, unscaled []byte, scale int64) string {
	if d, err := BigEndianDecimal(unscaled, uint8(scale)); err == nil && scale >= 0 && scale <= schema.MaxPrecision {
		return to.Decimal(d)
	}
	if len(unscaled) > maxDecimalBytes || scale < math.MinInt16 || scale > math.MaxInt16 {
		return errDecimal.Error()
	}
	return to.Number(fmt.Appendf(nil, "%de%d", bigEndianInt(unscaled), -scale))
}

// PutDate appends a date in days since 1970, which may be out of range.
func PutDate(to Scalars, days int64) string {
	if int64(int32(days)) != days {
		return "the date is out of range"
	}
	return to.Date(int32(days))
}

// PutTimeOfDay appends a time that is x ticks after midnight. A tick has nanos nanoseconds.
func PutTimeOfDay(to Scalars, x, nanos int64) string {
	if micros, ok := TicksToMicros(x, nanos); ok && micros >= 0 && micros <= pgtime.MicrosPerDay {
		return to.TimeOfDay(micros)
	}
	return putOutOfRange(to, x, "the time is out of range")
}

// PutInstant appends a timestamp that is x ticks after 1970. A tick has nanos nanoseconds.
func PutInstant(to Scalars, x, nanos int64) string {
	if micros, ok := TicksToMicros(x, nanos); ok {
		return to.Instant(micros)
	}
	return putOutOfRange(to, x, "the timestamp is out of range")
}

// putOutOfRange rejects ticks that no time column can hold. In JSON they stay a number, because
// producers use such values as sentinels, and the table may not even read the value. The tag keeps other
// columns from reading that number in another unit.
func putOutOfRange(to Scalars, ticks int64, reason string) string {
	if w, ok := to.(*JSONWriter); ok {
		w.Buf = w.tagged(tagOutOfRange)
		return w.Int(ticks)
	}
	return reason
}

// TicksToMicros converts x ticks to microseconds. nanos is the length of a tick: 1, or a multiple of
// 1,000. ok is false on overflow.
func TicksToMicros(x, nanos int64) (micros int64, ok bool) {
	if nanos == 1 {
		return NanosToMicros(x), true
	}
	scale := nanos / 1000
	micros = x * scale
	return micros, micros/scale == x
}

// ValidDate reports whether a date, in days since 1970, is infinite or in the range that INSERT accepts.
func ValidDate(days int32) bool {
	return pgtime.MinDay <= days && days <= pgtime.MaxDay || days == pgtime.DateInfinity || days == pgtime.DateNegInfinity
}

// ValidInstant is like ValidDate for a timestamp in µs since 1970.
func ValidInstant(micros int64) bool {
	return pgtime.MinTimestamp <= micros && micros <= pgtime.MaxTimestamp || !pgtime.Finite(micros)
}

// ValidText reports whether every string of v is valid UTF-8 without NUL, as a text column requires.
func ValidText(v *column.Vector) bool {
	end := v.Offsets[v.N]
	all := v.Data[v.Offsets[0]:end]
	splitsCharacter := func(start uint32) bool { return start < end && !utf8.RuneStart(v.Data[start]) }
	return bytes.IndexByte(all, 0) < 0 && utf8.Valid(all) && !slices.ContainsFunc(v.Offsets[:v.N], splitsCharacter)
}
