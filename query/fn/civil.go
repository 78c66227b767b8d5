package fn

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Units of time in microseconds.
const (
	MicrosPerSecond = int64(1_000_000)
	MicrosPerMinute = 60 * MicrosPerSecond
	MicrosPerHour   = 60 * MicrosPerMinute
	MicrosPerDay    = 24 * MicrosPerHour
)

// The infinities of dates and timestamps.
const (
	TimestampInfinity    = int64(math.MaxInt64)
	TimestampNegInfinity = int64(math.MinInt64)
	dateInfinity         = int32(math.MaxInt32)
	DateNegInfinity      = int32(math.MinInt32)
)

// The bounds of dates (PostgreSQL's: 4713-11-24 BC to 5874897-12-31) and of
// timestamps, which end with the last whole day that 64 bits of microseconds
// since 1970 can hold (294247-01-09).
const (
	minDay       = -2440588
	maxDay       = 2145042905
	MinTimestamp = minDay * MicrosPerDay
	MaxTimestamp = math.MaxInt64/MicrosPerDay*MicrosPerDay - 1
)

func finite(ts int64) bool { return ts != TimestampInfinity && ts != TimestampNegInfinity }

// lastPostgresDay is 294276-12-31, the last day of PostgreSQL's timestamps, which count from 2000.
const lastPostgresDay = 106762939

// lateTimestampError returns a new error each time, because the binder sets its position.
func lateTimestampError() error { return sqlerr.Unsupported("a timestamp after January 9, 294247") }

var ErrTimestampRange = sqlerr.New(sqlerr.DatetimeOverflow, "timestamp out of range")

// floorDiv divides rounding towards minus infinity.
func floorDiv(a, b int64) int64 {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}

// floorMod returns the remainder of floorDiv, which is in [0, b) for a positive b.
func floorMod(a, b int64) int64 { return a - floorDiv(a, b)*b }

// dayOf splits a timestamp into its day and the microseconds within it.
func dayOf(ts int64) (day int64, us int64) {
	day = floorDiv(ts, MicrosPerDay)
	return day, ts - day*MicrosPerDay
}

// CivilDate converts days since 1970 to a proleptic Gregorian date. Year 0 is 1 BC. The algorithm is
// civil_from_days from Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms".
func CivilDate(day int64) (y int64, m, d int) {
	z := day + 719468
	era := floorDiv(z, 146097)
	doe := z - era*146097
	yoe := (doe - doe/1460 + doe/36524 - doe/146096) / 365
	doy := doe - (365*yoe + yoe/4 - yoe/100)
	mp := (5*doy + 2) / 153
	d = int(doy - (153*mp+2)/5 + 1)
	m = int(mp) + 3
	if m > 12 {
		m -= 12
	}
	y = yoe + era*400
	if m <= 2 {
		y++
	}
	return y, m, d
}

// dayNumber is the inverse of CivilDate. d may be outside the month.
func dayNumber(y int64, m, d int) int64 {
	if m <= 2 {
		y--
	}
	era := floorDiv(y, 400)
	yoe := y - era*400
	mp := int64(m) - 3
	if m <= 2 {
		mp = int64(m) + 9
	}
	doy := (153*mp+2)/5 + int64(d) - 1
	doe := yoe*365 + yoe/4 - yoe/100 + doy
	return era*146097 + doe - 719468
}

func isLeapYear(y int64) bool { return y%4 == 0 && (y%100 != 0 || y%400 == 0) }

var monthDays = [...]int{31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31}

func daysIn(y int64, m int) int {
	if m == 2 && isLeapYear(y) {
		return 29
	}
	return monthDays[m-1]
}

// addMonths adds months to a day number, clamping to the last day of the resulting month.
func addMonths(day int64, months int64) int64 {
	y, m, d := CivilDate(day)
	y, m = monthAfter(y, m, months)
	return dayNumber(y, m, min(d, daysIn(y, m)))
}

// monthAfter adds months to a year and month.
func monthAfter(y int64, m int, months int64) (int64, int) {
	total := y*12 + int64(m-1) + months
	y = floorDiv(total, 12)
	return y, int(total-y*12) + 1
}

// weekday returns the day of the week of a day number; Sunday is 0.
func weekday(day int64) int {
	w := (day + 4) % 7
	if w < 0 {
		w += 7
	}
	return int(w)
}

// ISOWeek returns the ISO 8601 week and the year that it belongs to.
func ISOWeek(day int64) (year int64, week int) {
	wd := int64(weekday(day)+6) % 7 // Monday is 0
	thursday := day - wd + 3
	y, _, _ := CivilDate(thursday)
	return y, int((thursday-dayNumber(y, 1, 1))/7) + 1
}
