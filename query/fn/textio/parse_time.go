package textio

import (
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/internal/ascii"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// parseDateTime parses date, time, timestamp and timestamptz literals as described in "Date/Time
// Input Interpretation" in the PostgreSQL documentation. The input is tokenized
// (parse_time_tokens.go) and each token fills the fields that it can represent. DateStyle resolves
// the order of day, month and year.
func parseDateTime(ctx *fn.Context, s string, t schema.Type) (column.Value, error) {
	p := timeParser{text: s, typ: t, ctx: ctx}
	if ctx != nil {
		p.order = ctx.Styles.Order
	}
	if !p.iso(strings.TrimSpace(s)) {
		if err := p.words(s); err != nil {
			return column.Value{}, err
		}
	}
	x, err := p.value()
	return column.IntValue(t, x), err
}

// fieldSet is a set of fields of a date-time literal.
type fieldSet uint8

const (
	haveYear fieldSet = 1 << iota
	haveMonth
	haveDay
	haveTime
	haveZone
	haveYearDay
	haveEra
	haveMeridiem // AM or PM

	haveDate = haveYear | haveMonth | haveDay
)

// timeParser collects the fields of a date-time literal.
type timeParser struct {
	text  string
	typ   schema.Type
	ctx   *fn.Context
	order pgtype.DateOrder

	have       fieldSet
	year       int64
	month, day int
	yearDay    int
	hour       int
	min, sec   int
	us         int64
	pm, am, bc bool
	shortYear  bool // one or two digits, without a century
	named      bool // the month was given by name
	julian     bool
	zone       *time.Location
	offset     int64 // seconds east of UTC; valid if haveZone is set and zone is nil
	label      string
	special    string // epoch, infinity, -infinity, now
}

func (p *timeParser) syntaxError() error {
	return sqlerr.New(sqlerr.InvalidDatetime, "invalid input syntax for type %s: %q", pgtype.Unmodified(p.typ), p.text)
}

func (p *timeParser) outOfRange() error {
	return sqlerr.New(sqlerr.DatetimeOverflow, "date/time field value out of range: %q", p.text)
}

// misordered returns the out-of-range error for a day or month, with a hint about DateStyle.
func (p *timeParser) misordered() error {
	return sqlerr.New(sqlerr.DatetimeOverflow, "date/time field value out of range: %q", p.text).
		WithHint("Perhaps you need a different \"datestyle\" setting.")
}

// iso is the fast path for YYYY-MM-DD[( |T)hh:mm:ss[.f]][Z|±hh[:mm]], which is the most common
// form and does not depend on DateStyle. It returns false for other input.
func (p *timeParser) iso(s string) bool {
	if len(s) < 10 || s[4] != '-' || s[7] != '-' || !ascii.AllDigits(s[:4]) || !ascii.AllDigits(s[5:7]) || !ascii.AllDigits(s[8:10]) {
		return false
	}
	q := *p
	q.year, q.month, q.day, q.have = int64(atoi(s[:4])), atoi(s[5:7]), atoi(s[8:10]), haveDate
	if len(s) > 10 && (len(s) < 19 || s[10] != ' ' && s[10] != 'T' || !q.isoClock(s[11:])) {
		return false
	}
	*p = q
	return true
}

func (p *timeParser) isoClock(s string) bool {
	if s[2] != ':' || s[5] != ':' || !ascii.AllDigits(s[:2]) || !ascii.AllDigits(s[3:5]) || !ascii.AllDigits(s[6:8]) {
		return false
	}
	p.hour, p.min, p.sec = atoi(s[:2]), atoi(s[3:5]), atoi(s[6:8])
	p.have |= haveTime
	s = s[8:]
	if s != "" && s[0] == '.' {
		end := 1
		for end < len(s) && s[end] >= '0' && s[end] <= '9' {
			end++
		}
		us, ok := fraction(s[1:end])
		if !ok {
			return false
		}
		p.us, s = us, s[end:]
	}
	switch {
	case s == "":
		return true
	case s == "Z":
		p.have |= haveZone
		return true
	}
	secs, ok := pgtime.ParseOffset(s)
	p.offset = int64(secs)
	p.have |= haveZone
	return ok
}

// value validates the fields and converts them to the stored representation of the target type.
func (p *timeParser) value() (int64, error) {
	if p.special != "" {
		return p.specialValue()
	}
	if err := p.checkDate(); err != nil {
		return 0, err
	}
	us, err := p.timeOfDay()
	switch {
	case err != nil:
		return 0, err
	case p.typ.ID == schema.TypeTime && p.have&haveTime == 0:
		return 0, p.syntaxError()
	case p.typ.ID == schema.TypeTime:
		return us, nil
	case p.have&haveDate != haveDate:
		return 0, p.syntaxError()
	}
	day := pgtime.DayNumber(p.year, p.month, p.day)
	first := int64(pgtime.MinDay)
	if p.typ.ID == schema.TypeTimestampTZ {
		// West of Greenwich, the earliest valid instant has a local date one day before MinDay.
		first--
	}
	if day < first || day > pgtime.MaxDay {
		return 0, sqlerr.New(sqlerr.DatetimeOverflow, "date out of range: %q", p.text)
	}
	if p.typ.ID == schema.TypeDate {
		return day, nil
	}
	return p.instant(day, us)
}

// checkDate resolves the century and era, and rejects dates that do not exist.
func (p *timeParser) checkDate() error {
	if p.have&haveYear != 0 && !p.julian {
		switch {
		case p.bc && p.year <= 0, !p.bc && !p.shortYear && p.year <= 0:
			return p.outOfRange()
		case p.bc:
			p.year = 1 - p.year
		case p.shortYear && p.year < 70:
			p.year += 2000
		case p.shortYear && p.year < 100:
			p.year += 1900
		}
	}
	if p.have&haveYearDay != 0 {
		_, p.month, p.day = pgtime.CivilDate(pgtime.DayNumber(p.year, 1, 1) + int64(p.yearDay) - 1)
	}
	if p.have&haveMonth != 0 && (p.month < 1 || p.month > 12) || p.have&haveDay != 0 && (p.day < 1 || p.day > 31) {
		return p.misordered()
	}
	if p.have&haveDate == haveDate && p.day > pgtime.DaysIn(p.year, p.month) {
		return p.outOfRange()
	}
	return nil
}

func (p *timeParser) timeOfDay() (int64, error) {
	h := p.hour
	if (p.am || p.pm) && h > 12 {
		return 0, p.outOfRange()
	}
	switch {
	case p.pm && h != 12:
		h += 12
	case p.am && h == 12:
		h = 0
	}
	if p.min > 59 || p.sec > 60 || p.us > pgtime.MicrosPerSecond || h > 24 || h == 24 && (p.min > 0 || p.sec > 0 || p.us > 0) {
		return 0, p.outOfRange()
	}
	return int64(h)*pgtime.MicrosPerHour + int64(p.min)*pgtime.MicrosPerMinute + int64(p.sec)*pgtime.MicrosPerSecond + p.us, nil
}

// instant combines a day and a time of day. For timestamptz, it converts the result to UTC.
func (p *timeParser) instant(day, us int64) (int64, error) {
	if day > pgtime.MaxTimestamp/pgtime.MicrosPerDay && day <= pgtime.LastPostgresDay {
		return 0, pgtime.LateTimestampError()
	}
	if day > pgtime.MaxTimestamp/pgtime.MicrosPerDay {
		return 0, sqlerr.New(sqlerr.DatetimeOverflow, "timestamp out of range: %q", p.text)
	}
	local := day*pgtime.MicrosPerDay + us
	switch {
	case p.typ.ID == schema.TypeTimestamp:
		return pgtime.CheckTimestamp(local)
	case p.zone != nil:
		return pgtime.CheckTimestamp(pgtime.FromLocal(p.zone, local))
	case p.have&haveZone != 0:
		return pgtime.CheckTimestamp(local - p.offset*pgtime.MicrosPerSecond)
	}
	loc, err := fn.SessionZone(p.ctx)
	if err != nil {
		return 0, err
	}
	return pgtime.CheckTimestamp(pgtime.FromLocal(loc, local))
}

func (p *timeParser) specialValue() (int64, error) {
	if p.typ.ID == schema.TypeTime && p.special != "now" {
		return 0, p.syntaxError()
	}
	switch p.special {
	case "infinity":
		return p.infinite(int64(pgtime.DateInfinity), pgtime.TimestampInfinity), nil
	case "-infinity":
		return p.infinite(int64(pgtime.DateNegInfinity), pgtime.TimestampNegInfinity), nil
	case "epoch":
		return 0, nil
	}
	if !p.hasClock() {
		return 0, p.syntaxError()
	}
	loc, err := fn.SessionZone(p.ctx)
	if err != nil || p.typ.ID == schema.TypeTimestampTZ {
		return p.ctx.NowMicros, err
	}
	day, us := pgtime.DayOf(pgtime.ToLocal(loc, p.ctx.NowMicros))
	switch p.typ.ID {
	case schema.TypeTime:
		return us, nil
	case schema.TypeDate:
		return day, nil
	}
	return day*pgtime.MicrosPerDay + us, nil
}

// hasClock reports whether words such as "now" have a meaning. Outside a statement, they would stand for 1970.
func (p *timeParser) hasClock() bool { return p.ctx != nil && p.ctx.NowMicros != 0 }

func (p *timeParser) infinite(date, ts int64) int64 {
	if p.typ.ID == schema.TypeDate {
		return date
	}
	return ts
}

// relativeDay sets the date for "today", "tomorrow" or "yesterday" in the session's time zone.
func (p *timeParser) relativeDay(days int64) error {
	if !p.hasClock() {
		return p.syntaxError()
	}
	loc, err := fn.SessionZone(p.ctx)
	if err != nil {
		return err
	}
	day, _ := pgtime.DayOf(pgtime.ToLocal(loc, p.ctx.NowMicros))
	p.year, p.month, p.day = pgtime.CivilDate(day + days)
	p.julian = true // the year needs no century or era adjustment
	return nil
}
