package decode

import (
	"bytes"
	"fmt"
	"math"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timetext"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// timeParser holds a field's time format. It caches the last text because consecutive events often
// have the same timestamp.
type timeParser struct {
	kind    schema.TimeFormatKind
	pattern *timetext.Pattern // date pattern, if kind is FormatSimpleDate
	// nanos is the unit of numeric timestamps, in nanoseconds. The unit is a millisecond unless an
	// EPOCH format specifies another.
	nanos int64

	last      [48]byte
	lastN     int
	lastValue int64 // the column's value for last[:lastN]: days or microseconds
}

func newTimeParser(f schema.TimeFormat) (*timeParser, error) {
	p := &timeParser{kind: f.Kind, nanos: int64(time.Millisecond)}
	var err error
	switch f.Kind {
	case schema.FormatSimpleDate:
		p.pattern, err = timetext.CompilePattern(f.Pattern, f.Zone)
	case schema.FormatEpoch:
		size, unit := max(f.Size, 1), int64(f.Unit.Duration())
		if p.nanos = size * unit; size > math.MaxInt64/unit {
			err = fmt.Errorf("EPOCH format with unit %d and size %d is not supported", f.Unit, f.Size)
		}
	}
	return p, err
}

// timeFromText appends a date or timestamp that is given as text.
func (t *target) timeFromText(s []byte) string {
	p, v := t.time, t.vec
	if p.lastN > 0 && bytes.Equal(s, p.last[:p.lastN]) {
		if t.op == opDate {
			t.putInt32(int32(p.lastValue))
		} else {
			t.putInt64(p.lastValue)
		}
		return ""
	}
	if reason := t.parseTime(s); reason != "" || len(s) > len(p.last) {
		return reason
	}
	if p.lastN = copy(p.last[:], s); t.op == opDate {
		p.lastValue = int64(v.Int32s[v.N-1])
	} else {
		p.lastValue = v.Int64s[v.N-1]
	}
	return ""
}

// formatHint ends the reason for rejecting a number that has no declared unit.
const formatHint = "; declare the column's unit with the table option time_formats, such as 'column = EPOCH|SECONDS'"

// parseTime parses text in the column's declared format, or else as PostgreSQL does.
func (t *target) parseTime(s []byte) string {
	if t.time.kind == schema.FormatSimpleDate {
		if micros, ok := t.time.pattern.Parse(bytes.TrimSpace(s)); ok {
			return t.putInstant(micros, s)
		}
		return fmt.Sprintf("%q does not match the column's time format", clip(s, maxValueBytes))
	}
	if t.sampled && t.op == opDate {
		if _, ok := timetext.ParseDate(bytes.TrimSpace(s)); !ok {
			return fmt.Sprintf("%q is not a plain date", clip(s, maxValueBytes))
		}
	}
	// Pinot's TIMESTAMP is a number of milliseconds, or text whose zone is applied instead of ignored.
	pinot := t.pinot && t.op == opInstant
	if pinot {
		if micros, ok := timetext.ParseTimestamp(s, nil); ok {
			return t.putInstant(micros, s)
		}
	}
	if pinot || t.time.kind == schema.FormatEpoch {
		if _, ok := parseDecimal(s); ok {
			return t.timeFromNumber(s)
		}
	}
	reason := t.parse(s)
	if reason != "" {
		if _, ok := textio.PlainDecimal(s); ok {
			reason += formatHint
		}
	}
	return reason
}

// timeFromNumber appends a date or timestamp that is given as a number: epoch ticks, or the digits of
// a pattern such as yyyyMMdd.
func (t *target) timeFromNumber(raw []byte) string {
	switch {
	case t.time.kind == schema.FormatSimpleDate:
		return t.timeFromText(raw)
	case t.time.kind == schema.FormatTimestamp && t.op == opDate:
		return t.cannotConvert("number", raw) + formatHint
	}
	switch micros, ok := t.time.micros(raw); {
	case t.time.kind == schema.FormatTimestamp && (!ok || !t.isPlausible(micros/1000)):
		return fmt.Sprintf("%s is not a plausible timestamp in milliseconds%s", clip(raw, maxValueBytes), formatHint)
	case !ok:
		return t.outOfRange(raw)
	default:
		return t.putInstant(micros, raw)
	}
}

// isPlausible reports whether a number without a declared unit can be taken for milliseconds since
// 1970. Seconds would fall within about three years of 1970, and microseconds after the year 9999. Zero
// is the same in every unit. Pinot's TIMESTAMP is defined as milliseconds, so it can be close to 1970.
func (t *target) isPlausible(millis int64) bool {
	const year1, year10000, nearEpoch = -62_135_596_800_000, 253_402_300_800_000, 100_000_000_000
	return year1 <= millis && millis < year10000 && (t.pinot || millis == 0 || max(millis, -millis) >= nearEpoch)
}

// putInstant appends a timestamp, or only its date if the column has type DATE.
func (t *target) putInstant(micros int64, raw []byte) string {
	if t.op == opInstant && ValidInstant(micros) {
		t.putInt64(micros)
	} else if t.op == opInstant || !t.putDays(micros) {
		return t.outOfRange(raw)
	}
	return ""
}

// micros converts a number in the format's time unit to microseconds, rounding half away from zero.
func (p *timeParser) micros(number []byte) (micros int64, ok bool) {
	d, ok := parseDecimal(number)
	switch {
	case !ok:
	case d.Scale == 0 && p.nanos%1000 == 0:
		d.Coef, ok = d.Coef.Mul(p.nanos / 1000)
	default:
		if d, ok = d.Mul(column.DecimalFromInt64(p.nanos, 3)); ok {
			d, ok = d.Round(0, column.RoundHalfAway)
		}
	}
	return int64(d.Coef.Lo), ok && d.Coef.IsInt64()
}

// ticks converts Unix microseconds to the format's time unit, rounding down. It reverses the
// conversion that timeParser.micros applies.
func (p *timeParser) ticks(micros int64) int64 {
	if p.nanos%1000 == 0 {
		return pgtime.FloorDiv(micros, p.nanos/1000)
	}
	return pgtime.FloorDiv(micros*1000, p.nanos)
}
