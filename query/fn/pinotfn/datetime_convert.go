package pinotfn

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/timetext"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerPinotConvert registers TODATETIME, FROMDATETIME, TIMECONVERT and DATETIMECONVERT.
// DATETIMECONVERT has a variant that returns LONG; see TypedVariant.
func registerPinotConvert(r *fn.Registry) {
	for _, t := range timeArgs {
		for _, sig := range optionalSignatures("todatetime", t+",text", "text", "text") {
			r.PinotRow(sig, toDateTime)
		}
		registerTimeFunc(r, "timeconvert("+t+",text,text) int8", 0, timeConvert)
		for _, sig := range optionalSignatures("datetimeconvertlong", t+",text,text,text", "int8", "text") {
			addTimeFastPath(r.PinotRow(sig, dateTimeConvert), 0, convertLoop)
		}
	}
	for _, sig := range optionalSignatures("fromdatetime", "text,text", "int8", "text", "int8") {
		r.PinotRow(sig, fromDateTime)
	}
	for _, sig := range optionalSignatures("datetimeconvertlong", "text,text,text,text", "int8", "text") {
		r.PinotRow(sig, dateTimeConvert)
	}
	for _, t := range []string{"int8", "timestamp", "text"} {
		for _, sig := range optionalSignatures("datetimeconvert", t+",text,text,text", "text", "text") {
			r.PinotRow(sig, dateTimeConvert)
		}
		r.PinotRow("datetimeconvertwindowhop("+t+",text,text,text,text) text[]", windowHop)
		r.PinotRow("datetimeconvertwindowhoplong("+t+",text,text,text,text) int8[]", windowHop)
	}
}

// convertLoop is the vectorized DATETIMECONVERT between epoch formats. It returns false for date
// patterns.
func convertLoop(c *fn.Call, times []int64) bool {
	t, err := newTimeConverter(c, 0, true)
	if err != nil || t.in.pattern != nil || t.out.pattern != nil {
		return false
	}
	if !t.in.inMillis() {
		for i, x := range times {
			times[i] = t.in.millis(x)
		}
	}
	// Negative times need the slow path, because they truncate toward zero.
	if t.bucketZone == nil && !slices.ContainsFunc(times, func(ms int64) bool { return ms < 0 }) {
		truncAll(times, t.grain, 0)
	} else {
		for i, ms := range times {
			times[i] = t.bucketStart(ms)
		}
	}
	if !t.out.inMillis() {
		for i, ms := range times {
			times[i] = t.out.count(ms)
		}
	}
	return true
}

// timeConvert implements TIMECONVERT(time, input unit, output unit).
func timeConvert(c *fn.Call, i int) (func(int64) int64, error) {
	in, err := parseTimeUnit(c.Str(1, i))
	if err != nil {
		return nil, err
	}
	out, err := parseConvertFormat("1:" + c.Str(2, i) + ":EPOCH")
	if err != nil {
		return nil, badPinotUnit(c.Str(2, i))
	}
	if in.den > 1 && out.unit.den > 1 { // both are finer than milliseconds
		if in.den > out.unit.den {
			return func(x int64) int64 { return x / (in.den / out.unit.den) }, nil
		}
		return func(x int64) int64 { return x * (out.unit.den / in.den) }, nil
	}
	return func(x int64) int64 { return out.count(in.toMillis(x)) }, nil
}

// javaPattern compiles a Java date pattern in a time zone. compile is timetext.CompilePattern for
// parsing, or timetext.CompileFormat if the pattern is only used for output.
func javaPattern(pattern string, loc *time.Location, compile func(pattern, zone string) (*timetext.Pattern, error)) (*timetext.Pattern, error) {
	p, err := compile(pattern, "")
	if err != nil {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "%w", err)
	}
	return p.In(loc), nil
}

// patternArg compiles the date pattern in argument 1, with the optional time zone in argument 2.
func patternArg(c *fn.Call, i int, compile func(pattern, zone string) (*timetext.Pattern, error)) (*timetext.Pattern, error) {
	return fn.Memoize(c, func() (*timetext.Pattern, error) {
		loc, err := zoneArg(c, 2, i)
		if err != nil {
			return nil, err
		}
		return javaPattern(c.Str(1, i), loc, compile)
	}, 1, 2)
}

func toDateTime(c *fn.Call, i int) error {
	p, err := patternArg(c, i, timetext.CompileFormat)
	if err != nil {
		return err
	}
	c.Out.Data = p.Append(c.Out.Data, millisAt(c, 0, i)*1000)
	return c.EndRow()
}

func fromDateTime(c *fn.Call, i int) error {
	p, err := patternArg(c, i, timetext.CompilePattern)
	if err != nil {
		return err
	}
	us, ok := p.Parse(c.Bytes(0, i))
	if !ok && len(c.Args) > 3 {
		return c.PutInt64(c.Int64(3, i))
	}
	if !ok {
		return sqlerr.New(sqlerr.InvalidDatetime, "%q does not match the date pattern %q", c.Str(0, i), c.Str(1, i))
	}
	return c.PutInt64(pgtime.FloorDiv(us, 1000))
}

// convertFormat is a format of DATETIMECONVERT: a pattern, or a count of units since 1970.
type convertFormat struct {
	schema.TimeFormat
	pattern *timetext.Pattern
	zone    *time.Location
	unit    timeUnit
	// calendar is set for weeks, months and years, which are only valid in an output format.
	calendar calendarStep
}

// calendarCounts holds the units that are valid in an output format of DATETIMECONVERT, but not in
// the date-time formats of a table schema.
var calendarCounts = map[string]calendarStep{"WEEKS": {millis: 7 * msDay}, "MONTHS": {months: 1}, "YEARS": {months: 12}}

// parseConvertFormat parses a format in the syntax of a schema's date-time fields.
func parseConvertFormat(text string) (f convertFormat, err error) {
	f.zone, f.unit = time.UTC, timeUnit{1, 1}
	known, upper := text, strings.ToUpper(text)
	for name, step := range calendarCounts {
		if strings.Contains(upper, name) && strings.Contains(upper, "EPOCH") {
			known, f.calendar = strings.Replace(upper, name, "DAYS", 1), step
		}
	}
	if f.TimeFormat, err = schema.ParseTimeFormat(known); err != nil {
		return f, sqlerr.New(sqlerr.InvalidParameter, "invalid date-time format %q: %w", text, err)
	}
	f.Size = max(f.Size, 1)
	switch f.Kind {
	case schema.FormatEpoch:
		d := f.Unit.Duration()
		f.unit = timeUnit{max(d.Milliseconds(), 1), max(int64(time.Millisecond/d), 1)}
	case schema.FormatSimpleDate:
		if f.Zone != "" {
			if f.zone, err = pgtime.LoadZone(f.Zone); err != nil {
				return f, err
			}
		}
		f.pattern, err = javaPattern(f.Pattern, f.zone, timetext.CompilePattern)
	}
	return f, err
}

func (f *convertFormat) inMillis() bool {
	return f.Size == 1 && f.unit == timeUnit{1, 1} && f.calendar == calendarStep{}
}

func (f *convertFormat) millis(count int64) int64 { return f.unit.toMillis(count * f.Size) }

func (f *convertFormat) count(ms int64) int64 {
	if f.calendar != (calendarStep{}) {
		ms = f.calendar.between(0, ms)
	} else {
		ms = f.unit.fromMillis(ms)
	}
	if f.Size > 1 {
		ms /= f.Size
	}
	return ms
}

// timeConverter holds the parsed format and granularity arguments of DATETIMECONVERT.
type timeConverter struct {
	in, out convertFormat
	// size is the bucket width in the granularity's unit, and grain is the same width in
	// milliseconds.
	size, grain int64
	unit        timeUnit
	// bucketZone is the zone whose local time aligns the buckets. If it is nil, they are aligned to the
	// epoch.
	bucketZone *time.Location
}

// newTimeConverter parses the arguments of row i. zoned is true if a fifth argument is a time zone.
func newTimeConverter(c *fn.Call, i int, zoned bool) (t *timeConverter, err error) {
	t = &timeConverter{}
	if t.in, err = parseConvertFormat(c.Str(1, i)); err != nil {
		return nil, err
	}
	if t.in.calendar != (calendarStep{}) {
		return nil, badPinotUnit(c.Str(1, i))
	}
	if pgtype.IsTimestamp(c.Args[0].Type) && t.in.pattern != nil { // a TIMESTAMP needs no parsing
		t.in = convertFormat{TimeFormat: schema.TimeFormat{Size: 1}, unit: timeUnit{1, 1}}
	}
	if t.out, err = parseConvertFormat(c.Str(2, i)); err != nil {
		return nil, err
	}
	if t.size, t.unit, err = parseGranularity(c.Str(3, i)); err != nil {
		return nil, err
	}
	t.grain = max(t.unit.toMillis(t.size), 1)
	switch {
	case zoned && len(c.Args) > 4:
		t.bucketZone, err = zoneArg(c, 4, i)
	case t.out.pattern != nil:
		t.bucketZone = t.out.zone
	}
	return t, err
}

// parseGranularity parses 15:MINUTES or MINUTES|15.
func parseGranularity(text string) (size int64, unit timeUnit, err error) {
	digits, name, ok := strings.Cut(text, ":")
	if !ok {
		if name, digits, ok = strings.Cut(text, "|"); !ok {
			digits = "1"
		}
	}
	size, err = strconv.ParseInt(digits, 10, 32)
	unit, other := parseTimeUnit(name)
	if err != nil || other != nil || size <= 0 {
		return 0, unit, sqlerr.New(sqlerr.InvalidParameter, "invalid granularity %q", text)
	}
	return size, unit, nil
}

// GranularityMillis parses a Pinot granularity such as 1:HOURS, and returns its length in
// milliseconds.
func GranularityMillis(text string) (int64, error) {
	size, unit, err := parseGranularity(text)
	if err != nil {
		return 0, err
	}
	return unit.toMillis(size), nil
}

// clockCycles maps the length of a time unit to that of the next larger unit, e.g. a minute to an
// hour. Both are in milliseconds.
var clockCycles = map[int64]int64{1: 1000, 1000: 60_000, 60_000: 3_600_000, 3_600_000: msDay}

// bucketStart returns the start of the bucket of ms. In local time, buckets restart with each larger unit:
// 7-day buckets start on the 1st, 8th, … 29th of each month.
func (t *timeConverter) bucketStart(ms int64) int64 {
	if t.bucketZone == nil {
		return ms / t.grain * t.grain
	}
	local := pgtime.ToLocal(t.bucketZone, ms*1000) / 1000
	if t.unit.num < msDay {
		return ms - pgtime.FloorMod(local, clockCycles[t.unit.num])%t.grain
	}
	day := pgtime.FloorDiv(local, msDay)
	_, _, ofMonth := pgtime.CivilDate(day)
	return pgtime.FromLocal(t.bucketZone, (day-int64(ofMonth-1)%t.size)*pgtime.MicrosPerDay) / 1000
}

// read returns argument 0 as ms since 1970.
func (t *timeConverter) read(c *fn.Call, i int) (int64, error) {
	var text []byte
	switch {
	case c.Args[0].Type.IsText():
		text = c.Bytes(0, i)
	case t.in.pattern == nil:
		return t.in.millis(millisAt(c, 0, i)), nil
	default:
		text = strconv.AppendInt(nil, c.Int64(0, i), 10)
	}
	if t.in.pattern == nil {
		n, err := parseLong(text)
		return t.in.millis(n), err
	}
	us, ok := t.in.pattern.Parse(text)
	if !ok {
		return 0, sqlerr.New(sqlerr.InvalidDatetime, "%q does not match the date pattern %q", text, t.in.Pattern)
	}
	return pgtime.FloorDiv(us, 1000), nil
}

// write appends ms in the output format to a LONG or STRING vector.
func (t *timeConverter) write(dst *column.Vector, ms int64) {
	dst.N++
	switch {
	case dst.Kind() == schema.KindInt64:
		dst.Int64s = append(dst.Int64s, t.out.count(ms))
		return
	case t.out.pattern != nil:
		dst.Data = t.out.pattern.Append(dst.Data, ms*1000)
	case t.out.Kind == schema.FormatTimestamp:
		dst.Data = textio.AppendTimestamp(dst.Data, pgtype.Styles{}, ms*1000)
	default:
		dst.Data = strconv.AppendInt(dst.Data, t.out.count(ms), 10)
	}
	dst.Offsets = append(dst.Offsets, uint32(len(dst.Data)))
}

// dateTimeConvert parses a time, truncates it to a granularity and formats it.
func dateTimeConvert(c *fn.Call, i int) error {
	t, err := fn.Memoize(c, func() (*timeConverter, error) { return newTimeConverter(c, i, true) }, 1, 2, 3, 4)
	if err != nil {
		return err
	}
	ms, err := t.read(c, i)
	if err == nil {
		t.write(c.Out, t.bucketStart(ms))
	}
	return err
}

// windowHop returns the starts of the hopping windows that contain a time, latest first. Argument 4
// is the window size, and the granularity is the hop.
func windowHop(c *fn.Call, i int) error {
	t, err := fn.Memoize(c, func() (*timeConverter, error) { return newTimeConverter(c, i, false) }, 1, 2, 3)
	if err != nil {
		return err
	}
	window, err := GranularityMillis(c.Str(4, i))
	if err != nil {
		return err
	}
	ms, err := t.read(c, i)
	for back := ms % t.grain; back < window && err == nil; back += t.grain {
		t.write(c.Out.Elems, ms-back)
		err = trackListGrowth(c)
	}
	if err != nil {
		return err
	}
	return c.EndList()
}

// trackListGrowth accounts for an array result while it grows. It returns ErrWide if the batch has become
// too large.
func trackListGrowth(c *fn.Call) error {
	if c.Out.N > 0 && fn.ResultBytes(c.Out) > fn.WideBytes {
		return fn.ErrWide
	}
	return c.TrackGrowth(c.Out)
}
