package textio

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/internal/ascii"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// unit is the length of an interval unit in months, days or microseconds.
type unit struct {
	months, days int64
	micros       int64
}

var intervalUnits = map[string]unit{
	"microsecond": {micros: 1}, "us": {micros: 1}, "usec": {micros: 1},
	"millisecond": {micros: 1000}, "ms": {micros: 1000}, "msec": {micros: 1000},
	"second": {micros: pgtime.MicrosPerSecond}, "sec": {micros: pgtime.MicrosPerSecond}, "s": {micros: pgtime.MicrosPerSecond},
	"minute": {micros: pgtime.MicrosPerMinute}, "min": {micros: pgtime.MicrosPerMinute}, "m": {micros: pgtime.MicrosPerMinute},
	"hour": {micros: pgtime.MicrosPerHour}, "hr": {micros: pgtime.MicrosPerHour}, "h": {micros: pgtime.MicrosPerHour},
	"day": {days: 1}, "d": {days: 1}, "week": {days: 7}, "w": {days: 7},
	"month": {months: 1}, "mon": {months: 1}, "quarter": {months: 3},
	"year": {months: 12}, "yr": {months: 12}, "y": {months: 12},
	"decade": {months: 120}, "dec": {months: 120},
	"century": {months: 1200}, "centurie": {months: 1200}, "cent": {months: 1200}, "c": {months: 1200},
	"millennium": {months: 12000}, "millennia": {months: 12000}, "mil": {months: 12000},
}

func findUnit(w string) (unit, bool) {
	u, ok := intervalUnits[w]
	if !ok && len(w) > 1 {
		u, ok = intervalUnits[strings.TrimSuffix(w, "s")]
	}
	return u, ok
}

// codeIntervalOverflow is the SQLSTATE interval_field_overflow.
const codeIntervalOverflow = "22015"

// intervalParser adds up the fields of an interval literal.
type intervalParser struct {
	text string
	// years is separate from months because PostgreSQL limits each to 32 bits.
	years, months, days, micros int64
	overflow                    bool
	// units lists the units seen so far. A unit must not occur twice.
	units []unit
	// standard is true if a leading sign applies to all fields (IntervalStyle sql_standard).
	standard bool
}

// ParseInterval parses PostgreSQL's and ISO 8601's forms of intervals.
func ParseInterval(s string) (column.Interval, error) {
	return parseInterval(s, pgtype.IntervalPostgres)
}

// parseInterval parses an interval. In the SQL standard style, a single leading sign applies to all
// fields.
func parseInterval(s string, style pgtype.IntervalStyle) (column.Interval, error) {
	p := intervalParser{text: s, standard: style == pgtype.IntervalSQL}
	low := strings.ToLower(strings.TrimSpace(s))
	if len(low) > maxTimeTextBytes {
		return column.Interval{}, p.syntaxError()
	}
	var err error
	if strings.HasPrefix(low, "p") {
		err = p.iso(low[1:])
	} else {
		err = p.words(low)
	}
	if err == nil && len(p.units) == 0 {
		err = p.syntaxError()
	}
	if err != nil {
		return column.Interval{}, err
	}
	return p.result()
}

func (p *intervalParser) syntaxError() error {
	return sqlerr.New(sqlerr.InvalidDatetime, "invalid input syntax for type interval: %q", p.text)
}

// result returns the interval, or an error if a field overflows.
func (p *intervalParser) result() (column.Interval, error) {
	if p.overflow || slices.ContainsFunc([]int64{p.years, p.months, p.days}, func(n int64) bool { return n != int64(int32(n)) }) {
		return column.Interval{}, sqlerr.New(codeIntervalOverflow, "interval field value out of range: %q", p.text)
	}
	months := 12*p.years + p.months
	iv := column.Interval{Months: int32(months), Days: int32(p.days), Micros: p.micros}
	if int64(iv.Months) != months {
		return iv, pgtime.ErrIntervalRange
	}
	return iv, nil
}

// accumulate adds n × scale to a field.
func (p *intervalParser) accumulate(field *int64, n, scale int64) {
	product := n * scale
	p.overflow = p.overflow || product/scale != n || pgtype.AddOverflows(*field, product)
	*field += product
}

// claim records the units that a field of the literal sets, and rejects a unit that an earlier
// field has set.
func (p *intervalParser) claim(units ...unit) error {
	if slices.ContainsFunc(units, func(u unit) bool { return slices.Contains(p.units, u) }) {
		return p.syntaxError()
	}
	p.units = append(p.units, units...)
	return nil
}

// add adds a decimal number of units. A fraction of a year is rounded to months. A fraction of a
// month spills into days, at 30 days a month, and a fraction of a day into microseconds.
func (p *intervalParser) add(number string, u unit) error {
	wholeText, fracText, _ := strings.Cut(number, ".")
	if strings.TrimLeft(wholeText, "+-") == "" {
		wholeText += "0"
	}
	whole, err := strconv.ParseInt(wholeText, 10, 64)
	p.overflow = p.overflow || err != nil
	frac, err := strconv.ParseFloat("0."+fracText, 64)
	if err != nil {
		return p.syntaxError()
	}
	if number[0] == '-' {
		frac = -frac
	}
	switch {
	case u.months >= 12:
		p.accumulate(&p.years, whole, u.months/12)
		p.accumulate(&p.months, int64(math.RoundToEven(frac*float64(u.months))), 1)
	case u.months > 0:
		p.accumulate(&p.months, whole, u.months)
		p.addDays(frac * float64(30*u.months))
	case u.days > 0:
		p.accumulate(&p.days, whole, u.days)
		p.addDays(frac * float64(u.days))
	default:
		p.accumulate(&p.micros, whole, u.micros)
		p.addMicros(frac * float64(u.micros))
	}
	if u.micros == pgtime.MicrosPerSecond && frac != 0 {
		return p.claim(secondUnits...)
	}
	return p.claim(u)
}

// secondUnits are the units that a field with fractional seconds sets. After '1.5 seconds', for
// example, a milliseconds field is rejected as a duplicate.
var secondUnits = []unit{{micros: pgtime.MicrosPerSecond}, {micros: 1000}, {micros: 1}}

func (p *intervalParser) addDays(days float64) {
	whole, frac := math.Modf(days)
	p.accumulate(&p.days, int64(whole), 1)
	p.addMicros(frac * float64(pgtime.MicrosPerDay))
}

// addMicros adds a fractional number of microseconds. It rounds halves toward zero, as PostgreSQL
// does.
func (p *intervalParser) addMicros(us float64) {
	p.accumulate(&p.micros, int64(math.Copysign(math.Ceil(math.Abs(us)-0.5), us)), 1)
}

// intervalFields splits an interval literal into fields. Spaces may separate a sign from its
// number, and a number may directly follow the previous unit, as in '1h30m'.
func intervalFields(s string) []string {
	var fields []string
	sign := ""
	for w := range strings.FieldsFuncSeq(s, func(r rune) bool { return r == '@' || r == ',' || unicode.IsSpace(r) }) {
		if sign == "" && (w == "-" || w == "+") {
			sign = w
			continue
		}
		w, sign = sign+w, ""
		for i := 1; i < len(w); i++ {
			if ascii.IsAlpha(w[i-1]) && ascii.IsDigit(w[i]) {
				fields, w, i = append(fields, w[:i]), w[i:], 0
			}
		}
		fields = append(fields, w)
	}
	if sign != "" {
		fields = append(fields, sign)
	}
	return fields
}

// words parses the verbose syntax, such as "1 year 2 mons 3 days 04:05:06 ago".
func (p *intervalParser) words(s string) error {
	fields := intervalFields(s)
	ago := false
	if n := len(fields); n > 0 && fields[n-1] == "ago" {
		ago, fields = true, fields[:n-1]
	}
	if p.standard && len(fields) > 0 && fields[0][0] == '-' && !slices.ContainsFunc(fields[1:], ascii.HasSign) {
		for i, w := range fields[1:] {
			if ascii.IsDigit(w[0]) {
				fields[i+1] = "-" + w
			}
		}
	}
	for i := 0; i < len(fields); i++ {
		next := ""
		if i+1 < len(fields) {
			next = fields[i+1]
		}
		used, err := p.field(fields[i], next)
		if err != nil {
			return err
		}
		if used {
			i++
		}
	}
	if ago {
		p.overflow = p.overflow || p.micros == math.MinInt64
		p.years, p.months, p.days, p.micros = -p.years, -p.months, -p.days, -p.micros
	}
	return nil
}

// field reads one word, or a number and the unit that follows it.
func (p *intervalParser) field(w, next string) (usedNext bool, err error) {
	if strings.Contains(w, ":") {
		return false, p.clock(w)
	}
	num, name := splitNumber(w)
	if num == "" {
		return false, p.syntaxError()
	}
	if name != "" {
		if strings.HasPrefix(name, "-") {
			return false, p.yearMonth(num, name[1:])
		}
		return false, p.number(num, name)
	}
	if u, ok := findUnit(next); ok {
		return true, p.add(num, u)
	}
	if strings.Contains(next, ":") {
		return false, p.number(num, "day")
	}
	if next != "" {
		return false, p.syntaxError()
	}
	return false, p.number(num, "second")
}

func (p *intervalParser) number(num, name string) error {
	u, ok := findUnit(name)
	if !ok {
		return p.syntaxError()
	}
	return p.add(num, u)
}

// yearMonth parses the SQL standard's year-month form, such as 1-2.
func (p *intervalParser) yearMonth(y, m string) error {
	yn, err1 := strconv.Atoi(y)
	mn, err2 := strconv.Atoi(m)
	if err1 != nil || err2 != nil || mn < 0 || mn > 11 {
		return p.syntaxError()
	}
	if strings.HasPrefix(y, "-") {
		mn = -mn
	}
	p.accumulate(&p.months, int64(yn), 12)
	p.accumulate(&p.months, int64(mn), 1)
	return p.claim(unit{months: 1})
}

// splitNumber splits a signed decimal number from what follows it.
func splitNumber(w string) (num, rest string) {
	i := 0
	if i < len(w) && (w[i] == '+' || w[i] == '-') {
		i++
	}
	start := i
	for i < len(w) && (w[i] >= '0' && w[i] <= '9' || w[i] == '.') {
		i++
	}
	if i == start || w[start:i] == "." {
		return "", w
	}
	return w[:i], w[i:]
}

// clock reads [+-]hh:mm[:ss[.f]] or mm:ss.f.
func (p *intervalParser) clock(w string) error {
	neg := strings.HasPrefix(w, "-")
	parts := strings.Split(strings.TrimLeft(w, "+-"), ":")
	if len(parts) > 3 {
		return p.syntaxError()
	}
	secs, frac, hasFrac := strings.Cut(parts[len(parts)-1], ".")
	us, ok := fraction(frac)
	if !ok {
		return p.syntaxError()
	}
	scale := pgtime.MicrosPerHour
	if len(parts) == 2 && hasFrac {
		scale = pgtime.MicrosPerMinute
	}
	parts[len(parts)-1] = secs
	sign := int64(1)
	if neg {
		sign = -1
	}
	for i, s := range parts {
		if !ascii.AllDigits(s) {
			return p.syntaxError()
		}
		n, err := strconv.ParseInt(s, 10, 64)
		p.overflow = p.overflow || err != nil || scale == pgtime.MicrosPerMinute && n > 59 || i > 0 && n > 60
		p.accumulate(&p.micros, sign*n, scale)
		scale /= 60
	}
	p.accumulate(&p.micros, sign*us, 1)
	return p.claim(append([]unit{{micros: pgtime.MicrosPerHour}, {micros: pgtime.MicrosPerMinute}}, secondUnits...)...)
}

// iso parses an ISO 8601 duration after its leading P, as in 1Y2M3W4DT5H6M7.8S.
func (p *intervalParser) iso(s string) error {
	names := map[byte]string{'y': "year", 'm': "month", 'w': "week", 'd': "day"}
	for s != "" {
		if s[0] == 't' {
			names = map[byte]string{'h': "hour", 'm': "minute", 's': "second"}
			s = s[1:]
			continue
		}
		num, rest := splitNumber(s)
		if num != "" && (rest == "" || strings.IndexByte("-:te", rest[0]) >= 0) {
			return sqlerr.Unsupported("an ISO 8601 interval in the alternative format or with an exponent")
		}
		if num == "" || names[rest[0]] == "" {
			return p.syntaxError()
		}
		p.units = p.units[:0] // ISO 8601 input may repeat a unit
		if err := p.number(num, names[rest[0]]); err != nil {
			return err
		}
		s = rest[1:]
	}
	return nil
}
