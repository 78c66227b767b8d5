package textio

import (
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// AppendInterval formats an interval in the given IntervalStyle.
func AppendInterval(dst []byte, style pgtype.IntervalStyle, iv column.Interval) []byte {
	switch style {
	case pgtype.IntervalVerbose:
		return appendVerboseInterval(dst, iv)
	case pgtype.IntervalSQL:
		return appendSQLInterval(dst, iv)
	case pgtype.IntervalISO:
		return appendISOInterval(dst, iv)
	}
	return appendPostgresInterval(dst, iv)
}

// appendPostgresInterval formats an interval in the postgres style, as in "1 year 2 mons 3 days
// 04:05:06".
func appendPostgresInterval(dst []byte, iv column.Interval) []byte {
	start := len(dst)
	before := false // a previous field was negative, so a positive one gets a sign
	field := func(n int64, unit, plural string) {
		if n == 0 {
			return
		}
		if len(dst) > start {
			dst = append(dst, ' ')
		}
		if before && n > 0 {
			dst = append(dst, '+')
		}
		dst = strconv.AppendInt(dst, n, 10)
		dst = append(dst, ' ')
		if n == 1 {
			dst = append(dst, unit...)
		} else {
			dst = append(dst, plural...)
		}
		before = n < 0
	}
	field(int64(iv.Months/12), "year", "years")
	field(int64(iv.Months%12), "mon", "mons")
	field(int64(iv.Days), "day", "days")
	if iv.Micros == 0 && len(dst) > start {
		return dst
	}
	if len(dst) > start {
		dst = append(dst, ' ')
	}
	return appendIntervalTime(dst, iv.Micros, before)
}

func appendIntervalTime(dst []byte, us int64, before bool) []byte {
	u := uint64(us)
	switch {
	case us < 0:
		dst = append(dst, '-')
		u = -u
	case before:
		dst = append(dst, '+')
	}
	s := u / uint64(pgtime.MicrosPerSecond)
	dst = appendPadded(dst, int64(s/3600), 2)
	dst = append2(append(dst, ':'), int(s/60%60))
	dst = append2(append(dst, ':'), int(s%60))
	return appendFraction(dst, int64(u%uint64(pgtime.MicrosPerSecond)))
}

// clockParts splits us into hours, minutes, seconds and microseconds, each with the sign of us.
func clockParts(us int64) (h, m, s, rest int64) {
	return us / pgtime.MicrosPerHour, us / pgtime.MicrosPerMinute % 60, us / pgtime.MicrosPerSecond % 60, us % pgtime.MicrosPerSecond
}

// appendSeconds appends s[.ffffff] without a sign. s and us must have the same sign.
func appendSeconds(dst []byte, s, us int64, width int) []byte {
	return appendFraction(appendPadded(dst, max(s, -s), width), max(us, -us))
}

// appendVerboseInterval formats an interval in the postgres_verbose style, as in "@ 1 year 2 mons 3
// days 4 hours 5 mins 6 secs". If the first field is negative, the text ends with "ago".
func appendVerboseInterval(dst []byte, iv column.Interval) []byte {
	h, m, s, us := clockParts(iv.Micros)
	dst = append(dst, '@')
	start, ago := len(dst), false
	field := func(n int64, unit string) {
		if n == 0 {
			return
		}
		if len(dst) == start {
			ago = n < 0
		}
		if ago {
			n = -n
		}
		dst = strconv.AppendInt(append(dst, ' '), n, 10)
		dst = append(append(dst, ' '), unit...)
		if n != 1 {
			dst = append(dst, 's')
		}
	}
	field(int64(iv.Months/12), "year")
	field(int64(iv.Months%12), "mon")
	field(int64(iv.Days), "day")
	field(h, "hour")
	field(m, "min")
	if s != 0 || us != 0 {
		neg := s < 0 || us < 0
		if len(dst) == start {
			ago = neg
		}
		dst = append(dst, ' ')
		if neg != ago {
			dst = append(dst, '-')
		}
		dst = append(appendSeconds(dst, s, us, 1), " sec"...)
		if s != 1 && s != -1 || us != 0 {
			dst = append(dst, 's')
		}
	}
	if len(dst) == start {
		dst = append(dst, " 0"...)
	}
	if ago {
		dst = append(dst, " ago"...)
	}
	return dst
}

// appendSQLInterval formats an interval in the sql_standard style: "1-2" for year-month, "3
// 4:05:06" for day-time, and "+1-2 +3 +4:05:06" for mixed intervals.
func appendSQLInterval(dst []byte, iv column.Interval) []byte {
	h, m, s, us := clockParts(iv.Micros)
	y, mon := iv.Months/12, iv.Months%12
	days, clock := iv.Days != 0, iv.Micros != 0
	neg := iv.Months < 0 || iv.Days < 0 || iv.Micros < 0
	pos := iv.Months > 0 || iv.Days > 0 || iv.Micros > 0
	abs := func(n int64) int64 { return max(n, -n) }
	sign := func(n int64) {
		if n < 0 {
			dst = append(dst, '-')
		} else {
			dst = append(dst, '+')
		}
	}
	time := func() {
		dst = append(strconv.AppendInt(dst, abs(h), 10), ':')
		dst = append(append2(dst, int(abs(m))), ':')
		dst = appendSeconds(dst, s, us, 2)
	}
	if neg && pos || iv.Months != 0 && (days || clock) {
		sign(int64(iv.Months))
		dst = append(strconv.AppendInt(dst, abs(int64(y)), 10), '-')
		dst = append(strconv.AppendInt(dst, abs(int64(mon)), 10), ' ')
		sign(int64(iv.Days))
		dst = append(strconv.AppendInt(dst, abs(int64(iv.Days)), 10), ' ')
		sign(iv.Micros)
		time()
		return dst
	}
	if neg {
		dst = append(dst, '-')
	}
	switch {
	case !neg && !pos:
		return append(dst, '0')
	case iv.Months != 0:
		dst = append(strconv.AppendInt(dst, abs(int64(y)), 10), '-')
		return strconv.AppendInt(dst, abs(int64(mon)), 10)
	case days:
		dst = append(strconv.AppendInt(dst, abs(int64(iv.Days)), 10), ' ')
	}
	time()
	return dst
}

// appendISOInterval formats an interval in the iso_8601 style, as in "P1Y2M3DT4H5M6S".
func appendISOInterval(dst []byte, iv column.Interval) []byte {
	if iv == (column.Interval{}) {
		return append(dst, "PT0S"...)
	}
	h, m, s, us := clockParts(iv.Micros)
	field := func(n int64, unit byte) {
		if n != 0 {
			dst = append(strconv.AppendInt(dst, n, 10), unit)
		}
	}
	dst = append(dst, 'P')
	field(int64(iv.Months/12), 'Y')
	field(int64(iv.Months%12), 'M')
	field(int64(iv.Days), 'D')
	if iv.Micros == 0 {
		return dst
	}
	dst = append(dst, 'T')
	field(h, 'H')
	field(m, 'M')
	if s != 0 || us != 0 {
		if s < 0 || us < 0 {
			dst = append(dst, '-')
		}
		dst = append(appendSeconds(dst, s, us, 1), 'S')
	}
	return dst
}
