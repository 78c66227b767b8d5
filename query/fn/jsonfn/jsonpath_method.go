package jsonfn

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/timetext"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// method evaluates an item method. Besides those of PostgreSQL 15, it has the conversions that
// PostgreSQL 17 added.
func (e *pathEvaluator) method(s *textio.PathStep, it *item, emit emitFunc) error {
	switch {
	case s.Text == "type":
		return emit(stringItem(it.kind()))
	case s.Text == "size" && it.kind() == "array":
		return emit(integerItem(len(it.split())))
	case s.Text == "size" && e.path.Strict:
		return e.mismatch(codeArrayNotFound, "jsonpath item method .size() can only be applied to an array")
	case s.Text == "size":
		return emit(integerItem(1))
	case s.Text == "keyvalue":
		return e.unwrap(it, func(it *item) error { return e.keyValues(it, emit) })
	}
	return e.unwrap(it, func(it *item) error {
		result, err := e.convert(s, it)
		if err != nil {
			return err
		}
		return e.emitComputed(result, emit)
	})
}

// keyValues emits an object for each member of an object. Their id identifies that object, and is 0
// for the document itself.
func (e *pathEvaluator) keyValues(object *item, emit emitFunc) error {
	if object.kind() != "object" {
		return sqlerr.New(codeObjectNotFound, "jsonpath item method .keyvalue() can only be applied to an object")
	}
	// An object of the document is identified by its offset. Its text is a slice of the document's.
	id := cap(e.root.text) - cap(object.text)
	if id < 0 || id >= len(e.root.text) || &e.root.text[id] != &object.text[0] {
		e.foreignObjects++
		id = len(e.root.text) + e.foreignObjects
	}
	return e.each(object.split(), func(m *item) error {
		pair := &item{text: fmt.Appendf(nil, `{"id": %d, "key": %s, "value": %s}`, id, m.key, m.text)}
		if children := m.split(); children != nil {
			pair.member("value").children = children
		}
		return e.emitComputed(pair, emit)
	})
}

// numericMethodSteps is the work of a numeric method. A short text such as 9e131000 takes milliseconds.
const numericMethodSteps = 1 << 12

// convert evaluates a method that maps one scalar to another.
func (e *pathEvaluator) convert(s *textio.PathStep, it *item) (*item, error) {
	kind, text := it.kind(), it.text
	if text[0] == '"' {
		text = jsontext.Unquote(text)
	}
	_, isDatetime := datetimeMethods[s.Text]
	switch {
	case isDatetime || s.Text == "datetime":
		if kind != "string" {
			return nil, sqlerr.New(codeInvalidDatetime, "jsonpath item method .%s() can only be applied to a string", s.Text)
		}
		return e.datetimeMethod(s, string(text))
	case kind == "null" || kind == "array" || kind == "object":
	case s.Text == "string":
		return stringItem(string(text)), nil
	case s.Text == "boolean" && kind == "number":
		if n, err := strconv.ParseInt(string(text), 10, 32); err == nil {
			return truthOf(n != 0).item(), nil
		}
	case s.Text == "boolean":
		if v, err := textio.ParseText(e.call.Ctx, text, schema.Bool); err == nil {
			return truthOf(v.I != 0).item(), nil
		}
	case kind == "number" || kind == "string" && s.Text != "abs" && s.Text != "floor" && s.Text != "ceiling":
		if err := e.call.CountSteps(numericMethodSteps); err != nil {
			return nil, err
		}
		if n, ok := e.numericMethod(s, text, kind == "string"); ok {
			return numberItem(n), nil
		}
	}
	return nil, sqlerr.New(codeNonNumericItem, "jsonpath item method .%s() cannot be applied to the %s %.60s", s.Text, kind, it.text)
}

// numericMethod applies a method to the text of a number or, if quoted is true, of a string. It returns
// false if the text is not a finite value of the method's type.
func (e *pathEvaluator) numericMethod(s *textio.PathStep, text []byte, quoted bool) (column.Numeric, bool) {
	if s.Text == "double" {
		v, err := textio.ParseText(e.call.Ctx, text, schema.Float64)
		if err != nil || math.IsInf(v.F, 0) || math.IsNaN(v.F) {
			return column.Numeric{}, false
		}
		if quoted { // a number keeps all of its digits
			text = strconv.AppendFloat(nil, v.F, 'g', 15, 64)
		}
	}
	n, err := column.ParseNumeric(strings.TrimSpace(string(text)))
	if err != nil || n.IsSpecial() {
		return n, false
	}
	floor := func(n column.Numeric) column.Numeric {
		return column.Numeric{Coef: new(big.Int).Div(n.Coef, column.Pow10(n.Scale))}
	}
	switch s.Text {
	case "abs":
		n.Coef = new(big.Int).Abs(n.Coef)
	case "floor":
		n = floor(n)
	case "ceiling":
		n = pgtype.NegNumeric(floor(pgtype.NegNumeric(n)))
	case "integer", "bigint":
		whole, err := pgtype.NumericToInt(n, schema.Int64)
		inRange := err == nil && (s.Text == "bigint" || whole == int64(int32(whole)))
		return n.Rescale(0), inRange && (!quoted || n.Scale == 0)
	case "decimal":
		return fitDecimal(n, s)
	}
	return n, true
}

// fitDecimal rounds n as .decimal(precision, scale) does.
func fitDecimal(n column.Numeric, s *textio.PathStep) (_ column.Numeric, fits bool) {
	const maxPrecision = 1000
	if len(s.Args) == 0 {
		return n, true
	}
	precision, scale := integerArg(s, 0), integerArg(s, 1)
	if precision < 1 || precision > maxPrecision || max(scale, -scale) > maxPrecision {
		return n, false
	}
	n = n.Rescale(scale)
	return n.Rescale(max(scale, 0)), column.DigitCount(n.Coef) <= precision
}

// integerArg returns argument k of a method, or 0 if it is omitted.
func integerArg(s *textio.PathStep, k int) int {
	if k >= len(s.Args) {
		return 0
	}
	n, _ := strconv.Atoi(s.Args[k].Text) // the parser has checked the argument
	return n
}

// datetimeKind is the type of a datetime item. Among the kinds with a date, and among those without,
// a comparison converts to the greater kind.
type datetimeKind uint8

const (
	kindTime datetimeKind = iota
	kindTimeTZ
	kindDate
	kindTimestamp
	kindTimestampTZ
)

var datetimeKinds = [...]struct{ name, layout string }{
	kindTime:        {"time without time zone", "15:04:05.999999"},
	kindTimeTZ:      {"time with time zone", "15:04:05.999999-07:00"},
	kindDate:        {"date", time.DateOnly},
	kindTimestamp:   {"timestamp without time zone", "2006-01-02T15:04:05.999999"},
	kindTimestampTZ: {"timestamp with time zone", "2006-01-02T15:04:05.999999-07:00"},
}

// datetimeMethods maps the methods that convert to one kind to that kind.
var datetimeMethods = map[string]datetimeKind{
	"time": kindTime, "time_tz": kindTimeTZ, "date": kindDate, "timestamp": kindTimestamp, "timestamp_tz": kindTimestampTZ,
}

func (k datetimeKind) String() string { return datetimeKinds[k].name }
func (k datetimeKind) hasDate() bool  { return k >= kindDate }
func (k datetimeKind) hasZone() bool  { return k == kindTimeTZ || k == kindTimestampTZ }

// datetime is the value of a datetime item. A value without a zone is in UTC, and a value without a
// date is on 1970-01-01.
type datetime struct {
	kind datetimeKind
	at   time.Time
}

// isoDatetime matches a date, a time with an optional UTC offset, or both.
var isoDatetime = regexp.MustCompile(
	`^(?:(\d{1,7})-(\d\d?)-(\d\d?))?([ T]?)(?:(\d\d?):(\d\d?):(\d\d?)(?:\.(\d{1,6}))? ?(Z|([+-])(\d\d?)(?::(\d\d))?)?)?$`)

func parseDatetime(s string) (d datetime, ok bool) {
	m := isoDatetime.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return d, false
	}
	field := func(digits string) int {
		n, _ := strconv.Atoi(digits) // an omitted field is 0
		return n
	}
	hasDate, separated, hasTime, hasZone := m[1] != "", m[4] != "", m[5] != "", m[9] != ""
	year, month, day := field(m[1]), time.Month(field(m[2])), field(m[3])
	switch {
	case separated != (hasDate && hasTime), !hasDate && !hasTime:
		return d, false
	case !hasTime:
		d.kind = kindDate
	case hasDate:
		d.kind = kindTimestamp
	default:
		year, month, day = 1970, time.January, 1
	}
	if hasZone {
		d.kind++
	}
	east := field(m[10]+"1") * (field(m[11])*3600 + field(m[12])*60)
	hour, minute, second := field(m[5]), field(m[6]), field(m[7])
	d.at = time.Date(year, month, day, hour, minute, second, field((m[8] + "000000000")[:9]), time.FixedZone("", east))
	return d, year > 0 && d.at.Month() == month && d.at.Day() == day && minute < 60 && second < 60 && field(m[11]) < 16 && field(m[12]) < 60
}

func (e *pathEvaluator) datetimeMethod(s *textio.PathStep, text string) (_ *item, err error) {
	if s.Text == "datetime" && len(s.Args) > 0 {
		return nil, sqlerr.Unsupported("a template in the jsonpath item method .datetime()")
	}
	d, ok := parseDatetime(text)
	to, converts := datetimeMethods[s.Text]
	if converts {
		hasParts := to.hasDate() && d.kind.hasDate() || !to.hasDate() && d.kind != kindDate
		ok = ok && hasParts && !(to == kindTimeTZ && d.kind == kindTimestamp)
	}
	if !ok {
		return nil, sqlerr.New(codeInvalidDatetime, "%s format is not recognized: %q", s.Text, text)
	}
	if converts {
		if d, err = e.convertDatetime(d, to); err != nil {
			return nil, err
		}
	}
	if len(s.Args) > 0 {
		digits := min(max(integerArg(s, 0), 0), 6)
		d.at = d.at.Round(time.Duration(pgtype.PowersOfTen[9-digits]))
	}
	it := stringItem(d.at.Format(datetimeKinds[d.kind].layout))
	it.datetime = &d
	return it, nil
}

// convertDatetime casts d. Adding or removing the zone requires a _tz function.
func (e *pathEvaluator) convertDatetime(d datetime, to datetimeKind) (datetime, error) {
	at, zone := d.at, d.at.Location()
	if d.kind.hasZone() != to.hasZone() {
		if !e.usesZone {
			return d, sqlerr.New(sqlerr.FeatureNotSupported, "cannot convert value from %s to %s without time zone usage", d.kind, to).
				WithHint("Use *_tz() function for time zone support.")
		}
		session, err := fn.SessionZone(e.call.Ctx)
		switch zone = time.UTC; {
		case err != nil:
			return d, err
		case d.kind == kindTimestampTZ:
			at = at.In(session)
		case to == kindTimestampTZ:
			zone = time.FixedZone("", int(timetext.OffsetAtLocal(session, at.Unix())))
		case to == kindTimeTZ:
			_, east := time.UnixMicro(e.call.Ctx.NowMicros).In(session).Zone()
			zone = time.FixedZone("", east)
		}
	}
	year, month, day := at.Date()
	switch {
	case to == kindDate:
		return datetime{to, time.Date(year, month, day, 0, 0, 0, 0, zone)}, nil
	case !to.hasDate():
		year, month, day = 1970, time.January, 1
	}
	return datetime{to, time.Date(year, month, day, at.Hour(), at.Minute(), at.Second(), at.Nanosecond(), zone)}, nil
}

// compareDatetimes orders two values that either both have a date or both lack one.
func (e *pathEvaluator) compareDatetimes(a, b datetime) (_ int, err error) {
	kind := max(a.kind, b.kind)
	if a, err = e.convertDatetime(a, kind); err != nil {
		return 0, err
	}
	if b, err = e.convertDatetime(b, kind); err != nil {
		return 0, err
	}
	order := a.at.Compare(b.at)
	if kind == kindTimeTZ { // the same instant in two zones is not equal
		_, eastA := a.at.Zone()
		_, eastB := b.at.Zone()
		order = cmp.Or(order, cmp.Compare(eastB, eastA))
	}
	return order, nil
}
