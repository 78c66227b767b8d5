package formatfn

import (
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// timeParts are the fields of a time that templates print.
type timeParts struct {
	day      int64
	y        int64
	m, d     int
	us       int64 // microseconds since midnight; an interval can exceed one day
	offset   int64
	zone     string
	interval bool
}

// putTemplate appends a time formatted according to a template.
func putTemplate(c *fn.Call, p *timeParts, template string) error {
	tokens, err := parseTemplate(template)
	if err != nil {
		return err
	}
	return c.PutStr(p.print(tokens))
}

func fieldsOfInterval(iv column.Interval) *timeParts {
	return &timeParts{y: int64(iv.Months / 12), m: int(iv.Months % 12), d: int(iv.Days), us: iv.Micros, interval: true}
}

func (p *timeParts) print(tokens []tplToken) string {
	var b strings.Builder
	b.Grow(32)
	for _, t := range tokens {
		if t.field == "" {
			b.WriteString(t.written)
			continue
		}
		text := p.field(t)
		b.WriteString(text)
		if t.th != "" && takesOrdinal(t.field) {
			suffix := ordinal(text)
			if t.th == "TH" {
				suffix = strings.ToUpper(suffix)
			}
			b.WriteString(suffix)
		}
	}
	return b.String()
}

// takesOrdinal reports whether the suffix TH applies to a field. It is ignored after names and zones.
func takesOrdinal(field string) bool {
	switch field {
	case "MONTH", "MON", "DAY", "DY", "RM", "AM", "PM", "A.M.", "P.M.", "BC", "AD", "B.C.", "A.D.", "TZ", "TZH", "TZM", "OF":
		return false
	}
	return true
}

func ordinal(number string) string {
	n := len(number)
	if n == 0 {
		return ""
	}
	if n > 1 && number[n-2] == '1' {
		return "th"
	}
	switch number[n-1] {
	case '1':
		return "st"
	case '2':
		return "nd"
	case '3':
		return "rd"
	}
	return "th"
}

// padNumber zero-pads x to a width, unless the token has the FM modifier.
func padNumber(x int64, width int, t tplToken) string {
	if width == 2 && x >= 0 && x < 10 && !t.fill { // avoids an allocation
		return "00010203040506070809"[2*x:][:2]
	}
	s := strconv.FormatInt(max(x, -x), 10)
	if !t.fill {
		for len(s) < width {
			s = "0" + s
		}
	}
	if x < 0 {
		s = "-" + s
	}
	return s
}

// padSigned is like padNumber, but a minus sign counts toward the width.
func padSigned(x int64, width int, t tplToken) string {
	if x < 0 {
		width--
	}
	return padNumber(x, width, t)
}

// lastDigits prints the last digits of a year. If the year of an interval is negative, PostgreSQL
// leaves room for the sign even if these digits are all zero.
func lastDigits(year int64, width int, t tplToken) string {
	digits := year % int64(pgtype.PowersOfTen[width])
	if year < 0 && digits == 0 {
		width++
	}
	return padNumber(digits, width, t)
}

func (p *timeParts) field(t tplToken) string {
	hour := p.us / pgtime.MicrosPerHour
	half := hour % 12
	if half == 0 {
		half = 12
	}
	switch t.field {
	case "HH24":
		return padNumber(hour, 2, t)
	case "HH", "HH12":
		if hour < 0 && half > 0 { // PostgreSQL leaves room for the sign of a negative interval
			return padNumber(half, 3, t)
		}
		return padNumber(half, 2, t)
	case "MI":
		return padNumber(p.us/pgtime.MicrosPerMinute%60, 2, t)
	case "SS":
		return padNumber(p.us/pgtime.MicrosPerSecond%60, 2, t)
	case "MS":
		return padSigned(p.us%pgtime.MicrosPerSecond/1000, 3, tplToken{})
	case "US":
		return padSigned(p.us%pgtime.MicrosPerSecond, 6, tplToken{})
	case "FF1", "FF2", "FF3", "FF4", "FF5", "FF6":
		n := int(t.field[2] - '0')
		return padSigned(p.us%pgtime.MicrosPerSecond/int64(pgtype.PowersOfTen[6-n]), n, tplToken{})
	case "SSSS", "SSSSS":
		return strconv.FormatInt(p.us/pgtime.MicrosPerSecond, 10)
	case "AM", "PM", "A.M.", "P.M.":
		return meridiem(t.written, hour%24 >= 12)
	case "BC", "AD", "B.C.", "A.D.":
		return era(t.written, p.y <= 0)
	case "TZ":
		if t.written == "tz" {
			return strings.ToLower(p.zone)
		}
		return p.zone
	case "OF", "TZH", "TZM":
		return p.zoneField(t)
	}
	return p.dateField(t)
}

func (p *timeParts) zoneField(t tplToken) string {
	switch t.field {
	case "OF":
		text := string(textio.AppendOffset(nil, p.offset))
		if t.fill {
			return text[:1] + strings.TrimPrefix(text[1:], "0")
		}
		return text
	case "TZH":
		return string(textio.AppendOffset(nil, p.offset/3600*3600))
	}
	off := p.offset
	if off < 0 {
		off = -off
	}
	return padNumber(off/60%60, 2, tplToken{})
}

func meridiem(written string, pm bool) string {
	out := "am"
	if pm {
		out = "pm"
	}
	if strings.Contains(written, ".") {
		out = out[:1] + "." + out[1:] + "."
	}
	if written[0] < 'a' {
		out = strings.ToUpper(out)
	}
	return out
}

func era(written string, bc bool) string {
	out := "ad"
	if bc {
		out = "bc"
	}
	if strings.Contains(written, ".") {
		out = out[:1] + "." + out[1:] + "."
	}
	if written[0] < 'a' {
		out = strings.ToUpper(out)
	}
	return out
}

func (p *timeParts) displayYear() int64 {
	if p.y <= 0 && !p.interval {
		return 1 - p.y
	}
	return p.y
}

func (p *timeParts) dateField(t tplToken) string {
	y := p.displayYear()
	isoYear, week := int64(0), 0
	if !p.interval && t.field[0] == 'I' { // only the ISO fields need the week
		if isoYear, week = pgtime.ISOWeek(p.day); isoYear <= 0 {
			isoYear = 1 - isoYear // year 0 is 1 BC
		}
	}
	switch t.field {
	case "YYYY":
		return padNumber(y, 4, t)
	case "Y,YYY":
		return padNumber(y/1000, 1, t) + "," + padNumber(y%1000, 3, tplToken{})
	case "YYY":
		return lastDigits(y, 3, t)
	case "YY":
		return lastDigits(y, 2, t)
	case "Y":
		return padNumber(y%10, 1, t)
	case "IYYY":
		return padNumber(isoYear, 4, t)
	case "IYY":
		return padNumber(isoYear%1000, 3, t)
	case "IY":
		return padNumber(isoYear%100, 2, t)
	case "I":
		return padNumber(isoYear%10, 1, t)
	case "CC":
		if y != p.y { // centuries BC are printed as negative numbers
			return padNumber(-(y+99)/100, 2, t)
		}
		return padNumber((y+99)/100, 2, t)
	case "MM":
		return padNumber(int64(p.m), 2, t)
	case "DD":
		return padSigned(int64(p.d), 2, t)
	case "IW":
		return padNumber(int64(week), 2, t)
	case "MONTH", "MON", "DAY", "DY", "RM":
		return p.name(t)
	}
	return p.dayNumberField(t, week)
}

func (p *timeParts) dayNumberField(t tplToken, week int) string {
	doy := p.day - pgtime.DayNumber(p.y, 1, 1) + 1
	wd := int64(pgtime.Weekday(p.day))
	if p.interval {
		doy = p.y*360 + int64(p.m)*30 + int64(p.d)
	}
	switch t.field {
	case "DDD":
		return padSigned(doy, 3, t)
	case "IDDD":
		return padNumber(int64(week-1)*7+(wd+6)%7+1, 3, t)
	case "D":
		return padNumber(wd+1, 1, t)
	case "ID":
		return padNumber((wd+6)%7+1, 1, t)
	case "W":
		return padNumber(int64((p.d-1)/7+1), 1, t)
	case "WW":
		return padNumber((doy-1)/7+1, 2, t)
	case "Q":
		if p.m == 0 {
			return ""
		}
		return padNumber(int64((p.m-1)/3+1), 1, t)
	case "J":
		return strconv.FormatInt(p.day+2440588, 10)
	}
	return t.written
}

var romanMonths = [...]string{"I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"}

// name formats a month or day name with the capitalization of the template field.
func (p *timeParts) name(t tplToken) string {
	var s string
	width := 9
	switch t.field {
	case "DAY":
		s = pgtime.DayNames[pgtime.Weekday(p.day)]
	case "DY":
		s, width = pgtime.DayNames[pgtime.Weekday(p.day)][:3], 3
	default:
		m := p.m
		switch { // an interval can have no months, or a negative number of them
		case m > 0:
		case t.field != "RM" || m == 0 && p.y == 0:
			return ""
		case m < 0:
			m += 13
		case p.y > 0:
			m = 12
		default:
			m = 1
		}
		switch t.field {
		case "MONTH":
			s = pgtime.MonthNames[m-1]
		case "MON":
			s, width = pgtime.MonthNames[m-1][:3], 3
		case "RM":
			s, width = strings.ToLower(romanMonths[m-1]), 4
			if t.written[0] < 'a' {
				s = strings.ToUpper(s)
			}
		}
	}
	if t.field != "RM" {
		s = matchCase(s, t.written)
	}
	if !t.fill {
		for len(s) < width {
			s += " "
		}
	}
	return s
}

// matchCase capitalizes s like the template pattern: DAY, Day or day.
func matchCase(s, like string) string {
	switch {
	case len(like) > 1 && like[0] < 'a' && like[1] < 'a':
		return strings.ToUpper(s)
	case like[0] < 'a':
		return strings.ToUpper(s[:1]) + s[1:]
	}
	return s
}
