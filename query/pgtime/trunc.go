package pgtime

import "time"

// TruncSizes holds the length in microseconds of each fixed-length unit.
var TruncSizes = map[Field]int64{
	FieldMicro: 1, FieldMilli: 1000, FieldSecond: MicrosPerSecond, FieldMinute: MicrosPerMinute,
	FieldHour: MicrosPerHour, FieldDay: MicrosPerDay, FieldWeek: 7 * MicrosPerDay,
}

// weekOrigin is a Monday: 1970-01-05.
const weekOrigin = 4 * MicrosPerDay

// truncLocal truncates a local timestamp to a unit.
func truncLocal(f Field, ts int64) int64 {
	if !Finite(ts) {
		return ts
	}
	if size, ok := TruncSizes[f]; ok {
		return TruncFixed(ts, size, TruncOrigin(f))
	}
	return truncMonths(f, ts)
}

// TruncOrigin returns the origin for TruncFixed of a unit. Weeks start on Monday.
func TruncOrigin(f Field) int64 {
	if f == FieldWeek {
		return weekOrigin
	}
	return 0
}

// TruncFixed rounds ts down to origin plus a multiple of size.
func TruncFixed(ts, size, origin int64) int64 {
	m := (ts - origin) % size
	if m < 0 {
		m += size
	}
	return ts - m
}

func truncMonths(f Field, ts int64) int64 {
	day, _ := DayOf(ts)
	y, m, _ := CivilDate(day)
	switch f {
	case FieldMonth:
	case FieldQuarter:
		m = (m-1)/3*3 + 1
	default:
		m, y = 1, truncYear(f, y)
	}
	return DayNumber(y, m, 1) * MicrosPerDay
}

// truncYear returns the first year of the decade, century or millennium of y. Centuries and
// millennia start with a year that ends in 1.
func truncYear(f Field, y int64) int64 {
	switch f {
	case FieldDecade:
		return FloorDiv(y, 10) * 10
	case FieldCentury:
		return FloorDiv(y-1, 100)*100 + 1
	case FieldMillennium:
		return FloorDiv(y-1, 1000)*1000 + 1
	}
	return y
}

// TruncZoned truncates an instant to a unit in the local time of loc.
func TruncZoned(f Field, ts int64, loc *time.Location) int64 {
	if loc == time.UTC || !Finite(ts) {
		return truncLocal(f, ts)
	}
	local := ToLocal(loc, ts)
	cut := truncLocal(f, local)
	if f < FieldDay {
		return ts - (local - cut)
	}
	return FromLocal(loc, cut)
}

// TruncCursor truncates mostly sequential timestamps. It caches the bounds of the last unit, so
// that timestamps within it need no calendar arithmetic.
type TruncCursor struct {
	Unit Field
	Zone ZoneCursor
	// lo and hi are the local start and end of the last day, month or other long unit that a
	// timestamp was truncated to. The range is initially empty.
	lo, hi int64
}

// Trunc truncates ts like TruncZoned.
func (t *TruncCursor) Trunc(ts int64) int64 {
	if !Finite(ts) {
		return ts
	}
	off := int64(0)
	if t.Zone.Loc != time.UTC {
		off = t.Zone.At(ts) * MicrosPerSecond
	}
	local := ts + off
	if t.Unit < FieldDay {
		return ts - (local - truncLocal(t.Unit, local))
	}
	if local < t.lo || local >= t.hi {
		t.lo = truncLocal(t.Unit, local)
		t.hi = nextUnit(t.Unit, t.lo)
	}
	start := t.lo - off
	if t.Zone.Loc == time.UTC || start >= t.Zone.lo && start < t.Zone.hi {
		return start
	}
	return FromLocal(t.Zone.Loc, t.lo)
}

// nextUnit returns the start of the next unit f, such as the next month. lo is the start of the
// current unit.
func nextUnit(f Field, lo int64) int64 {
	if size, ok := TruncSizes[f]; ok {
		return lo + size
	}
	months := map[Field]int64{FieldMonth: 1, FieldQuarter: 3, FieldYear: 12, FieldDecade: 120, FieldCentury: 1200}[f]
	if months == 0 {
		months = 12000
	}
	day, _ := DayOf(lo)
	next := AddMonths(day, months)
	if next > MaxTimestamp/MicrosPerDay {
		return MaxTimestamp
	}
	return next * MicrosPerDay
}
