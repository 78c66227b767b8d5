package formatfn

import (
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/internal/ascii"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// zoneOffset is an optional offset from the input, in seconds east of UTC.
type zoneOffset struct {
	set  bool
	secs int64
}

// templateReader parses a date-time string according to a template.
type templateReader struct {
	s      string
	full   string
	y      int64
	hasY   bool
	iso    bool
	m, d   int
	doy    int
	week   int
	wd     int
	h      int
	h12    bool
	pm     int // 0 unknown, 1 AM, 2 PM
	mi, ss int
	ms, us int64 // the MS and US fields, both in µs; they are summed
	bc     bool
	cc     int
	julian int64
	zone   zoneOffset
	negTZ  bool
	// exact is set by the FX (fixed format) prefix. Every literal character of the template then
	// consumes exactly one character of the input.
	exact bool
	// skipped is the number of blanks skipped in the input since the last field, minus the literal
	// template characters that consumed no input.
	skipped int
	// shortYear is true if the year field has at most two digits, so that a CC field can supply the
	// century.
	shortYear   bool
	weekOfMonth int
	// step is the rounding unit in microseconds that an FF1 to FF6 field selects, or 0 if the
	// template has none.
	step int64
}

// readTemplate parses s for to_timestamp and to_date, and returns the local time.
func readTemplate(s, template string) (int64, zoneOffset, error) {
	r := templateReader{s: s, full: s, julian: -1}
	tokens, err := parseTemplate(template)
	if err != nil {
		return 0, zoneOffset{}, err
	}
	r.exact = len(template) >= 2 && strings.EqualFold(template[:2], "FX")
	r.skipBlanks()
	for i, t := range tokens {
		next := i+1 < len(tokens) && t.th == "" && startsWithDigit(tokens[i+1])
		if err := r.token(t, next); err != nil {
			return 0, r.zone, err
		}
	}
	ts, err := r.value()
	return ts, r.zone, err
}

// startsWithDigit reports whether the input for a token begins with a digit.
func startsWithDigit(t tplToken) bool {
	if t.field == "" {
		return t.written != "" && ascii.IsDigit(t.written[0])
	}
	return tplWidths[t.field] > 0
}

func (r *templateReader) skipBlanks() {
	if !r.exact {
		rest := strings.TrimLeft(r.s, " \t\n\r")
		r.skipped += len(r.s) - len(rest)
		r.s = rest
	}
}

func (r *templateReader) bad(t tplToken) error {
	return sqlerr.New(sqlerr.InvalidDatetime, "invalid value %q for %q", firstWord(r.s), t.written)
}

func firstWord(s string) string {
	if i := strings.IndexAny(s, " -/:."); i > 0 {
		return s[:i]
	}
	return s
}

// token parses one field. glued is true if digits follow without a separator, so that the field has
// a fixed width.
func (r *templateReader) token(t tplToken, glued bool) error {
	if t.field == "" {
		r.literal(t.written)
		return nil
	}
	if r.skipBlanks(); r.s == "" {
		return nil
	}
	err := r.field(t, glued)
	r.skipped = 0
	r.skipBlanks()
	return err
}

func (r *templateReader) field(t tplToken, glued bool) error {
	switch t.field {
	case "MONTH", "MON":
		return r.monthName(t)
	case "DAY", "DY":
		n := 0
		for n < len(r.s) && (ascii.IsAlpha(r.s[n]) || r.s[n] == '_') {
			n++
		}
		r.s = r.s[n:]
		return nil
	case "AM", "PM", "A.M.", "P.M.":
		return r.meridiem(t)
	case "BC", "AD", "B.C.", "A.D.":
		return r.era(t)
	case "RM":
		return r.roman(t)
	case "TZ", "OF", "TZH", "TZM":
		return r.offset(t)
	}
	return r.number(t, glued)
}

// literal skips the input for literal text of the template. A blank or separator matches any one
// blank or separator, or nothing. Another character matches any one character.
func (r *templateReader) literal(text string) {
	isSeparator := func(c rune) bool { return c < utf8.RuneSelf && !ascii.IsAlpha(byte(c)) && !ascii.IsDigit(byte(c)) }
	for _, c := range text {
		first, size := utf8.DecodeRuneInString(r.s)
		switch {
		case r.exact, isSeparator(c) && isSeparator(first), !isSeparator(c) && r.skipped <= 0:
			r.s = r.s[size:]
		default:
			r.skipped--
		}
	}
}

// lowerPrefix returns enough of the unread input for any name, in lower case. A template can have thousands of
// fields, so none of them may read the whole input.
func (r *templateReader) lowerPrefix() string {
	return strings.ToLower(r.s[:min(len(r.s), len("september"))])
}

func (r *templateReader) monthName(t tplToken) error {
	low := r.lowerPrefix()
	for i, m := range pgtime.MonthNames {
		name := m
		if t.field == "MON" {
			name = m[:3]
		}
		if strings.HasPrefix(low, name) {
			r.m, r.s = i+1, r.s[len(name):]
			return nil
		}
	}
	return r.bad(t)
}

func (r *templateReader) roman(t tplToken) error {
	word := strings.ToUpper(firstWord(r.s))
	for i := len(romanMonths) - 1; i >= 0; i-- {
		if word == romanMonths[i] {
			r.m, r.s = i+1, r.s[len(romanMonths[i]):]
			return nil
		}
	}
	return r.bad(t)
}

func (r *templateReader) meridiem(t tplToken) error {
	low := r.lowerPrefix()
	for _, form := range []string{"am", "pm", "a.m.", "p.m."} {
		if strings.HasPrefix(low, form) {
			r.pm = 1
			if form[0] == 'p' {
				r.pm = 2
			}
			r.s = r.s[len(form):]
			return nil
		}
	}
	return r.bad(t)
}

func (r *templateReader) era(t tplToken) error {
	low := r.lowerPrefix()
	for _, form := range []string{"bc", "ad", "b.c.", "a.d."} {
		if strings.HasPrefix(low, form) {
			r.bc = form[0] == 'b'
			r.s = r.s[len(form):]
			return nil
		}
	}
	return r.bad(t)
}

func (r *templateReader) offset(t tplToken) error {
	if t.field == "TZM" {
		n, err := r.digits(t, 2)
		if r.negTZ {
			n = -n
		}
		r.zone = zoneOffset{true, r.zone.secs + n*60}
		return err
	}
	if t.field == "TZH" {
		// A separator of the template may have consumed the minus sign.
		read := len(r.full) - len(r.s)
		r.negTZ = r.s[0] == '-' || r.s[0] != '+' && r.skipped > 0 && r.full[read-1] == '-'
		r.s = strings.TrimLeft(r.s, "+- ")
		n, err := r.digits(t, 2)
		if r.negTZ {
			n = -n
		}
		r.zone = zoneOffset{true, n * 3600}
		return err
	}
	end := 0
	for end < len(r.s) && strings.IndexByte("+-:0123456789", r.s[end]) >= 0 {
		end++
	}
	if end > 0 {
		secs, ok := pgtime.ParseOffset(r.s[:end])
		if !ok {
			return r.bad(t)
		}
		r.negTZ = r.s[0] == '-'
		r.zone, r.s = zoneOffset{true, int64(secs)}, r.s[end:]
		return nil
	}
	word := firstWord(r.s)
	off, ok := pgtime.Abbreviations[strings.ToUpper(word)]
	if !ok {
		return r.bad(t)
	}
	r.zone, r.s = zoneOffset{true, int64(off)}, r.s[len(word):]
	return nil
}

// tplWidths holds the number of digits of each numeric field when no separator follows it.
var tplWidths = map[string]int{
	"YYYY": 4, "IYYY": 4, "YYY": 3, "YY": 2, "Y": 1, "IYY": 3, "IY": 2, "I": 1, "MM": 2, "DD": 2, "DDD": 3, "IDDD": 3, "D": 1,
	"ID": 1, "HH": 2, "HH12": 2, "HH24": 2, "MI": 2, "SS": 2, "MS": 3, "US": 6, "WW": 2, "IW": 2, "W": 1, "Q": 1, "CC": 2,
	"SSSS": 5, "SSSSS": 5, "J": 7, "FF1": 1, "FF2": 2, "FF3": 3, "FF4": 4, "FF5": 5, "FF6": 6, "Y,YYY": 5,
}

// digits reads a number of at most width digits.
func (r *templateReader) digits(t tplToken, width int) (int64, error) {
	n, used := int64(0), 0
	for used < len(r.s) && used < width && r.s[used] >= '0' && r.s[used] <= '9' {
		n = n*10 + int64(r.s[used]-'0')
		used++
	}
	if used == 0 {
		return 0, r.bad(t)
	}
	r.s = r.s[used:]
	return n, nil
}

func (r *templateReader) number(t tplToken, glued bool) error {
	if t.field == "Y,YYY" {
		return r.commaYear(t)
	}
	r.s = strings.TrimLeft(r.s, " ")
	width := len(r.s)
	if glued && !t.fill {
		if width = tplWidths[t.field]; len(r.s) < width {
			return sqlerr.New(sqlerr.InvalidDatetime, "source string too short for %q formatting field", t.written)
		}
	}
	end := 0
	if width > 0 && ascii.HasSign(r.s) {
		end++
	}
	end = ascii.SkipWhile(r.s[:width], end, ascii.IsDigit)
	n, err := strconv.ParseInt(r.s[:end], 10, 64)
	switch {
	case n > math.MaxInt32 || n < math.MinInt32:
		return sqlerr.New(sqlerr.DatetimeOverflow, "value for %q in source string is out of range", t.written)
	case err != nil, glued && !t.fill && end < width:
		return r.bad(t)
	case n < 0 && t.field != "CC" && !strings.HasSuffix(t.field, "Y"):
		return r.outOfRange()
	}
	r.s = r.s[end:]
	r.skipOrdinal(t)
	r.store(t.field, n, end)
	return nil
}

func (r *templateReader) skipOrdinal(t tplToken) {
	if t.th != "" {
		r.s = r.s[min(2, len(r.s)):]
	}
}

func (r *templateReader) commaYear(t tplToken) error {
	k, err := r.digits(t, 3)
	if err != nil || !strings.HasPrefix(r.s, ",") {
		return r.bad(t)
	}
	r.s = r.s[1:]
	n, err := r.digits(t, 3)
	r.y, r.hasY = k*1000+n, true
	r.skipOrdinal(t)
	return err
}

func (r *templateReader) store(field string, n int64, used int) {
	switch field {
	case "YYYY", "IYYY":
		r.y, r.hasY, r.iso = n, true, field[0] == 'I'
	case "YYY", "YY", "Y", "IYY", "IY", "I":
		r.y, r.hasY, r.iso, r.shortYear = nearYear(n, used), true, field[0] == 'I', len(field) <= 2
	case "MM":
		r.m = int(n)
	case "DD":
		r.d = int(n)
	case "DDD", "IDDD":
		r.doy, r.iso = int(n), field == "IDDD"
	case "W":
		r.weekOfMonth = int(n)
	case "WW", "IW":
		r.week, r.iso = int(n), r.iso || field == "IW"
	case "D":
		r.wd = int(n+5)%7 + 1
	case "ID":
		r.wd = int(n)
	case "HH", "HH12":
		r.h, r.h12 = int(n), true
	case "HH24":
		r.h = int(n)
	case "MI":
		r.mi = int(n)
	case "SS":
		r.ss = int(n)
	case "MS", "US", "FF1", "FF2", "FF3", "FF4", "FF5", "FF6":
		for ; used < 6; used++ {
			n *= 10
		}
		if field[0] == 'F' {
			r.step = int64(pgtype.PowersOfTen['6'-field[2]])
		}
		if used > 6 {
			// There are too many fractional digits. Store an out-of-range number, which
			// templateReader.value rejects.
			n = pgtime.MicrosPerSecond
		}
		if field == "MS" {
			r.ms = n
		} else {
			r.us = n
		}
	case "SSSS", "SSSSS":
		r.h, r.mi, r.ss = int(n/3600), int(n/60%60), int(n%60)
	case "CC":
		r.cc = int(n)
	case "J":
		r.julian = n
	}
}

// nearYear completes a short year to the one nearest to 2020.
func nearYear(n int64, used int) int64 {
	switch {
	case used > 3:
		return n
	case used <= 2 && n < 70:
		return 2000 + n
	case used <= 2:
		return 1900 + n
	case used == 3 && n < 520:
		return 2000 + n
	}
	return 1000 + n
}

func (r *templateReader) outOfRange() error {
	return sqlerr.New(sqlerr.DatetimeOverflow, "date/time field value out of range: %q", r.full)
}

// value validates the parsed fields and combines them into a local timestamp.
func (r *templateReader) value() (int64, error) {
	if r.h12 {
		if r.h < 1 || r.h > 12 {
			return 0, sqlerr.New(sqlerr.InvalidDatetime, "hour %q is invalid for the 12-hour clock", strconv.FormatInt(int64(r.h), 10)).
				WithHint("Use the 24-hour clock, or give an hour between 1 and 12.")
		}
		if r.h == 12 && r.pm != 0 {
			r.h = 0
		}
	}
	if r.pm == 2 {
		r.h += 12
	}
	if r.h > 23 || r.mi > 59 || r.ss > 59 || r.ms+r.us >= pgtime.MicrosPerSecond {
		return 0, r.outOfRange()
	}
	day, err := r.dayValue()
	if err != nil {
		return 0, err
	}
	us := int64(r.h)*pgtime.MicrosPerHour + int64(r.mi)*pgtime.MicrosPerMinute + int64(r.ss)*pgtime.MicrosPerSecond + r.ms + r.us
	if r.step > 0 {
		us = (us + r.step/2) / r.step * r.step
	}
	if day < pgtime.MinDay || day > pgtime.MaxTimestamp/pgtime.MicrosPerDay {
		return 0, pgtime.ErrTimestampRange
	}
	return pgtime.CheckTimestamp(day*pgtime.MicrosPerDay + us)
}

func (r *templateReader) dayValue() (int64, error) {
	if r.julian >= 0 {
		return r.julian - 2440588, nil
	}
	y := r.year()
	jan4 := pgtime.DayNumber(y, 1, 4)
	isoStart := jan4 - int64(pgtime.Weekday(jan4)+6)%7
	switch {
	case r.iso && r.week > 0:
		return isoStart + int64(r.week-1)*7 + int64(max(r.wd, 1)-1), nil
	case r.iso && r.doy > 0:
		return isoStart + int64(r.doy-1), nil
	case r.doy > 0:
		if int64(r.doy) > pgtime.DayNumber(y+1, 1, 1)-pgtime.DayNumber(y, 1, 1) {
			return 0, r.outOfRange()
		}
		return pgtime.DayNumber(y, 1, 1) + int64(r.doy-1), nil
	case r.week > 0:
		return pgtime.DayNumber(y, 1, 1) + int64(r.week-1)*7, nil
	}
	m, d := max(r.m, 1), max(r.d, 1)
	if r.d == 0 && r.weekOfMonth > 0 {
		d = (r.weekOfMonth-1)*7 + 1
	}
	if m > 12 || d > pgtime.DaysIn(y, m) {
		return 0, r.outOfRange()
	}
	return pgtime.DayNumber(y, m, d), nil
}

// year returns the astronomical year, in which 0 means 1 BC. If the template has no year field, the
// result is 0.
func (r *templateReader) year() int64 {
	y, century := r.y, int64(max(r.cc, -r.cc))
	bc := r.bc != (r.cc < 0)
	switch {
	case century != 0 && r.shortYear:
		y = (century-1)*100 + (y+99)%100 + 1
	case century != 0 && !r.hasY && bc:
		y = century * 100
	case century != 0 && !r.hasY:
		y = (century-1)*100 + 1
	}
	if bc {
		y = -y
	}
	if y < 0 {
		y++
	}
	return y
}
