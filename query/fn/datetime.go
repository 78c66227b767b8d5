package fn

import (
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Field is a unit of date_trunc or a field of EXTRACT.
type Field uint8

const (
	FieldMicro Field = iota + 1
	FieldMilli
	FieldSecond
	FieldMinute
	FieldHour
	FieldDay
	FieldWeek
	FieldMonth
	FieldQuarter
	FieldYear
	FieldDecade
	FieldCentury
	FieldMillennium
	// The fields below can be extracted but not truncated to.
	FieldDow
	FieldISODow
	FieldDoy
	FieldISOYear
	FieldEpoch
	FieldJulian
	FieldZone
	FieldZoneHour
	FieldZoneMinute
)

var FieldsByName = map[string]Field{
	"microseconds": FieldMicro, "microsecond": FieldMicro, "us": FieldMicro, "usec": FieldMicro, "usecs": FieldMicro,
	"milliseconds": FieldMilli, "millisecond": FieldMilli, "ms": FieldMilli, "msec": FieldMilli, "msecs": FieldMilli,
	"second": FieldSecond, "seconds": FieldSecond, "s": FieldSecond, "sec": FieldSecond, "secs": FieldSecond,
	"minute": FieldMinute, "minutes": FieldMinute, "m": FieldMinute, "min": FieldMinute, "mins": FieldMinute,
	"hour": FieldHour, "hours": FieldHour, "h": FieldHour, "hr": FieldHour, "hrs": FieldHour,
	"day": FieldDay, "days": FieldDay, "d": FieldDay, "week": FieldWeek, "weeks": FieldWeek, "w": FieldWeek,
	"month": FieldMonth, "months": FieldMonth, "mon": FieldMonth, "mons": FieldMonth,
	"quarter": FieldQuarter, "quarters": FieldQuarter, "qtr": FieldQuarter,
	"year": FieldYear, "years": FieldYear, "y": FieldYear, "yr": FieldYear, "yrs": FieldYear,
	"decade": FieldDecade, "decades": FieldDecade, "dec": FieldDecade, "decs": FieldDecade,
	"century": FieldCentury, "centuries": FieldCentury, "c": FieldCentury, "cent": FieldCentury,
	"millennium": FieldMillennium, "millennia": FieldMillennium, "mil": FieldMillennium, "mils": FieldMillennium,
	"dow": FieldDow, "isodow": FieldISODow, "doy": FieldDoy, "isoyear": FieldISOYear, "epoch": FieldEpoch,
	"julian": FieldJulian, "jd": FieldJulian, "timezone": FieldZone, "timezone_h": FieldZoneHour,
	"timezone_hour": FieldZoneHour, "timezone_m": FieldZoneMinute, "timezone_minute": FieldZoneMinute,
}

func badUnit(name string, t schema.Type) error {
	if f := FieldsByName[strings.ToLower(name)]; f != 0 && (f <= FieldMillennium || f >= FieldZone) {
		return sqlerr.New(sqlerr.FeatureNotSupported, "unit %q not supported for type %s", name, Unmodified(t))
	}
	return sqlerr.New(sqlerr.InvalidParameter, "unit %q not recognized for type %s", name, Unmodified(t))
}

// truncSizes holds the length in microseconds of each fixed-length unit.
var truncSizes = map[Field]int64{
	FieldMicro: 1, FieldMilli: 1000, FieldSecond: MicrosPerSecond, FieldMinute: MicrosPerMinute,
	FieldHour: MicrosPerHour, FieldDay: MicrosPerDay, FieldWeek: 7 * MicrosPerDay,
}

// weekOrigin is a Monday: 1970-01-05.
const weekOrigin = 4 * MicrosPerDay

// truncLocal truncates a local timestamp to a unit.
func truncLocal(f Field, ts int64) int64 {
	if !finite(ts) {
		return ts
	}
	if size, ok := truncSizes[f]; ok {
		return truncFixed(ts, size, TruncOrigin(f))
	}
	return truncMonths(f, ts)
}

func TruncOrigin(f Field) int64 {
	if f == FieldWeek {
		return weekOrigin
	}
	return 0
}

func truncFixed(ts, size, origin int64) int64 {
	m := (ts - origin) % size
	if m < 0 {
		m += size
	}
	return ts - m
}

func truncMonths(f Field, ts int64) int64 {
	day, _ := dayOf(ts)
	y, m, _ := CivilDate(day)
	switch f {
	case FieldMonth:
	case FieldQuarter:
		m = (m-1)/3*3 + 1
	default:
		m, y = 1, truncYear(f, y)
	}
	return dayNumber(y, m, 1) * MicrosPerDay
}

// truncYear is the first year of a decade, century or millennium; the last two
// begin with year 1.
func truncYear(f Field, y int64) int64 {
	switch f {
	case FieldDecade:
		return floorDiv(y, 10) * 10
	case FieldCentury:
		return floorDiv(y-1, 100)*100 + 1
	case FieldMillennium:
		return floorDiv(y-1, 1000)*1000 + 1
	}
	return y
}

// truncZoned truncates an instant to a unit in the local time of loc.
func truncZoned(f Field, ts int64, loc *time.Location) int64 {
	if loc == time.UTC || !finite(ts) {
		return truncLocal(f, ts)
	}
	local := toLocal(loc, ts)
	cut := truncLocal(f, local)
	if f < FieldDay {
		return ts - (local - cut)
	}
	return fromLocal(loc, cut)
}

func registerDateTime(r *registry) {
	registerNow(r)
	r.vec("date_trunc(text,timestamp) timestamp", dateTrunc(schema.Timestamp))
	r.vec("date_trunc(text,timestamptz) timestamptz stable", dateTrunc(schema.TimestampTZ))
	r.vec("date_trunc(text,timestamptz,text) timestamptz stable", dateTrunc(schema.TimestampTZ))
	r.row("date_trunc(text,interval) interval", truncIntervalRow)
	r.vec("date_bin(interval,timestamp,timestamp) timestamp", dateBin(schema.Timestamp))
	r.vec("date_bin(interval,timestamptz,timestamptz) timestamptz", dateBin(schema.TimestampTZ))
	r.row("timezone(text,timestamp) timestamptz", func(c *call, i int) error { return atZone(c, i, fromLocal) })
	r.row("timezone(text,timestamptz) timestamp", func(c *call, i int) error { return atZone(c, i, toLocal) })
	r.row("timezone(interval,timestamp) timestamptz", func(c *call, i int) error { return atOffset(c, i, -1) })
	r.row("timezone(interval,timestamptz) timestamp", func(c *call, i int) error { return atOffset(c, i, 1) })
	for _, t := range []string{"date", "timestamp", "timestamptz", "interval"} {
		r.row("isfinite("+t+") bool", isFinite)
	}
	registerExtract(r)
}

func registerNow(r *registry) {
	now := func(c *call, i int) error { return c.PutInt64(c.ctx.NowMicros) }
	for _, name := range []string{"now", "current_timestamp", "transaction_timestamp", "statement_timestamp"} {
		r.row(name+"() timestamptz stable", now)
	}
	r.row("clock_timestamp() timestamptz stable", now)
	r.row("localtimestamp() timestamp stable", func(c *call, i int) error { return nowLocal(c, c.PutInt64) })
	r.row("current_date() date stable", func(c *call, i int) error {
		return nowLocal(c, func(ts int64) error { return c.PutInt32(TimestampToDate(ts)) })
	})
	timeOnly := func(c *call, i int) error {
		return nowLocal(c, func(ts int64) error {
			_, us := dayOf(ts)
			return c.PutInt64(us)
		})
	}
	r.row("localtime() time stable", timeOnly)
	r.row("current_time() time stable", timeOnly)
	r.row("timeofday() text stable", func(c *call, i int) error {
		return c.putStr(time.UnixMicro(c.ctx.NowMicros).UTC().Format("Mon Jan 02 15:04:05.000000 2006 UTC"))
	})
}

func nowLocal(c *call, put func(int64) error) error {
	loc, err := sessionZone(c.ctx)
	if err != nil {
		return err
	}
	return put(toLocal(loc, c.ctx.NowMicros))
}

// dateTrunc truncates a whole vector when unit and zone are constant.
func dateTrunc(t schema.Type) evalFunc {
	return func(ctx *Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(t)
		if args[0].Const && (len(args) < 3 || args[2].Const) && !args[0].IsNull(0) {
			f, loc, err := truncSpec(ctx, args, t, 0)
			if err != nil {
				out.Resize(n) // The error is not raised if no row is live.
				return ErrorIfLive(args, sel, n, err, func(int) bool { return true })
			}
			truncVector(f, loc, args[1], n, out)
			return nil
		}
		for i := range n {
			if !IsLive(args, sel, i) {
				out.AppendNull()
				continue
			}
			f, loc, err := truncSpec(ctx, args, t, i)
			if err != nil {
				return err
			}
			out.Int64s = append(out.Int64s, truncZoned(f, args[1].Int64s[RowIndex(args[1], i)], loc))
			out.N++
		}
		return nil
	}
}

// truncSpec reads unit and zone of row i.
func truncSpec(ctx *Context, args []*column.Vector, t schema.Type, i int) (Field, *time.Location, error) {
	name := string(args[0].Bytes(i))
	f := FieldsByName[strings.ToLower(name)]
	if f == 0 || f > FieldMillennium {
		return 0, nil, badUnit(name, t)
	}
	loc, err := zoneIf(ctx, t.ID == schema.TypeTimestampTZ)
	if len(args) > 2 {
		if args[2].IsNull(i) {
			return f, time.UTC, nil
		}
		loc, err = LoadZone(string(args[2].Bytes(i)))
	}
	return f, loc, err
}

// truncVector is the hot loop of date_trunc. Fixed-length units in UTC need only a modulo.
func truncVector(f Field, loc *time.Location, v *column.Vector, n int, out *column.Vector) {
	out.Resize(n)
	dst, s := out.Int64s, Stride(v)
	size, fixed := truncSizes[f]
	if loc == time.UTC && fixed {
		origin := TruncOrigin(f)
		for i := range dst {
			ts := v.Int64s[i*s]
			if !finite(ts) {
				dst[i] = ts
				continue
			}
			dst[i] = truncFixed(ts, size, origin)
		}
		return
	}
	t := truncCursor{Unit: f, zone: zoneCursor{loc: loc}}
	for i := range dst {
		dst[i] = t.Trunc(v.Int64s[i*s])
	}
}

// truncCursor truncates mostly sequential timestamps. It caches the bounds of the last unit, so
// that timestamps within it need no calendar arithmetic.
type truncCursor struct {
	Unit   Field
	zone   zoneCursor
	lo, hi int64 // local bounds of the cached unit (a day or longer); initially empty
}

func (t *truncCursor) Trunc(ts int64) int64 {
	if !finite(ts) {
		return ts
	}
	off := int64(0)
	if t.zone.loc != time.UTC {
		off = t.zone.at(ts) * MicrosPerSecond
	}
	local := ts + off
	if t.Unit < FieldDay {
		return ts - (local - truncLocal(t.Unit, local))
	}
	if local < t.lo || local >= t.hi {
		t.lo = truncLocal(t.Unit, local)
		t.hi = nextUnit(t.Unit, t.lo)
	}
	start := t.lo - off
	if t.zone.loc == time.UTC || start >= t.zone.lo && start < t.zone.hi {
		return start
	}
	return fromLocal(t.zone.loc, t.lo)
}

// nextUnit is the beginning of the unit after the one that begins at lo.
func nextUnit(f Field, lo int64) int64 {
	if size, ok := truncSizes[f]; ok {
		return lo + size
	}
	months := map[Field]int64{FieldMonth: 1, FieldQuarter: 3, FieldYear: 12, FieldDecade: 120, FieldCentury: 1200}[f]
	if months == 0 {
		months = 12000
	}
	day, _ := dayOf(lo)
	next := addMonths(day, months)
	if next > MaxTimestamp/MicrosPerDay {
		return MaxTimestamp
	}
	return next * MicrosPerDay
}

func truncIntervalRow(c *call, i int) error {
	name := c.str(0, i)
	f := FieldsByName[strings.ToLower(name)]
	if f == 0 || f > FieldMillennium || f == FieldWeek {
		return badUnit(name, schema.Interval)
	}
	iv := c.Interval(1, i)
	months := map[Field]int32{FieldQuarter: 3, FieldYear: 12, FieldDecade: 120, FieldCentury: 1200, FieldMillennium: 12000}
	switch {
	case f < FieldDay:
		iv.Micros -= iv.Micros % truncSizes[f]
	case f == FieldDay:
		iv.Micros = 0
	case f == FieldMonth:
		iv.Days, iv.Micros = 0, 0
	default:
		iv.Days, iv.Micros = 0, 0
		iv.Months -= iv.Months % months[f]
	}
	return c.PutInterval(iv)
}

var (
	errBinMonths = sqlerr.New(sqlerr.FeatureNotSupported, "timestamps cannot be binned into intervals containing months or years")
	errBinStride = sqlerr.New(sqlerr.DatetimeOverflow, "stride must be greater than zero")
)

// dateBin puts timestamps into bins of a stride counted from an origin.
func dateBin(t schema.Type) evalFunc {
	return func(_ *Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(t)
		out.Resize(n)
		stride, ts, origin := args[0], args[1], args[2]
		ss, st, so := Stride(stride), Stride(ts), Stride(origin)
		for i := range out.Int64s {
			iv := stride.Intervals[i*ss]
			size := int64(iv.Days)*MicrosPerDay + iv.Micros
			if (iv.Months != 0 || size <= 0) && IsLive(args, sel, i) {
				return binError(iv)
			}
			x := ts.Int64s[i*st]
			if size > 0 && finite(x) {
				x = truncFixed(x, size, origin.Int64s[i*so])
			}
			out.Int64s[i] = x
		}
		return nil
	}
}

func binError(iv column.Interval) error {
	if iv.Months != 0 {
		return errBinMonths
	}
	return errBinStride
}

// atZone is AT TIME ZONE with a zone name.
func atZone(c *call, i int, shift func(*time.Location, int64) int64) error {
	loc, err := memoize(c, func() (*time.Location, error) { return LoadZone(c.str(0, i)) }, 0)
	if err != nil {
		return err
	}
	ts, err := CheckTimestamp(shift(loc, c.Int64(1, i)))
	c.PutInt64(ts)
	return err
}

// atOffset is AT TIME ZONE with an interval.
func atOffset(c *call, i int, sign int64) error {
	iv, ts := c.Interval(0, i), c.Int64(1, i)
	if iv.Months != 0 || iv.Days != 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "interval time zone %q must not include months or days", string(appendInterval(nil, IntervalPostgres, iv)))
	}
	if finite(ts) {
		ts += sign * iv.Micros
	}
	return c.PutInt64(ts)
}

func isFinite(c *call, i int) error {
	switch v := c.args[0]; v.Kind() {
	case schema.KindInt32:
		d := c.Int32(0, i)
		return c.putBool(d != dateInfinity && d != DateNegInfinity)
	case schema.KindInt64:
		return c.putBool(finite(c.Int64(0, i)))
	}
	return c.putBool(true)
}
