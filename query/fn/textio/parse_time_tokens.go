package textio

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/internal/ascii"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// wordKind is the lexical class of a token in a date-time literal.
type wordKind uint8

const (
	wordNumber wordKind = iota // 2024, 040506.789, .5
	wordDate                   // 2024-01-02, 1/2/24, 2-Jan-2024; also America/New_York
	wordClock                  // 04:05:06.789
	wordZone                   // +02, -08:30
	wordName                   // january, pm, utc
)

type timeWord struct {
	kind wordKind
	text string
}

// maxTimeTextBytes limits a date, time or interval literal, because its tokens take many times the memory
// of its text. PostgreSQL's limits are lower.
const maxTimeTextBytes = 4 << 10

// scanTimeWords tokenizes a literal, dropping the punctuation between tokens.
func scanTimeWords(s string) ([]timeWord, bool) {
	var out []timeWord
	for i := 0; i < len(s); {
		c := s[i]
		var end int
		kind := wordNumber
		switch {
		case ascii.IsDigit(c):
			end, kind = scanDigits(s, i)
		case c == '.' && i+1 < len(s) && ascii.IsDigit(s[i+1]):
			end = ascii.SkipWhile(s, i+1, ascii.IsDigit)
		case ascii.IsAlpha(c):
			end, kind = scanName(s, i)
		case c == '+' || c == '-':
			i = ascii.SkipWhile(s, i+1, ascii.IsBlank)
			if i == len(s) || !ascii.IsDigit(s[i]) && !ascii.IsAlpha(s[i]) {
				return nil, false
			}
			if ascii.IsAlpha(s[i]) {
				end = ascii.SkipWhile(s, i, ascii.IsAlpha)
				out = append(out, timeWord{wordName, string(c) + strings.ToLower(s[i:end])})
				i = end
				continue
			}
			end = ascii.SkipWhile(s, i, func(b byte) bool { return ascii.IsDigit(b) || b == ':' || b == '.' || b == '-' })
			out = append(out, timeWord{wordZone, string(c) + s[i:end]})
			i = end
			continue
		case c < ' ' && !ascii.IsBlank(c) || c == 0x7f:
			return nil, false
		default:
			i++
			continue
		}
		out = append(out, timeWord{kind, strings.ToLower(s[i:end])})
		i = end
	}
	return out, len(out) > 0
}

// scanDigits scans a token that begins with a digit: a time of day, a date with consistent
// separators, or a number.
func scanDigits(s string, i int) (int, wordKind) {
	end := ascii.SkipWhile(s, i, ascii.IsDigit)
	if end == len(s) {
		return end, wordNumber
	}
	sep := s[end]
	switch sep {
	case ':':
		return ascii.SkipWhile(s, end, func(b byte) bool { return ascii.IsDigit(b) || b == ':' || b == '.' }), wordClock
	case '-', '/', '.':
	default:
		return end, wordNumber
	}
	end++
	if end < len(s) && ascii.IsDigit(s[end]) {
		kind := wordDate
		if sep == '.' {
			kind = wordNumber
		}
		end = ascii.SkipWhile(s, end, ascii.IsDigit)
		if end < len(s) && s[end] == sep {
			return ascii.SkipWhile(s, end, func(b byte) bool { return ascii.IsDigit(b) || b == sep }), wordDate
		}
		return end, kind
	}
	return ascii.SkipWhile(s, end, func(b byte) bool { return ascii.IsDigit(b) || ascii.IsAlpha(b) || b == sep }), wordDate
}

// scanName scans a token that begins with a letter. A token that also contains punctuation or
// digits is a date, such as Jan-2-2024, or a time zone.
func scanName(s string, i int) (int, wordKind) {
	end := ascii.SkipWhile(s, i, ascii.IsAlpha)
	if end == len(s) {
		return end, wordName
	}
	switch c := s[end]; {
	case c == '-' || c == '/' || c == '.':
	case (c == '+' || ascii.IsDigit(c)) && !isTimeName(strings.ToLower(s[i:end])):
	default:
		return end, wordName
	}
	return ascii.SkipWhile(s, end, func(b byte) bool {
		return ascii.IsDigit(b) || ascii.IsAlpha(b) || strings.IndexByte("+-/_.:", b) >= 0
	}), wordDate
}

// isTimeName reports whether a word is a keyword that digits may directly follow, as in T040506,
// J2451187 or jan8.
func isTimeName(low string) bool {
	switch low {
	case "t", "j", "jd", "julian", "am", "pm", "ad", "bc", "at", "on", "z":
		return true
	}
	return monthNumber(low) > 0 || isWeekday(low)
}

var labeledFields = regexp.MustCompile(`^\s*[yY]\d+[mM]\d+[dD]\d`)

// words tokenizes a literal and parses each token.
func (p *timeParser) words(s string) error {
	if len(strings.TrimSpace(s)) > maxTimeTextBytes {
		return p.syntaxError()
	}
	if labeledFields.MatchString(s) {
		return sqlerr.Unsupported("date input with labeled fields, such as Y2001M02D03,")
	}
	list, ok := scanTimeWords(s)
	if !ok {
		return p.syntaxError()
	}
	for _, w := range list {
		set, err := p.word(w)
		if err != nil {
			return err
		}
		if p.have&set != 0 {
			return p.syntaxError()
		}
		p.have |= set
	}
	if p.label != "" {
		return p.syntaxError()
	}
	return nil
}

// word parses one token and returns the fields that it sets.
func (p *timeParser) word(w timeWord) (fieldSet, error) {
	switch w.kind {
	case wordClock:
		p.label = ""
		return haveTime, p.clock(w.text)
	case wordZone:
		secs, ok := pgtime.ParseOffset(w.text)
		if !ok {
			return 0, sqlerr.New("22009", "time zone displacement out of range: %q", p.text)
		}
		p.offset = int64(secs)
		return haveZone, nil
	case wordDate:
		return p.dateWord(w.text)
	case wordNumber:
		return p.numberWord(w.text)
	}
	return p.name(w.text)
}

// dateWord parses a token of kind wordDate. If the date has already been parsed, the token is
// instead a time with an offset (040506-08) or a zone name.
func (p *timeParser) dateWord(w string) (fieldSet, error) {
	if p.label == "" && p.have&(haveMonth|haveDay) != haveMonth|haveDay {
		return p.date(w)
	}
	if !ascii.IsDigit(w[0]) && p.label == "" {
		loc, ok := pgtime.FindZone(w)
		if !ok {
			return 0, sqlerr.New(sqlerr.InvalidParameter, "time zone %q not recognized", w)
		}
		p.zone = loc
		return haveZone, nil
	}
	julian := p.label == "julian"
	at := strings.IndexByte(w, '-')
	if at < 0 || p.have&haveTime != 0 {
		return 0, p.syntaxError()
	}
	secs, ok := pgtime.ParseOffset(w[at:])
	if !ok {
		return 0, p.syntaxError()
	}
	p.offset = int64(secs)
	if julian {
		set, err := p.numberWord(w[:at])
		return set | haveZone, err
	}
	p.label = ""
	set, err := p.parseConcatenated(w[:at], p.have)
	return set | haveZone, err
}

// date parses a date with separators. The month may be a name.
func (p *timeParser) date(w string) (fieldSet, error) {
	parts := strings.FieldsFunc(w, func(r rune) bool { return r < 0x80 && !ascii.IsDigit(byte(r)) && !ascii.IsAlpha(byte(r)) })
	set := fieldSet(0)
	var rest []string
	for _, s := range parts {
		for s != "" {
			end := ascii.SkipWhile(s, 0, ascii.IsDigit)
			if end > 0 {
				rest, s = append(rest, s[:end]), s[end:]
				continue
			}
			end = ascii.SkipWhile(s, 0, ascii.IsAlpha)
			m := monthNumber(s[:end])
			if m == 0 || (p.have|set)&haveMonth != 0 {
				return 0, p.syntaxError()
			}
			p.month, p.named = m, true
			set |= haveMonth
			s = s[end:]
		}
	}
	for _, s := range rest {
		f, err := p.number(s, p.have|set)
		if err != nil || f&set != 0 {
			return 0, orBad(err, p)
		}
		set |= f
	}
	if (p.have|set)&^(haveZone|haveYearDay) != haveDate {
		return 0, p.syntaxError() // only a zone may precede a date
	}
	return set, nil
}

func orBad(err error, p *timeParser) error {
	if err != nil {
		return err
	}
	return p.syntaxError()
}

// numberWord parses a token of kind wordNumber.
func (p *timeParser) numberWord(w string) (fieldSet, error) {
	switch p.label {
	case "julian":
		p.label = ""
		if strings.Contains(w, ".") {
			return 0, sqlerr.Unsupported("a fractional Julian day")
		}
		day, err := strconv.ParseInt(w, 10, 64)
		if err != nil || day > pgtime.MaxDay {
			return 0, p.syntaxError()
		}
		p.year, p.month, p.day = pgtime.CivilDate(day + pgtime.MinDay)
		p.julian = true
		return haveDate, nil
	case "time":
		p.label = ""
		return p.parseConcatenated(w, p.have|haveDate)
	}
	whole, _, point := strings.Cut(w, ".")
	have := p.have
	if p.typ.ID == schema.TypeTime && have&haveTime == 0 {
		have |= haveDate
	}
	switch {
	case point && have&haveDate == 0:
		return p.date(w)
	case point && len(whole) > 2:
		return p.parseConcatenated(w, have)
	case len(whole) >= 6 && (have&haveDate == 0 || have&haveTime == 0):
		return p.parseConcatenated(w, have)
	}
	return p.number(w, have)
}

// number assigns a number to a field, based on the fields already seen and on DateStyle.
func (p *timeParser) number(w string, have fieldSet) (fieldSet, error) {
	whole, frac, point := strings.Cut(w, ".")
	if point {
		if len(whole) > 2 || have&haveDate == haveDate {
			return p.parseConcatenated(w, have)
		}
		if us, ok := fraction(frac); !ok || us != 0 {
			return 0, p.syntaxError()
		}
	}
	if len(whole) > 9 {
		return 0, p.outOfRange()
	}
	n := atoi(whole)
	long := len(whole) >= 3
	if len(whole) == 3 && have&haveDate == haveYear && n >= 1 && n <= 366 {
		p.yearDay = n
		return haveYearDay | haveMonth | haveDay, nil
	}
	field := haveDay
	switch have & haveDate {
	case 0:
		switch {
		case long || p.order == pgtype.OrderYMD:
			field = haveYear
		case p.order == pgtype.OrderMDY:
			field = haveMonth
		}
	case haveYear, haveDay:
		field = haveMonth
	case haveMonth:
		if p.named && (long || p.order == pgtype.OrderYMD) {
			field = haveYear
		}
	case haveYear | haveMonth:
		if p.named && long && p.shortYear {
			// The first number was taken for a two-digit year, but it is the day, as in
			// 08-Jan-1999.
			p.day, p.year, p.shortYear = int(p.year), int64(n), false
			return haveDay, nil
		}
	case haveMonth | haveDay:
		field = haveYear
	default:
		return p.parseConcatenated(w, have)
	}
	switch field {
	case haveYear:
		p.year, p.shortYear = int64(n), len(whole) <= 2
	case haveMonth:
		p.month = n
	default:
		p.day = n
	}
	return field, nil
}

// parseConcatenated parses concatenated fields: YYMMDD or YYYYMMDD if the date is still missing, and otherwise
// hhmmss[.f] or hhmm.
func (p *timeParser) parseConcatenated(w string, have fieldSet) (fieldSet, error) {
	whole, frac, point := strings.Cut(w, ".")
	n := len(whole)
	if !ascii.AllDigits(whole) {
		return 0, p.syntaxError()
	}
	if !point && have&haveDate != haveDate && n >= 6 {
		p.year, p.month, p.day = int64(atoi(whole[:n-4])), atoi(whole[n-4:n-2]), atoi(whole[n-2:])
		p.shortYear = n == 6
		return haveDate, nil
	}
	us, ok := fraction(frac)
	if !ok || have&haveTime != 0 || n != 6 && n != 4 {
		return 0, p.syntaxError()
	}
	p.hour, p.min, p.us = atoi(whole[:2]), atoi(whole[2:4]), us
	if n == 6 {
		p.sec = atoi(whole[4:])
	}
	return haveTime, nil
}

// clock reads hh:mm[:ss[.ffffff]] or mm:ss.f.
func (p *timeParser) clock(w string) error {
	parts := strings.Split(w, ":")
	last, frac, point := strings.Cut(parts[len(parts)-1], ".")
	us, ok := fraction(frac)
	parts[len(parts)-1] = last
	if !ok || len(parts) > 3 {
		return p.syntaxError()
	}
	for _, s := range parts {
		if !ascii.AllDigits(s) || len(s) > 9 {
			return p.syntaxError()
		}
	}
	if point && len(parts) == 2 {
		parts = append([]string{"0"}, parts...)
	}
	p.hour, p.min, p.us = atoi(parts[0]), atoi(parts[1]), us
	if len(parts) == 3 {
		p.sec = atoi(parts[2])
	}
	return nil
}

// name parses a token of kind wordName.
func (p *timeParser) name(w string) (fieldSet, error) {
	switch w {
	case "am", "pm":
		p.am, p.pm = w == "am", w == "pm"
		return haveMeridiem, nil
	case "bc", "ad":
		p.bc = w == "bc"
		return haveEra, nil
	case "at", "on":
		return 0, nil
	case "t":
		if p.typ.ID != schema.TypeTime && p.have&haveDate != haveDate {
			return 0, p.syntaxError()
		}
		p.label = "time"
		return 0, nil
	case "j", "jd", "julian":
		p.label = "julian"
		return 0, nil
	case "allballs":
		return haveTime | haveZone, nil
	case "z", "zulu":
		return haveZone, nil
	case "today":
		return haveDate, p.relativeDay(0)
	case "tomorrow":
		return haveDate, p.relativeDay(1)
	case "yesterday":
		return haveDate, p.relativeDay(-1)
	case "now", "epoch", "infinity", "+infinity", "-infinity":
		p.special = strings.TrimPrefix(w, "+")
		return haveDate | haveTime | haveZone, nil
	}
	if m := monthNumber(w); m > 0 {
		return p.monthName(m)
	}
	if isWeekday(w) {
		return 0, nil
	}
	loc, ok := pgtime.FindZone(w)
	if !ok {
		if err := pgtime.UnsupportedAbbreviation(w); err != nil {
			return 0, err
		}
		return 0, p.syntaxError()
	}
	p.zone = loc
	return haveZone, nil
}

// monthName sets the month from its name. A number that was assumed to be the month becomes the
// day.
func (p *timeParser) monthName(m int) (fieldSet, error) {
	set := haveMonth
	if p.have&haveMonth != 0 && !p.named && p.have&haveDay == 0 && p.month >= 1 && p.month <= 31 {
		p.day, set = p.month, haveDay
	}
	p.month, p.named = m, true
	return set, nil
}

// fraction reads digits after a point as microseconds, rounded.
func fraction(s string) (int64, bool) {
	if s == "" {
		return 0, true
	}
	if !ascii.AllDigits(s) {
		return 0, false
	}
	us := int64(0)
	for i := range 6 {
		us *= 10
		if i < len(s) {
			us += int64(s[i] - '0')
		}
	}
	if len(s) > 6 && s[6] >= '5' {
		us++
	}
	return us, true
}

func monthNumber(s string) int {
	low := strings.ToLower(s)
	if low == "sept" {
		return 9
	}
	for i, m := range pgtime.MonthNames {
		if low == m || low == m[:3] {
			return i + 1
		}
	}
	return 0
}

func isWeekday(low string) bool {
	switch low {
	case "tues", "weds", "thur", "thurs":
		return true
	}
	for _, d := range pgtime.DayNames {
		if low == d || low == d[:3] {
			return true
		}
	}
	return false
}

// atoi reads digits; the caller has checked them and bounded their length.
func atoi(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		return 1 << 30
	}
	return n
}
