package pgtime

// Field is a unit of date_trunc or a field of EXTRACT.
type Field uint8

// The fields. Callers compare them, so the units must stay in ascending order of length.
const (
	FieldMicro Field = iota + 1
	FieldMilli
	FieldSecond
	FieldMinute
	FieldHour
	FieldDay
	FieldWeek
	FieldMonth
	FieldQuarter
	FieldYear
	FieldDecade
	FieldCentury
	FieldMillennium
	// The fields below can be extracted but not truncated to.
	FieldDow
	FieldISODow
	FieldDoy
	FieldISOYear
	FieldEpoch
	FieldJulian
	FieldZone
	FieldZoneHour
	FieldZoneMinute
)

// FieldsByName maps lower-case names and abbreviations to fields. It is read-only.
var FieldsByName = map[string]Field{
	"microseconds": FieldMicro, "microsecond": FieldMicro, "us": FieldMicro, "usec": FieldMicro, "usecs": FieldMicro,
	"milliseconds": FieldMilli, "millisecond": FieldMilli, "ms": FieldMilli, "msec": FieldMilli, "msecs": FieldMilli,
	"second": FieldSecond, "seconds": FieldSecond, "s": FieldSecond, "sec": FieldSecond, "secs": FieldSecond,
	"minute": FieldMinute, "minutes": FieldMinute, "m": FieldMinute, "min": FieldMinute, "mins": FieldMinute,
	"hour": FieldHour, "hours": FieldHour, "h": FieldHour, "hr": FieldHour, "hrs": FieldHour,
	"day": FieldDay, "days": FieldDay, "d": FieldDay, "week": FieldWeek, "weeks": FieldWeek, "w": FieldWeek,
	"month": FieldMonth, "months": FieldMonth, "mon": FieldMonth, "mons": FieldMonth,
	"quarter": FieldQuarter, "quarters": FieldQuarter, "qtr": FieldQuarter,
	"year": FieldYear, "years": FieldYear, "y": FieldYear, "yr": FieldYear, "yrs": FieldYear,
	"decade": FieldDecade, "decades": FieldDecade, "dec": FieldDecade, "decs": FieldDecade,
	"century": FieldCentury, "centuries": FieldCentury, "c": FieldCentury, "cent": FieldCentury,
	"millennium": FieldMillennium, "millennia": FieldMillennium, "mil": FieldMillennium, "mils": FieldMillennium,
	"dow": FieldDow, "isodow": FieldISODow, "doy": FieldDoy, "isoyear": FieldISOYear, "epoch": FieldEpoch,
	"julian": FieldJulian, "jd": FieldJulian, "timezone": FieldZone, "timezone_h": FieldZoneHour,
	"timezone_hour": FieldZoneHour, "timezone_m": FieldZoneMinute, "timezone_minute": FieldZoneMinute,
}

// ClockField returns a field of a time of day as a value and its decimal scale. us is in
// microseconds since midnight.
func ClockField(f Field, us int64) (int64, uint8) {
	switch f {
	case FieldMicro:
		return us % MicrosPerMinute, 0
	case FieldMilli:
		return us % MicrosPerMinute, 3
	case FieldSecond:
		return us % MicrosPerMinute, 6
	case FieldMinute:
		return us / MicrosPerMinute % 60, 0
	case FieldHour:
		return us / MicrosPerHour, 0
	}
	return us, 6 // FieldEpoch: seconds since midnight
}

// TimestampField returns a field of a local timestamp as a value and its decimal scale. offset is
// in seconds east of UTC.
func TimestampField(f Field, ts, offset int64) (int64, uint8) {
	if f == FieldEpoch {
		return ts - offset*MicrosPerSecond, 6
	}
	day, us := DayOf(ts)
	if f <= FieldHour {
		return ClockField(f, us)
	}
	switch f {
	case FieldDow:
		return int64(Weekday(day)), 0
	case FieldISODow:
		return int64((Weekday(day)+6)%7 + 1), 0
	case FieldWeek:
		_, w := ISOWeek(day)
		return int64(w), 0
	case FieldISOYear:
		y, _ := ISOWeek(day)
		return displayYear(y), 0
	case FieldJulian:
		if us == 0 {
			return day + 2440588, 0
		}
		// Return the Julian day with 10 fraction digits. A day has 864 × 10^8 µs, so the fraction
		// is us*100/864. Adding 432 rounds it to nearest.
		return (day+2440588)*1e10 + (us*100+432)/864, 10
	case FieldZone:
		return offset, 0
	case FieldZoneHour:
		return offset / 3600, 0
	case FieldZoneMinute:
		return offset / 60 % 60, 0
	}
	return DateField(f, day), 0
}

// displayYear converts an astronomical year to SQL's numbering, which has no year 0.
func displayYear(y int64) int64 {
	if y <= 0 {
		return y - 1
	}
	return y
}

// DateField returns a calendar field, such as the month or century, of a day number.
func DateField(f Field, day int64) int64 {
	y, m, d := CivilDate(day)
	switch f {
	case FieldDay:
		return int64(d)
	case FieldMonth:
		return int64(m)
	case FieldQuarter:
		return int64((m-1)/3 + 1)
	case FieldDoy:
		return day - DayNumber(y, 1, 1) + 1
	case FieldDecade:
		return FloorDiv(y, 10)
	case FieldCentury:
		return centuryOrMillennium(y, 100)
	case FieldMillennium:
		return centuryOrMillennium(y, 1000)
	}
	return displayYear(y)
}

// centuryOrMillennium returns the century (size 100) or millennium (size 1000) of year y. The result is
// never 0.
func centuryOrMillennium(y, size int64) int64 {
	if y > 0 {
		return (y + size - 1) / size
	}
	return -((size - 1 - (y - 1)) / size)
}
