package timetext

import (
	"strconv"
	"time"
)

// Append prints a point in time, in µs since 1970, in the pattern's zone.
func (p *Pattern) Append(dst []byte, micros int64) []byte {
	loc := p.loc
	if loc == nil {
		loc = time.UTC
	}
	return p.AppendIn(dst, micros, loc)
}

// AppendIn is like Append, but formats the time in the given time zone.
func (p *Pattern) AppendIn(dst []byte, micros int64, loc *time.Location) []byte {
	t := time.UnixMicro(micros).In(loc)
	for i := range p.ops {
		dst = p.ops[i].append(dst, t)
	}
	return dst
}

func (op *patternOp) append(dst []byte, t time.Time) []byte {
	switch op.letter {
	case 0:
		return append(dst, op.literal...)
	case 'L':
		return appendName(dst, t.Month().String(), op.count > 3)
	case 'E':
		return appendName(dst, t.Weekday().String(), op.count > 3)
	case 'G':
		if t.Year() < 1 {
			return append(dst, "BC"...)
		}
		return append(dst, "AD"...)
	case 'a':
		return t.AppendFormat(dst, "PM")
	case 'S':
		nanos := strconv.AppendInt(nil, 1_000_000_000+int64(t.Nanosecond()), 10)
		return append(dst, nanos[1:1+op.count]...)
	case 'z':
		return t.AppendFormat(dst, "MST")
	case 'Z':
		if op.count > 2 {
			return append(dst, t.Location().String()...)
		}
		return t.AppendFormat(dst, [...]string{"-0700", "-07:00"}[op.count-1])
	case 'X':
		return t.AppendFormat(dst, [...]string{"Z07", "Z0700", "Z07:00"}[op.count-1])
	}
	return appendPadded(dst, op.number(t), op.count)
}

// number returns the value of the numeric field that a pattern letter denotes.
func (op *patternOp) number(t time.Time) int {
	isoYear, week := t.ISOWeek()
	switch op.letter {
	case 'y', 'Y', 'u':
		return shortYear(t.Year(), op.count)
	case 'x':
		return shortYear(isoYear, op.count)
	case 'w':
		return week
	case 'e':
		return (int(t.Weekday())+6)%7 + 1
	case 'M':
		return int(t.Month())
	case 'd':
		return t.Day()
	case 'D':
		return t.YearDay()
	case 'H':
		return t.Hour()
	case 'k':
		return (t.Hour()+23)%24 + 1
	case 'K':
		return t.Hour() % 12
	case 'h':
		return (t.Hour()+11)%12 + 1
	case 'm':
		return t.Minute()
	}
	return t.Second()
}

func shortYear(year, letters int) int {
	if letters == 2 {
		return year % 100
	}
	return year
}

func appendName(dst []byte, name string, full bool) []byte {
	if full {
		return append(dst, name...)
	}
	return append(dst, name[:3]...)
}

func appendPadded(dst []byte, v, width int) []byte {
	start := len(dst)
	dst = strconv.AppendInt(dst, int64(v), 10)
	for len(dst)-start < width {
		dst = append(dst, 0)
		copy(dst[start+1:], dst[start:])
		dst[start] = '0'
	}
	return dst
}
