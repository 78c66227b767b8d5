package decode

import (
	"bytes"
	"fmt"
	"math"
	"time"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timetext"
)

// timeParser parses timestamps in a field's time format. It caches the last string because
// consecutive events often have the same timestamp.
type timeParser struct {
	kind    schema.TimeFormatKind
	pattern *timetext.Pattern // date pattern, if kind is FormatSimpleDate
	loc     *time.Location    // default time zone, if kind is FormatTimestamp
	// nanos is the unit of numeric timestamps, in nanoseconds. The unit is a millisecond unless an
	// EPOCH format specifies another.
	nanos int64

	last   [48]byte
	lastN  int
	lastAt int64
}

func newTimeParser(f schema.TimeFormat) (*timeParser, error) {
	p := &timeParser{kind: f.Kind, nanos: int64(time.Millisecond)}
	var err error
	switch f.Kind {
	case schema.FormatTimestamp:
		p.loc, err = timetext.LoadZone(f.Zone)
	case schema.FormatSimpleDate:
		p.pattern, err = timetext.CompilePattern(f.Pattern, f.Zone)
	case schema.FormatEpoch:
		p.nanos, err = tickNanos(f)
	default:
		err = fmt.Errorf("unknown time format %d", f.Kind)
	}
	return p, err
}

// tickNanos returns the time unit of an EPOCH format in nanoseconds.
func tickNanos(f schema.TimeFormat) (int64, error) {
	units := [...]time.Duration{schema.UnitMillis: time.Millisecond, schema.UnitNanos: time.Nanosecond,
		schema.UnitMicros: time.Microsecond, schema.UnitSeconds: time.Second, schema.UnitMinutes: time.Minute,
		schema.UnitHours: time.Hour, schema.UnitDays: 24 * time.Hour}
	size := max(f.Size, 1)
	if int(f.Unit) >= len(units) || size > math.MaxInt64/int64(units[f.Unit]) {
		return 0, fmt.Errorf("EPOCH format with unit %d and size %d is not supported", f.Unit, f.Size)
	}
	return size * int64(units[f.Unit]), nil
}

// text parses a timestamp from a string.
func (p *timeParser) text(b []byte) (micros int64, ok bool) {
	if len(b) == p.lastN && bytes.Equal(b, p.last[:p.lastN]) && p.lastN > 0 {
		return p.lastAt, true
	}
	if micros, ok = p.parse(b); ok && len(b) <= len(p.last) {
		p.lastN = copy(p.last[:], b)
		p.lastAt = micros
	}
	return micros, ok
}

func (p *timeParser) parse(b []byte) (int64, bool) {
	b = bytes.TrimSpace(b)
	if p.kind == schema.FormatSimpleDate {
		return p.pattern.Parse(b)
	}
	if p.kind == schema.FormatTimestamp {
		if micros, ok := timetext.ParseTimestamp(b, p.loc); ok {
			return micros, true
		}
	}
	d, fits, ok := parseNumber(b)
	if !ok || !fits {
		return 0, false
	}
	return p.number(d)
}

// number parses a numeric timestamp in the format's time unit, and rounds it to microseconds.
func (p *timeParser) number(d decimal) (micros int64, ok bool) {
	if p.nanos%1000 == 0 {
		v, res := d.Scaled(uint64(p.nanos/1000), 0)
		return v, res != scaleOverflow
	}
	v, res := d.Scaled(uint64(p.nanos), -3)
	return v, res != scaleOverflow
}

// ticks converts Unix microseconds to the format's time unit, rounding down. It reverses the
// conversion that timeParser.number applies.
func (p *timeParser) ticks(micros int64) int64 {
	if p.nanos%1000 == 0 {
		return floorDiv(micros, p.nanos/1000)
	}
	return floorDiv(micros*1000, p.nanos)
}

// microsPerDay is the length of a day.
const microsPerDay = int64(86_400_000_000)

func floorDiv(a, b int64) int64 {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}
