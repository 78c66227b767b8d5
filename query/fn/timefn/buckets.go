package timefn

import (
	"math"
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// Buckets divides timestamps, dates or integers into contiguous buckets. It is not safe for concurrent use.
//
// In a time zone, the buckets have equal widths on the wall clock. A bucket starts when the clock
// shows its start time or jumps over it. If the clock is set back and shows that time again, it starts
// another bucket only if the width is at most the length of the repeated period. A day therefore stays
// one bucket of 25 hours, but has 25 hourly buckets.
type Buckets struct {
	// size is the bucket width, and origin is the start of some bucket on the wall clock. Both are in
	// days for dates and in microseconds for timestamps.
	size, origin int64
	months       int64             // width of calendar buckets, for which size is 0
	unit         int64             // one day: 1 for dates, MicrosPerDay for timestamps, 0 for integers
	zone         pgtime.ZoneCursor // Loc is nil without a time zone
}

const (
	// By default, calendar buckets are aligned to 2000-01-01, and others to Monday, 2000-01-03, as in
	// TimescaleDB. The constants are days since 1970-01-01.
	monthOrigin, weekOrigin = 10957, 10959
	// maxWidthYears keeps the arithmetic on microseconds from overflowing.
	maxWidthYears = 10_000
	// maxClockChange exceeds the difference between any two UTC offsets of a zone.
	maxClockChange = 2 * pgtime.MicrosPerDay
)

// NewBuckets returns buckets for values of type t. The width is an integer if t is an integer type,
// and an interval otherwise. zone is the name of a time zone, or NULL for UTC. origin is a value of type
// t at which a bucket starts, or NULL for the default. Invalid arguments fail with SQLSTATE 22023.
func NewBuckets(t schema.Type, width, zone, origin column.Value) (b Buckets, err error) {
	if t.IsInteger() {
		b.size = width.I
	} else if err := b.setInterval(t, width); err != nil {
		return b, err
	}
	if b.size < 0 || b.months < 0 || b.size == 0 && b.months == 0 {
		return b, sqlerr.New(sqlerr.InvalidParameter, "period must be greater than 0")
	}
	if !zone.Null {
		if b.zone.Loc, err = pgtime.LoadZone(string(zone.B)); err != nil {
			return b, err
		}
	}
	if origin.Null {
		return b, nil
	}
	if !b.IsFinite(origin.I) {
		return b, sqlerr.New(sqlerr.InvalidParameter, "the origin of time buckets must be finite")
	}
	if b.origin = origin.I; !zone.Null {
		b.origin = pgtime.ToLocal(b.zone.Loc, origin.I)
	}
	return b, nil
}

// setInterval sets the width and the default origin of buckets of dates or timestamps.
func (b *Buckets) setInterval(t schema.Type, width column.Value) error {
	b.unit, b.months = pgtime.MicrosPerDay, int64(width.Iv.Months)
	if t.ID == schema.TypeDate {
		b.unit = 1
	}
	if b.origin = weekOrigin * b.unit; b.months != 0 {
		b.origin = monthOrigin * b.unit
	}
	days := int64(width.Iv.Days) + width.Iv.Micros/pgtime.MicrosPerDay
	if max(days, -days) > 366*maxWidthYears || b.months > 12*maxWidthYears {
		return sqlerr.New(sqlerr.InvalidParameter, "the bucket width must be at most %d years", maxWidthYears)
	}
	us := days*pgtime.MicrosPerDay + width.Iv.Micros%pgtime.MicrosPerDay
	if b.months != 0 && us != 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "month intervals cannot have day or time component")
	}
	if us%(pgtime.MicrosPerDay/b.unit) != 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "the bucket width for dates must be a whole number of days")
	}
	b.size = us / (pgtime.MicrosPerDay / b.unit)
	return nil
}

// IsFinite reports whether x is anything but an infinite date or timestamp.
func (b *Buckets) IsFinite(x int64) bool {
	if b.unit == 1 {
		return x != int64(pgtime.DateInfinity) && x != int64(pgtime.DateNegInfinity)
	}
	return b.unit == 0 || pgtime.Finite(x)
}

// Start returns the start of the bucket that contains x. An infinite value is its own bucket. The result
// is greater than x if the start is below the range of int64.
func (b *Buckets) Start(x int64) int64 {
	switch {
	case !b.IsFinite(x):
		return x
	case b.zone.Loc == nil:
		return b.wallStart(x)
	}
	// Search backwards through the periods in which the zone's offset is constant.
	for {
		offset, changed := b.zone.At(x)*pgtime.MicrosPerSecond, b.zone.PeriodStart()
		start := b.wallStart(x+offset) - offset
		if changed == pgtime.MinTimestamp || start-maxClockChange >= changed {
			return start
		}
		// setBack is negative if the clock jumped forward.
		setBack := pgtime.OffsetAt(b.zone.Loc, changed-1)*pgtime.MicrosPerSecond - offset
		if start >= changed+setBack || start >= changed && b.months == 0 && b.size <= setBack {
			return max(start, changed)
		}
		if x-maxClockChange > changed {
			changed = min(changed, start+maxClockChange) // skip the periods in the middle of a wide bucket
		}
		x = changed - 1
	}
}

// Next returns the start of the bucket that follows the one that begins at start, or math.MaxInt64 if
// that is out of range. start must be finite.
func (b *Buckets) Next(start int64) int64 {
	if b.zone.Loc == nil {
		return b.wallNext(start)
	}
	offset := b.zone.At(start) * pgtime.MicrosPerSecond
	next := b.wallNext(start + offset)
	if next > pgtime.MaxTimestamp-2*maxClockChange {
		return math.MaxInt64
	}
	if next -= offset; b.Start(next-1) == start && b.Start(next) == next {
		return next
	}
	// The clock has changed. Start never decreases, so a binary search finds the boundary.
	return start + int64(sort.Search(int(next+maxClockChange-start), func(i int) bool { return b.Start(start+int64(i)) > start }))
}

// wallStart is Start for a time on the wall clock.
func (b *Buckets) wallStart(x int64) int64 {
	if b.months != 0 {
		return b.afterMonths(b.monthsSinceOrigin(x))
	}
	// x - origin could overflow.
	past := floorMod(x, b.size) - floorMod(b.origin, b.size)
	if past < 0 {
		past += b.size
	}
	return x - past
}

// wallNext returns the first start of a bucket after x on the wall clock, or math.MaxInt64.
func (b *Buckets) wallNext(x int64) (next int64) {
	if b.months != 0 {
		next = b.afterMonths(b.monthsSinceOrigin(x) + b.months)
	} else {
		next = b.wallStart(x) + b.size
	}
	if next <= x {
		return math.MaxInt64
	}
	return next
}

// monthsSinceOrigin returns the number of months from the origin to the start of x's calendar bucket.
func (b *Buckets) monthsSinceOrigin(x int64) int64 {
	year, month, _ := pgtime.CivilDate(pgtime.FloorDiv(x, b.unit))
	originYear, originMonth, _ := pgtime.CivilDate(pgtime.FloorDiv(b.origin, b.unit))
	n := pgtime.FloorDiv((year-originYear)*12+int64(month-originMonth), b.months) * b.months
	if b.afterMonths(n)-x > 0 { // the difference is right even if the sum has wrapped around
		n -= b.months
	}
	return n
}

// afterMonths adds n months to the origin. A month that lacks the origin's day yields its last day.
func (b *Buckets) afterMonths(n int64) int64 {
	return pgtime.AddMonths(pgtime.FloorDiv(b.origin, b.unit), n)*b.unit + floorMod(b.origin, b.unit)
}

// floorMod returns the remainder of x / n that is not negative. n must be positive.
func floorMod(x, n int64) int64 {
	if x %= n; x < 0 {
		x += n
	}
	return x
}
