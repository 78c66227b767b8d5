package schema

import (
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/timetext"
)

// IsTimeOrdered reports whether the column is stored as integers that sort chronologically, so that
// it can serve as a time boundary.
func (f *Field) IsTimeOrdered() bool {
	if f.Type.List || f.Type.Kind() != KindInt64 && f.Type.Kind() != KindInt32 {
		return false
	}
	return f.Type.IsTime() || f.Format.Kind != FormatSimpleDate || sortsChronologically(f.Format.Pattern)
}

// sortsChronologically reports whether a date pattern has fixed-width fields from largest to
// smallest: yyyyMMdd does, ddMMyyyy does not.
func sortsChronologically(pattern string) bool {
	const units = "yMdHmsS"
	at := -1
	for i := 0; i < len(pattern); {
		n := 1
		for i+n < len(pattern) && pattern[i+n] == pattern[i] {
			n++
		}
		unit := strings.IndexByte(units, pattern[i])
		if unit != at+1 || n < 2 || unit == 0 && n < 4 {
			return false
		}
		at, i = unit, i+n
	}
	return at >= 0
}

// Earlier subtracts d from at, a value of this time column. For timestamp and date columns, at and
// the result are in Unix microseconds. For other columns they are in the column's own format, and
// the result is less than at even if d is shorter than the format's resolution.
func (f *Field) Earlier(at int64, d time.Duration) int64 {
	switch {
	case f.Type.IsTime():
		return at - d.Microseconds()
	case f.Format.Kind == FormatSimpleDate:
		return f.earlierDigits(at, d)
	}
	unit, size := time.Millisecond, int64(1) // the TIMESTAMP format is epoch milliseconds
	if f.Format.Kind == FormatEpoch {
		unit, size = f.Format.Unit.Duration(), max(f.Format.Size, 1)
	}
	return at - max(int64(d/unit)/size, 1)
}

// earlierDigits implements Earlier for dates stored as formatted integers, such as 20260131.
func (f *Field) earlierDigits(at int64, d time.Duration) int64 {
	p, err := timetext.CompilePattern(f.Format.Pattern, "")
	if err != nil {
		return at - 1
	}
	micros, ok := p.Parse([]byte(strconv.FormatInt(at, 10)))
	if !ok {
		return at - 1
	}
	const day = 24 * time.Hour
	// The result must be less than at. With a coarse pattern such as yyyyMM, subtracting d may
	// yield the same number, so fall back to subtracting a month and then a year.
	for _, d := range []time.Duration{d, 31 * day, 366 * day} {
		n, err := strconv.ParseInt(string(p.Append(nil, micros-d.Microseconds())), 10, 64)
		if err == nil && n < at {
			return n
		}
	}
	return at - 1
}

// IsEpochBased reports whether the column holds dates, timestamps or units since the Unix epoch.
func (f *Field) IsEpochBased() bool {
	return f.IsTimeOrdered() && (f.Type.IsTime() || f.Format.Kind != FormatSimpleDate)
}

// Tick returns the smallest time step that the column can represent, such as one day for a date.
// The column must satisfy IsEpochBased.
func (f *Field) Tick() time.Duration {
	switch {
	case f.Type.ID == TypeDate:
		return 24 * time.Hour
	case f.Type.IsTime():
		return time.Microsecond
	case f.Format.Kind == FormatEpoch:
		return f.Format.Unit.Duration() * time.Duration(max(f.Format.Size, 1))
	}
	return time.Millisecond
}

// FromMicros converts Unix microseconds to the column's own epoch unit, rounding down. Dates and
// timestamps stay in microseconds. The column must be epoch-based.
func (f *Field) FromMicros(at int64) int64 {
	if f.Type.IsTime() {
		return at
	}
	tick := f.Tick()
	if tick < time.Microsecond {
		return at * int64(time.Microsecond/tick)
	}
	width := tick.Microseconds()
	n := at / width
	if at%width < 0 {
		n--
	}
	return n
}

// TimeText formats a time bound. at is in µs for dates and timestamps, and otherwise in the
// column's unit.
func (f *Field) TimeText(at int64) string {
	switch t := time.UnixMicro(at).UTC(); {
	case f.Type.ID == TypeDate:
		return t.Format(time.DateOnly)
	case f.Type.IsTime():
		return t.Format("2006-01-02 15:04:05.999999")
	}
	return strconv.FormatInt(at, 10)
}
