package textio

import (
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// appendDate appends a date in the session's style.
func appendDate(dst []byte, st pgtype.Styles, day int32) []byte {
	switch day {
	case pgtime.DateInfinity:
		return append(dst, "infinity"...)
	case pgtime.DateNegInfinity:
		return append(dst, "-infinity"...)
	}
	dst, bc := appendDay(dst, st, int64(day))
	if bc {
		dst = append(dst, " BC"...)
	}
	return dst
}

// appendDay appends a date. If bc is true, the caller must end the value with " BC".
func appendDay(dst []byte, st pgtype.Styles, day int64) (_ []byte, bc bool) {
	if st.Date == pgtype.DateISO {
		return appendYMD(dst, day)
	}
	y, m, d := pgtime.CivilDate(day)
	if y <= 0 {
		y, bc = 1-y, true
	}
	sep := [...]byte{pgtype.DateSQL: '/', pgtype.DatePostgres: '-', pgtype.DateGerman: '.'}[st.Date]
	if st.Order != pgtype.OrderDMY && st.Date != pgtype.DateGerman {
		m, d = d, m
	}
	dst = append(append2(dst, d), sep)
	dst = append(append2(dst, m), sep)
	return appendPadded(dst, y, 4), bc
}

func appendYMD(dst []byte, day int64) (_ []byte, bc bool) {
	y, m, d := pgtime.CivilDate(day)
	if 0 < y && y <= 9999 {
		return append(dst, byte('0'+y/1000), byte('0'+y/100%10), byte('0'+y/10%10), byte('0'+y%10),
			'-', byte('0'+m/10), byte('0'+m%10), '-', byte('0'+d/10), byte('0'+d%10)), false
	}
	if y <= 0 {
		y, bc = 1-y, true
	}
	dst = appendPadded(dst, y, 4)
	dst = append(dst, '-')
	dst = append2(dst, m)
	dst = append(dst, '-')
	return append2(dst, d), bc
}

func append2(dst []byte, x int) []byte { return append(dst, byte('0'+x/10), byte('0'+x%10)) }

func appendPadded(dst []byte, x int64, width int) []byte {
	for p := int64(10); width > 1; width-- {
		if x < p {
			dst = append(dst, "000000000"[:width-1]...)
			break
		}
		p *= 10
	}
	return strconv.AppendInt(dst, x, 10)
}

// AppendTimestamp appends a timestamp without zone.
func AppendTimestamp(dst []byte, st pgtype.Styles, ts int64) []byte {
	return appendTS(dst, st, ts, func(dst []byte) []byte { return dst })
}

// appendTimestampTZ formats an instant as local time in a time zone. The ISO DateStyle ends with
// the UTC offset, and other styles with the zone abbreviation.
func appendTimestampTZ(dst []byte, st pgtype.Styles, ts int64, loc *time.Location) []byte {
	off, utc := int64(0), ts
	if pgtime.Finite(ts) {
		off = pgtime.OffsetAt(loc, ts)
		ts += off * pgtime.MicrosPerSecond
	}
	return appendTS(dst, st, ts, func(dst []byte) []byte {
		if st.Date == pgtype.DateISO {
			return AppendOffset(dst, off)
		}
		name, _ := time.Unix(pgtime.FloorDiv(utc, pgtime.MicrosPerSecond), 0).In(loc).Zone()
		return append(append(dst, ' '), name...)
	})
}

func appendTS(dst []byte, st pgtype.Styles, ts int64, zone func([]byte) []byte) []byte {
	switch ts {
	case pgtime.TimestampInfinity:
		return append(dst, "infinity"...)
	case pgtime.TimestampNegInfinity:
		return append(dst, "-infinity"...)
	}
	day, us := pgtime.DayOf(ts)
	if st.Date == pgtype.DatePostgres {
		return appendPostgresTimestamp(dst, st, day, us, zone)
	}
	dst, bc := appendDay(dst, st, day)
	dst = append(dst, ' ')
	dst = zone(appendTime(dst, us))
	if bc {
		dst = append(dst, " BC"...)
	}
	return dst
}

// appendPostgresTimestamp formats a timestamp in the Postgres DateStyle, as in "Tue Jan 02 03:04:05
// 2024", or "Tue 02 Jan …" for DMY order.
func appendPostgresTimestamp(dst []byte, st pgtype.Styles, day, us int64, zone func([]byte) []byte) []byte {
	y, m, d := pgtime.CivilDate(day)
	bc := y <= 0
	if bc {
		y = 1 - y
	}
	title := func(name string) { dst = append(append(dst, name[0]-'a'+'A'), name[1:3]...) }
	title(pgtime.DayNames[pgtime.Weekday(day)])
	dst = append(dst, ' ')
	if st.Order == pgtype.OrderDMY {
		dst = append(append2(dst, d), ' ')
		title(pgtime.MonthNames[m-1])
	} else {
		title(pgtime.MonthNames[m-1])
		dst = append2(append(dst, ' '), d)
	}
	dst = append(appendTime(append(dst, ' '), us), ' ')
	dst = zone(appendPadded(dst, y, 4))
	if bc {
		dst = append(dst, " BC"...)
	}
	return dst
}

// appendTime formats microseconds since midnight as hh:mm:ss[.ffffff].
func appendTime(dst []byte, us int64) []byte {
	s := us / pgtime.MicrosPerSecond
	dst = append2(dst, int(s/3600))
	dst = append(dst, ':')
	dst = append2(dst, int(s/60%60))
	dst = append(dst, ':')
	dst = append2(dst, int(s%60))
	return appendFraction(dst, us%pgtime.MicrosPerSecond)
}

// appendFraction appends .ffffff without trailing zeros, nothing for 0.
func appendFraction(dst []byte, us int64) []byte {
	if us == 0 {
		return dst
	}
	dst = append(dst, '.')
	dst = appendPadded(dst, us, 6)
	for dst[len(dst)-1] == '0' {
		dst = dst[:len(dst)-1]
	}
	return dst
}

// AppendOffset appends seconds east of UTC as ±hh[:mm[:ss]].
func AppendOffset(dst []byte, secs int64) []byte {
	sign := byte('+')
	if secs < 0 {
		sign, secs = '-', -secs
	}
	dst = append2(append(dst, sign), int(secs/3600))
	if secs%3600 != 0 {
		dst = append2(append(dst, ':'), int(secs/60%60))
	}
	if secs%60 != 0 {
		dst = append2(append(dst, ':'), int(secs%60))
	}
	return dst
}
