package pinotfn

import (
	"math"
	"math/bits"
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

// timeArgs are the types that Pinot's time functions accept: a LONG of milliseconds since 1970, or
// a TIMESTAMP, which is converted to milliseconds.
var timeArgs = []string{"int8", "timestamp"}

const msDay = pgtime.MicrosPerDay / 1000

func registerPinotTime(r *fn.Registry) {
	r.PinotRow("now() int8 stable", func(c *fn.Call, i int) error { return c.PutInt64(c.Ctx.NowMicros / 1000) })
	r.PinotRow("ago(text) int8 stable", func(c *fn.Call, i int) error {
		d, err := parseJavaDuration(c.Str(0, i))
		c.PutInt64(c.Ctx.NowMicros/1000 - d)
		return err
	})
	registerUnaryVec(r, "totimestamp(int8) timestamp", millisToMicros)
	registerUnaryVec(r, "fromtimestamp(timestamp) int8", func(us int64) int64 { return pgtime.FloorDiv(us, 1000) })
	r.PinotRow("fromiso8601(text) int8", func(c *fn.Call, i int) error {
		us, ok := timetext.ParseTimestamp(c.Bytes(0, i), time.UTC)
		if !ok {
			return sqlerr.New(sqlerr.InvalidDatetime, "%.200q is not a valid ISO 8601 timestamp", c.Bytes(0, i))
		}
		return c.PutInt64(pgtime.FloorDiv(us, 1000))
	})
	r.PinotRow("toiso8601(int8) text", func(c *fn.Call, i int) error {
		layout := "2006-01-02T15:04:05.000Z"
		if c.Int64(0, i)%1000 == 0 {
			layout = "2006-01-02T15:04:05Z"
		}
		c.Out.Data = time.UnixMilli(c.Int64(0, i)).UTC().AppendFormat(c.Out.Data, layout)
		return c.EndRow()
	})
	registerTimeFunc(r, "round(int8,int8) int8", 0, bucketed(1, true))
	registerPinotEpochs(r)
	registerPinotTrunc(r)
	registerPinotFields(r)
	registerPinotCalendar(r)
	registerPinotConvert(r)
	registerPinotTimeLists(r)
}

// timeStep parses the arguments of row i other than the time, such as a unit or a time zone. It
// returns a function that maps a time in milliseconds to the result.
type timeStep func(c *fn.Call, i int) (func(ms int64) int64, error)

// registerTimeFunc registers an integer function of the time in argument k. If the other arguments are
// constant, they are parsed once per batch.
func registerTimeFunc(r *fn.Registry, sig string, k int, prepare timeStep, others ...string) *fn.Func {
	def := r.PinotVec(sig, nil, others...)
	def.Eval = fn.Rowwise(def, func(c *fn.Call, i int) error {
		f, err := prepare(c, i)
		switch {
		case err != nil:
			return err
		case def.Ret == schema.Int32:
			return c.PutInt32(int32(f(millisAt(c, k, i))))
		}
		return c.PutInt64(f(millisAt(c, k, i)))
	})
	def.Eval = timeLoop(def, k, prepare)
	return def
}

// timeLoop wraps a function's Eval with a fast path for batches in which only argument k varies.
func timeLoop(def *fn.Func, k int, prepare timeStep) fn.EvalFunc {
	byRow := def.Eval
	return func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		if !onlyVaries(args, k) {
			return byRow(ctx, args, n, sel, out)
		}
		f, err := prepare(&fn.Call{Ctx: ctx, Args: args}, 0)
		switch {
		case err != nil:
			// Let the row-by-row path raise the error, which it does only for a selected non-NULL
			// row.
			return byRow(ctx, args, n, sel, out)
		case def.Ret == schema.Int32:
			mapMillis(fn.ResetValues[int32](out, def.Ret, n), args[k], f)
		default:
			mapMillis(fn.ResetValues[int64](out, def.Ret, n), args[k], f)
		}
		return nil
	}
}

func mapMillis[T int32 | int64](dst []T, times *column.Vector, f func(int64) int64) {
	if pgtype.IsTimestamp(times.Type) {
		for i, us := range times.Int64s[:len(dst)] {
			dst[i] = T(f(pgtime.FloorDiv(us, 1000)))
		}
		return
	}
	for i, ms := range times.Int64s[:len(dst)] {
		dst[i] = T(f(ms))
	}
}

// millisAt reads a time argument: a LONG of milliseconds or a timestamp.
func millisAt(c *fn.Call, k, i int) int64 {
	if pgtype.IsTimestamp(c.Args[k].Type) {
		return pgtime.FloorDiv(c.Int64(k, i), 1000)
	}
	return c.Int64(k, i)
}

// zoneArg returns the time zone in the optional argument k, which defaults to UTC.
func zoneArg(c *fn.Call, k, i int) (*time.Location, error) {
	if k >= len(c.Args) {
		return time.UTC, nil
	}
	return pgtime.LoadZone(c.Str(k, i))
}

// parseJavaDuration parses ISO 8601 durations such as PT1H, as AGO does.
func parseJavaDuration(s string) (millis int64, err error) {
	rest, negative := strings.CutPrefix(strings.ToUpper(s), "-")
	iv, err := textio.ParseInterval(rest)
	if err != nil || iv.Months != 0 {
		return 0, sqlerr.New(sqlerr.InvalidParameter, "invalid duration %q", s)
	}
	if millis = int64(iv.Days)*msDay + iv.Micros/1000; negative {
		millis = -millis
	}
	return millis, nil
}

func registerPinotEpochs(r *fn.Registry) {
	for name, size := range map[string]int64{"seconds": 1000, "minutes": 60_000, "hours": 3_600_000, "days": msDay} {
		for _, t := range timeArgs {
			registerTimeFunc(r, "toepoch"+name+"("+t+") int8", 0, bucketed(size, false))
			registerTimeFunc(r, "toepoch"+name+"rounded("+t+",int8) int8", 0, bucketed(size, true))
			registerTimeFunc(r, "toepoch"+name+"bucket("+t+",int8) int8", 0, bucketed(size, false))
		}
		registerUnaryVec(r, "fromepoch"+name+"(int8) int8", func(x int64) int64 { return x * size })
		registerBinaryVec(r, "fromepoch"+name+"bucket(int8,int8) int8", func(x, bucket int64) int64 { return x * bucket * size })
	}
}

// bucketed converts a time to units of size ms, divided by the optional bucket width in argument 1.
// If back is true, it returns the first unit of the bucket instead of the bucket number.
func bucketed(size int64, back bool) timeStep {
	return func(c *fn.Call, i int) (func(int64) int64, error) {
		if len(c.Args) == 1 {
			return func(ms int64) int64 { return ms / size }, nil
		}
		bucket, factor := c.Int64(1, i), int64(1)
		if bucket == 0 {
			return nil, pgtype.ErrDivZero
		}
		if back {
			factor = bucket
		}
		return func(ms int64) int64 { return ms / size / bucket * factor }, nil
	}
}

// timeUnit is a Java TimeUnit, with a length of num/den milliseconds.
type timeUnit struct{ num, den int64 }

func (u timeUnit) toMillis(x int64) int64 {
	if u.den == 1 {
		return x * u.num
	}
	return x / u.den
}

func (u timeUnit) fromMillis(ms int64) int64 {
	if u.num == 1 {
		return ms * u.den
	}
	return ms / u.num
}

var timeUnits = map[string]timeUnit{
	"NANOSECOND": {1, 1_000_000}, "MICROSECOND": {1, 1000}, "MILLISECOND": {1, 1},
	"SECOND": {1000, 1}, "MINUTE": {60_000, 1}, "HOUR": {3_600_000, 1}, "DAY": {msDay, 1},
}

func parseTimeUnit(s string) (timeUnit, error) {
	u, ok := timeUnits[strings.TrimSuffix(strings.ToUpper(s), "S")]
	if !ok {
		return u, badPinotUnit(s)
	}
	return u, nil
}

func badPinotUnit(s string) error {
	return sqlerr.New(sqlerr.InvalidParameter, "time unit %q not recognized", s)
}

// calendarUnit parses a truncation unit.
func calendarUnit(s string) (pgtime.Field, error) {
	f := pgtime.FieldsByName[strings.ToLower(s)]
	if f < pgtime.FieldMilli || f > pgtime.FieldMillennium {
		return 0, badPinotUnit(s)
	}
	return f, nil
}

// registerPinotTrunc registers DATETRUNC(unit, time, input unit, zone, output unit).
func registerPinotTrunc(r *fn.Registry) {
	prepare := func(c *fn.Call, i int) (func(int64) int64, error) {
		unit, err := calendarUnit(c.Str(0, i))
		if err != nil {
			return nil, err
		}
		in := timeUnit{1, 1}
		if len(c.Args) > 2 {
			if in, err = parseTimeUnit(c.Str(2, i)); err != nil {
				return nil, err
			}
		}
		out := in
		if len(c.Args) > 4 {
			if out, err = parseTimeUnit(c.Str(4, i)); err != nil {
				return nil, err
			}
		}
		loc, err := zoneArg(c, 3, i)
		cut := truncMillis(unit, loc)
		if in == out && in == (timeUnit{1, 1}) {
			return cut, err
		}
		return func(x int64) int64 { return out.fromMillis(cut(in.toMillis(x))) }, err
	}
	for _, t := range timeArgs {
		for _, sig := range optionalSignatures("datetrunc", "text,"+t, "int8", "text", "text", "text") {
			addTimeFastPath(registerTimeFunc(r, sig, 1, prepare), 1, truncLoop)
		}
	}
}

// addTimeFastPath adds a fast path for batches in which only the time in argument k varies. loop converts
// the milliseconds in place, or returns false to fall back.
func addTimeFastPath(def *fn.Func, k int, loop func(c *fn.Call, times []int64) bool) {
	otherwise := def.Eval
	def.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		if onlyVaries(args, k) {
			times := fn.ResetValues[int64](out, def.Ret, n)
			if copy(times, args[k].Int64s); pgtype.IsTimestamp(args[k].Type) {
				for i, us := range times {
					times[i] = pgtime.FloorDiv(us, 1000)
				}
			}
			if loop(&fn.Call{Ctx: ctx, Args: args}, times) {
				return nil
			}
		}
		return otherwise(ctx, args, n, sel, out)
	}
}

// onlyVaries reports whether argument k varies and all others are non-NULL constants.
func onlyVaries(args []*column.Vector, k int) bool {
	for j, a := range args {
		if a.Const != (j != k) || a.Const && a.IsNull(0) {
			return false
		}
	}
	return true
}

// truncLoop implements DATETRUNC of milliseconds.
func truncLoop(c *fn.Call, times []int64) bool {
	unit, err := calendarUnit(c.Str(0, 0))
	loc, other := zoneArg(c, 3, 0)
	inMillis := func(k int) bool { return k >= len(c.Args) || strings.EqualFold(c.Str(k, 0), "MILLISECONDS") }
	if err != nil || other != nil || !inMillis(2) || !inMillis(4) {
		return false
	}
	if size, ok := pgtime.TruncSizes[unit]; ok && loc == time.UTC {
		truncAll(times, size/1000, pgtime.TruncOrigin(unit)/1000)
		return true
	}
	cursor := pgtime.TruncCursor{Unit: unit, Zone: pgtime.ZoneCursor{Loc: loc}}
	for i, ms := range times {
		times[i] = cursor.Trunc(millisToMicros(ms)) / 1000
	}
	return true
}

// truncAll applies TruncFixed in place. For times at or after origin, it multiplies by the reciprocal
// instead of dividing.
func truncAll(times []int64, size, origin int64) {
	inverse := math.MaxUint64 / uint64(size)
	for i, t := range times {
		x := uint64(t - origin)
		if int64(x) < 0 {
			times[i] = pgtime.TruncFixed(t, size, origin)
			continue
		}
		q, _ := bits.Mul64(x, inverse) // x / size, possibly too small by one
		rest := x - q*uint64(size)
		times[i] = t - int64(min(rest, rest-uint64(size)))
	}
}

func truncMillis(unit pgtime.Field, loc *time.Location) func(int64) int64 {
	if size, ok := pgtime.TruncSizes[unit]; ok && loc == time.UTC {
		size, origin := size/1000, pgtime.TruncOrigin(unit)/1000
		return func(ms int64) int64 { return pgtime.TruncFixed(ms, size, origin) }
	}
	return func(ms int64) int64 { return pgtime.TruncZoned(unit, millisToMicros(ms), loc) / 1000 }
}

// pinotFields are the functions that extract a field of a time as INT.
var pinotFields = map[string]pgtime.Field{
	"year": pgtime.FieldYear, "quarter": pgtime.FieldQuarter, "month": pgtime.FieldMonth, "monthofyear": pgtime.FieldMonth,
	"week": pgtime.FieldWeek, "weekofyear": pgtime.FieldWeek, "day": pgtime.FieldDay, "dayofmonth": pgtime.FieldDay,
	"dayofweek": pgtime.FieldISODow, "dow": pgtime.FieldISODow, "dayofyear": pgtime.FieldDoy, "doy": pgtime.FieldDoy,
	"hour": pgtime.FieldHour, "minute": pgtime.FieldMinute, "yearofweek": pgtime.FieldISOYear, "yow": pgtime.FieldISOYear,
	"second": pgtime.FieldSecond, "millisecond": pgtime.FieldMilli,
}

func registerPinotFields(r *fn.Registry) {
	for name, f := range pinotFields {
		for _, t := range timeArgs {
			for _, sig := range optionalSignatures(name, t, "int4", "text") {
				registerTimeFunc(r, sig, 0, func(c *fn.Call, i int) (func(int64) int64, error) {
					loc, err := zoneArg(c, 1, i)
					return fieldOfMillis(f, loc), err
				})
			}
		}
	}
	registerTimeFunc(r, "extractfield(text,int8) int4", 1, func(c *fn.Call, i int) (func(int64) int64, error) {
		f, ok := pinotFields[strings.ToLower(c.Str(0, i))]
		if !ok {
			return nil, badPinotUnit(c.Str(0, i))
		}
		return fieldOfMillis(f, time.UTC), nil
	})
	for name, part := range map[string]func(seconds int64) int64{
		"timezonehour": func(s int64) int64 { return s / 3600 }, "timezoneminute": func(s int64) int64 { return s / 60 % 60 },
	} {
		for _, sig := range optionalSignatures(name, "text", "int4", "int8") {
			r.PinotRow(sig, func(c *fn.Call, i int) error {
				loc, err := zoneArg(c, 0, i)
				if err != nil {
					return err
				}
				var us int64
				if len(c.Args) > 1 {
					us = c.Int64(1, i) * 1000
				}
				return c.PutInt32(int32(part((pgtime.ToLocal(loc, us) - us) / pgtime.MicrosPerSecond)))
			})
		}
	}
}

// IsExtractField reports whether Pinot's EXTRACT supports a field.
func IsExtractField(name string) bool { return pinotFields[strings.ToLower(name)] != 0 }

func fieldOfMillis(f pgtime.Field, loc *time.Location) func(int64) int64 {
	var get func(ms int64) int64
	switch f {
	case pgtime.FieldMilli:
		get = func(ms int64) int64 { return pgtime.FloorMod(ms, 1000) }
	case pgtime.FieldSecond:
		get = func(ms int64) int64 { return pgtime.FloorMod(ms, 60_000) / 1000 }
	case pgtime.FieldMinute:
		get = func(ms int64) int64 { return pgtime.FloorMod(ms, 3_600_000) / 60_000 }
	case pgtime.FieldHour:
		get = func(ms int64) int64 { return pgtime.FloorMod(ms, msDay) / 3_600_000 }
	case pgtime.FieldDay, pgtime.FieldDoy, pgtime.FieldMonth, pgtime.FieldQuarter, pgtime.FieldYear:
		get = func(ms int64) int64 { return pgtime.DateField(f, pgtime.FloorDiv(ms, msDay)) }
	default:
		get = func(ms int64) int64 {
			x, _ := pgtime.TimestampField(f, ms*1000, 0)
			return x
		}
	}
	if loc == time.UTC {
		return get
	}
	zone := pgtime.ZoneCursor{Loc: loc}
	return func(ms int64) int64 { return get(ms + zone.At(ms*1000)*1000) }
}

// monthsOfUnit holds the length in months of each variable-length unit.
var monthsOfUnit = map[pgtime.Field]int64{
	pgtime.FieldMonth:      1,
	pgtime.FieldQuarter:    3,
	pgtime.FieldYear:       12,
	pgtime.FieldDecade:     120,
	pgtime.FieldCentury:    1200,
	pgtime.FieldMillennium: 12000,
}

// calendarStep is the length of a unit: in months or in milliseconds.
type calendarStep struct{ months, millis int64 }

func stepArg(c *fn.Call, i int) (calendarStep, error) {
	s, err := fn.Memoize(c, func() (*calendarStep, error) {
		f, err := calendarUnit(c.Str(0, i))
		return &calendarStep{monthsOfUnit[f], pgtime.TruncSizes[f] / 1000}, err
	}, 0)
	return *s, err
}

func (s calendarStep) add(ms, n int64) int64 {
	if s.months == 0 {
		return ms + n*s.millis
	}
	return pgtime.AddMonths(pgtime.FloorDiv(ms, msDay), int64(int32(n*s.months)))*msDay + pgtime.FloorMod(ms, msDay)
}

// adder returns a function that adds n units to a time in milliseconds. The function caches the
// last month that it saw, so times in the same month need no calendar arithmetic.
func (s calendarStep) adder(n int64) func(ms int64) int64 {
	if s.months == 0 {
		return func(ms int64) int64 { return ms + n*s.millis }
	}
	var first, days, moved, movedDays int64 // first day and length of the cached source and target months
	return func(ms int64) int64 {
		day := pgtime.FloorDiv(ms, msDay)
		if day < first || day >= first+days {
			y, m, d := pgtime.CivilDate(day)
			first, days = day-int64(d-1), int64(pgtime.DaysIn(y, m))
			y, m = pgtime.MonthAfter(y, m, int64(int32(n*s.months)))
			moved, movedDays = pgtime.DayNumber(y, m, 1), int64(pgtime.DaysIn(y, m))
		}
		return ms + (moved+min(day-first, movedDays-1)-day)*msDay
	}
}

// between counts the whole units from one time to another.
func (s calendarStep) between(from, to int64) int64 {
	switch {
	case s.months == 0:
		return (to - from) / s.millis
	case to < from:
		return -s.between(to, from)
	}
	y0, m0, _ := pgtime.CivilDate(pgtime.FloorDiv(from, msDay))
	y1, m1, _ := pgtime.CivilDate(pgtime.FloorDiv(to, msDay))
	months := (y1-y0)*12 + int64(m1-m0)
	if (calendarStep{months: 1}).add(from, months) > to {
		months--
	}
	return months / s.months
}

func registerPinotCalendar(r *fn.Registry) {
	add := r.PinotRow("timestampadd(text,int8,int8) int8", func(c *fn.Call, i int) error {
		s, err := stepArg(c, i)
		if err != nil {
			return err
		}
		return c.PutInt64(s.add(c.Int64(2, i), c.Int64(1, i)))
	}, "dateadd")
	add.Eval = timeLoop(add, 2, func(c *fn.Call, i int) (func(int64) int64, error) {
		s, err := stepArg(c, i)
		return s.adder(c.Int64(1, i)), err
	})
	r.PinotRow("timestampdiff(text,int8,int8) int8", func(c *fn.Call, i int) error {
		s, err := stepArg(c, i)
		if err != nil {
			return err
		}
		return c.PutInt64(s.between(c.Int64(1, i), c.Int64(2, i)))
	}, "datediff")
	r.PinotRow("datebin(text,timestamp,timestamp) timestamp", func(c *fn.Call, i int) error {
		width, err := fn.Memoize(c, func() (int64, error) { return periodMillis(c.Str(0, i)) }, 0)
		if err != nil {
			return err
		}
		origin := millisAt(c, 2, i)
		return c.PutInt64((origin + (millisAt(c, 1, i)-origin)/width*width) * 1000)
	})
}

// periodMillis reads a period such as 1d12h or 15m.
func periodMillis(text string) (int64, error) {
	var sum int64
	rest := strings.ToLower(text)
	for _, u := range []struct {
		letter string
		millis int64
	}{{"d", msDay}, {"h", 3_600_000}, {"m", 60_000}, {"s", 1000}} {
		if digits, after, ok := strings.Cut(rest, u.letter); ok {
			if n, err := strconv.ParseUint(digits, 10, 31); err == nil {
				sum, rest = sum+int64(n)*u.millis, after
			}
		}
	}
	if rest == "" && sum > 0 {
		return sum, nil
	}
	if iv, err := textio.ParseInterval(text); err == nil && iv.Months == 0 && iv.Days >= 0 && iv.Micros >= 0 && (iv.Days > 0 || iv.Micros >= 1000) {
		return int64(iv.Days)*msDay + iv.Micros/1000, nil
	}
	return 0, sqlerr.New(sqlerr.InvalidParameter, "invalid period %q", text)
}

// registerPinotTimeLists registers the …MV functions, which apply a time function to each element
// of a multi-value argument.
func registerPinotTimeLists(r *fn.Registry) {
	names := strings.Fields("ago fromdatetime fromiso8601 toiso8601 fromtimestamp totimestamp todatetime round")
	for name := range pinotFields {
		names = append(names, name)
	}
	for _, unit := range []string{"seconds", "minutes", "hours", "days"} {
		names = append(names, "toepoch"+unit, "toepoch"+unit+"rounded", "toepoch"+unit+"bucket", "fromepoch"+unit, "fromepoch"+unit+"bucket")
	}
	for _, name := range names {
		registerElementwise(r, name+"mv", name, 0)
	}
	registerElementwise(r, "datetruncmv", "datetrunc", 1)
	registerElementwise(r, "timezonehourmv", "timezonehour", -1)
	registerElementwise(r, "timezoneminutemv", "timezoneminute", -1)
	for _, of := range []string{"date", "timestamp"} {
		registerElementwise(r, of+"addmv", "timestampadd", 2)
		registerElementwise(r, of+"diffmv", "timestampdiff", 1)
		registerElementwise(r, of+"diffmvreverse", "timestampdiff", 2)
	}
}

// registerElementwise registers a function that applies an existing scalar function, given as
// single, to each element of array argument k. A k of -1 means the last argument.
func registerElementwise(r *fn.Registry, name, single string, k int) {
	for _, o := range r.Pinot[single] {
		at := (k + len(o.Args)) % len(o.Args)
		def := &fn.Func{Name: name, Args: slices.Clone(o.Args), Ret: o.Func.Ret.AsList(), Volatility: o.Func.Volatility}
		def.Args[at] = def.Args[at].AsList()
		def.Eval = fn.Rowwise(def, func(c *fn.Call, i int) error {
			e, ok := c.Memo.(*elementCall)
			if !ok {
				e = &elementCall{views: make([]column.Vector, len(c.Args)), args: make([]*column.Vector, len(c.Args))}
				c.Memo = e
			}
			return e.row(c, i, o.Func, at)
		})
		r.AddPinot(name, def)
	}
}

// elementCall holds the reusable buffers of an elementwise function.
type elementCall struct {
	views []column.Vector
	args  []*column.Vector
	out   column.Vector
}

// row applies f to the elements of argument k. It takes them in slices, because no account pays for e.out.
func (e *elementCall) row(c *fn.Call, i int, f *fn.Func, k int) error {
	const sliceElements = 256
	list := c.List(k, i)
	for from := 0; from < list.N; from += sliceElements {
		if err := e.appendResults(c, i, f, k, list.Slice(from, min(from+sliceElements, list.N))); err != nil {
			return err
		}
	}
	return c.EndList()
}

func (e *elementCall) appendResults(c *fn.Call, i int, f *fn.Func, k int, list *column.Vector) error {
	for j, a := range c.Args {
		v := &e.views[j]
		if e.args[j] = v; j == k {
			e.args[j] = list
			continue
		}
		v.Reset(a.Type)
		v.AppendFrom(a, i)
		v.Const, v.N = true, list.N
	}
	if err := f.Eval(c.Ctx, e.args, list.N, nil, &e.out); err != nil {
		return err
	}
	for j := range list.N {
		if list.IsNull(j) {
			c.Out.Elems.AppendNull()
		} else {
			c.Out.Elems.AppendFrom(&e.out, j)
		}
	}
	return c.CountSteps(c.TotalArgSize(i)) // each slice copies the other arguments
}
