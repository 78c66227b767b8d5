package pgtime

import (
	"math"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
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
	DateInfinity         = int32(math.MaxInt32)
	DateNegInfinity      = int32(math.MinInt32)
)

// The inclusive bounds of dates and timestamps. Dates have PostgreSQL's range, 4714-11-24 BC to
// 5874897-12-31. Timestamps end with 294247-01-09, the last whole day that fits in an int64 of Unix
// microseconds.
const (
	MinDay       = -2440588
	MaxDay       = 2145042905
	MinTimestamp = MinDay * MicrosPerDay
	MaxTimestamp = math.MaxInt64/MicrosPerDay*MicrosPerDay - 1
)

// Finite reports whether a timestamp is neither infinity nor -infinity.
func Finite(ts int64) bool { return ts != TimestampInfinity && ts != TimestampNegInfinity }

// LastPostgresDay is 294276-12-31, the last day of PostgreSQL's timestamps, which count from 2000.
const LastPostgresDay = 106762939

// LateTimestampError returns the error for a timestamp after MaxTimestamp that PostgreSQL would
// accept. Each call allocates a new error, because the binder sets its position.
func LateTimestampError() error { return sqlerr.Unsupported("a timestamp after January 9, 294247") }

// ErrTimestampRange is returned for a timestamp outside [MinTimestamp, MaxTimestamp].
var ErrTimestampRange = sqlerr.New(sqlerr.DatetimeOverflow, "timestamp out of range")

// FloorDiv divides rounding towards minus infinity.
func FloorDiv(a, b int64) int64 {
	q := a / b
	if a%b < 0 {
		q--
	}
	return q
}

// FloorMod returns the remainder of FloorDiv, which is in [0, b) for a positive b.
func FloorMod(a, b int64) int64 { return a - FloorDiv(a, b)*b }

// DayOf splits a timestamp into its day and the microseconds within it.
func DayOf(ts int64) (day int64, us int64) {
	day = FloorDiv(ts, MicrosPerDay)
	return day, ts - day*MicrosPerDay
}

// CivilDate converts days since 1970 to a proleptic Gregorian date. Year 0 is 1 BC. The algorithm is
// civil_from_days from Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms".
func CivilDate(day int64) (y int64, m, d int) {
	z := day + 719468
	era := FloorDiv(z, 146097)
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

// DayNumber is the inverse of CivilDate. d may be outside the month.
func DayNumber(y int64, m, d int) int64 {
	if m <= 2 {
		y--
	}
	era := FloorDiv(y, 400)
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

// DaysIn returns the number of days in month m (1 to 12) of year y.
func DaysIn(y int64, m int) int {
	if m == 2 && isLeapYear(y) {
		return 29
	}
	return monthDays[m-1]
}

// AddMonths adds months to a day number, clamping to the last day of the resulting month.
func AddMonths(day int64, months int64) int64 {
	y, m, d := CivilDate(day)
	y, m = MonthAfter(y, m, months)
	return DayNumber(y, m, min(d, DaysIn(y, m)))
}

// MonthAfter adds months to a year and month.
func MonthAfter(y int64, m int, months int64) (int64, int) {
	total := y*12 + int64(m-1) + months
	y = FloorDiv(total, 12)
	return y, int(total-y*12) + 1
}

// Weekday returns the day of the week of a day number; Sunday is 0.
func Weekday(day int64) int {
	w := (day + 4) % 7
	if w < 0 {
		w += 7
	}
	return int(w)
}

// ISOWeek returns the ISO 8601 week and the year that it belongs to.
func ISOWeek(day int64) (year int64, week int) {
	wd := int64(Weekday(day)+6) % 7 // Monday is 0
	thursday := day - wd + 3
	y, _, _ := CivilDate(thursday)
	return y, int((thursday-DayNumber(y, 1, 1))/7) + 1
}

// CheckTimestamp returns ts, or an error if it is finite and out of range.
func CheckTimestamp(ts int64) (int64, error) {
	if Finite(ts) && (ts < MinTimestamp || ts > MaxTimestamp) {
		return 0, ErrTimestampRange
	}
	return ts, nil
}

// MonthNames holds the English month names in lower case.
var MonthNames = [...]string{"january", "february", "march", "april", "may", "june", "july",
	"august", "september", "october", "november", "december"}

// DayNames holds the English day names in lower case, indexed by Weekday.
var DayNames = [...]string{"sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"}

// DateToTimestamp returns midnight of a date, or an error if it is outside the timestamp range.
func DateToTimestamp(day int32) (int64, error) {
	switch {
	case day == DateInfinity:
		return TimestampInfinity, nil
	case day == DateNegInfinity:
		return TimestampNegInfinity, nil
	case int64(day) > MaxTimestamp/MicrosPerDay:
		return 0, ErrTimestampRange
	}
	return int64(day) * MicrosPerDay, nil
}

// TimestampToDate returns the date of a local timestamp.
func TimestampToDate(ts int64) int32 {
	switch ts {
	case TimestampInfinity:
		return DateInfinity
	case TimestampNegInfinity:
		return DateNegInfinity
	}
	return int32(FloorDiv(ts, MicrosPerDay))
}

// ErrIntervalRange is returned when a field of an interval overflows.
var ErrIntervalRange = sqlerr.New(sqlerr.DatetimeOverflow, "interval out of range")

// AddInterval returns ts + sign*iv, or an error if that is out of range. Months and days are added in the
// local time of loc, and microseconds as elapsed time.
func AddInterval(loc *time.Location, ts int64, iv column.Interval, sign int64) (int64, error) {
	if !Finite(ts) {
		return ts, nil
	}
	if iv.Months != 0 || iv.Days != 0 {
		day, us := DayOf(ToLocal(loc, ts))
		if iv.Months != 0 {
			day = AddMonths(day, sign*int64(iv.Months))
		}
		day += sign * int64(iv.Days)
		if day > MaxTimestamp/MicrosPerDay && day <= LastPostgresDay {
			return 0, LateTimestampError()
		}
		if day < MinDay || day > MaxTimestamp/MicrosPerDay {
			return 0, ErrTimestampRange
		}
		ts = FromLocal(loc, day*MicrosPerDay+us)
	}
	sum := ts + sign*iv.Micros
	if (sum > ts) != (sign*iv.Micros > 0) && iv.Micros != 0 {
		return 0, ErrTimestampRange
	}
	return CheckTimestamp(sum)
}

// NegInterval returns -iv, or an error on overflow.
func NegInterval(iv column.Interval) (column.Interval, error) {
	if iv.Months == math.MinInt32 || iv.Days == math.MinInt32 || iv.Micros == math.MinInt64 {
		return iv, ErrIntervalRange
	}
	return column.Interval{Months: -iv.Months, Days: -iv.Days, Micros: -iv.Micros}, nil
}
