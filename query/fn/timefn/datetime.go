package timefn

import (
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

func badUnit(name string, t schema.Type) error {
	if f := pgtime.FieldsByName[strings.ToLower(name)]; f != 0 && (f <= pgtime.FieldMillennium || f >= pgtime.FieldZone) {
		return sqlerr.New(sqlerr.FeatureNotSupported, "unit %q not supported for type %s", name, pgtype.Unmodified(t))
	}
	return sqlerr.New(sqlerr.InvalidParameter, "unit %q not recognized for type %s", name, pgtype.Unmodified(t))
}

func registerDateTime(r *fn.Registry) {
	registerNow(r)
	r.Vec("date_trunc(text,timestamp) timestamp", dateTrunc(schema.Timestamp))
	r.Vec("date_trunc(text,timestamptz) timestamptz stable", dateTrunc(schema.TimestampTZ))
	r.Vec("date_trunc(text,timestamptz,text) timestamptz stable", dateTrunc(schema.TimestampTZ))
	r.Row("date_trunc(text,interval) interval", truncIntervalRow)
	r.Vec("date_bin(interval,timestamp,timestamp) timestamp", dateBin(schema.Timestamp))
	r.Vec("date_bin(interval,timestamptz,timestamptz) timestamptz", dateBin(schema.TimestampTZ))
	r.Row("timezone(text,timestamp) timestamptz", func(c *fn.Call, i int) error { return atZone(c, i, pgtime.FromLocal) })
	r.Row("timezone(text,timestamptz) timestamp", func(c *fn.Call, i int) error { return atZone(c, i, pgtime.ToLocal) })
	r.Row("timezone(interval,timestamp) timestamptz", func(c *fn.Call, i int) error { return atOffset(c, i, -1) })
	r.Row("timezone(interval,timestamptz) timestamp", func(c *fn.Call, i int) error { return atOffset(c, i, 1) })
	for _, t := range []string{"date", "timestamp", "timestamptz", "interval"} {
		r.Row("isfinite("+t+") bool", isFinite)
	}
	registerExtract(r)
}

func registerNow(r *fn.Registry) {
	now := func(c *fn.Call, i int) error { return c.PutInt64(c.Ctx.NowMicros) }
	for _, name := range []string{"now", "current_timestamp", "transaction_timestamp", "statement_timestamp"} {
		r.Row(name+"() timestamptz stable", now)
	}
	r.Row("clock_timestamp() timestamptz stable", now)
	r.Row("localtimestamp() timestamp stable", func(c *fn.Call, i int) error { return nowLocal(c, c.PutInt64) })
	r.Row("current_date() date stable", func(c *fn.Call, i int) error {
		return nowLocal(c, func(ts int64) error { return c.PutInt32(pgtime.TimestampToDate(ts)) })
	})
	timeOnly := func(c *fn.Call, i int) error {
		return nowLocal(c, func(ts int64) error {
			_, us := pgtime.DayOf(ts)
			return c.PutInt64(us)
		})
	}
	r.Row("localtime() time stable", timeOnly)
	r.Row("current_time() time stable", timeOnly)
	r.Row("timeofday() text stable", func(c *fn.Call, i int) error {
		return c.PutStr(time.UnixMicro(c.Ctx.NowMicros).UTC().Format("Mon Jan 02 15:04:05.000000 2006 UTC"))
	})
}

func nowLocal(c *fn.Call, put func(int64) error) error {
	loc, err := fn.SessionZone(c.Ctx)
	if err != nil {
		return err
	}
	return put(pgtime.ToLocal(loc, c.Ctx.NowMicros))
}

var (
	errBinMonths = sqlerr.New(sqlerr.FeatureNotSupported, "timestamps cannot be binned into intervals containing months or years")
	errBinStride = sqlerr.New(sqlerr.DatetimeOverflow, "stride must be greater than zero")
)

// dateBin implements date_bin(stride, timestamp, origin).
func dateBin(t schema.Type) fn.EvalFunc {
	return func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(t)
		out.Resize(n)
		stride, ts, origin := args[0], args[1], args[2]
		ss, st, so := fn.Stride(stride), fn.Stride(ts), fn.Stride(origin)
		for i := range out.Int64s {
			iv := stride.Intervals[i*ss]
			size := int64(iv.Days)*pgtime.MicrosPerDay + iv.Micros
			if (iv.Months != 0 || size <= 0) && fn.IsLive(args, sel, i) {
				return binError(iv)
			}
			x := ts.Int64s[i*st]
			if size > 0 && pgtime.Finite(x) {
				x = pgtime.TruncFixed(x, size, origin.Int64s[i*so])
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

// atZone implements AT TIME ZONE with a zone name.
func atZone(c *fn.Call, i int, shift func(*time.Location, int64) int64) error {
	loc, err := fn.Memoize(c, func() (*time.Location, error) { return pgtime.LoadZone(c.Str(0, i)) }, 0)
	if err != nil {
		return err
	}
	ts, err := pgtime.CheckTimestamp(shift(loc, c.Int64(1, i)))
	c.PutInt64(ts)
	return err
}

// atOffset implements AT TIME ZONE with a UTC offset that is given as an interval.
func atOffset(c *fn.Call, i int, sign int64) error {
	iv, ts := c.Interval(0, i), c.Int64(1, i)
	if iv.Months != 0 || iv.Days != 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "interval time zone %q must not include months or days",
			string(textio.AppendInterval(nil, pgtype.IntervalPostgres, iv)))
	}
	if pgtime.Finite(ts) {
		ts += sign * iv.Micros
	}
	return c.PutInt64(ts)
}

func isFinite(c *fn.Call, i int) error {
	switch v := c.Args[0]; v.Kind() {
	case schema.KindInt32:
		d := c.Int32(0, i)
		return c.PutBool(d != pgtime.DateInfinity && d != pgtime.DateNegInfinity)
	case schema.KindInt64:
		return c.PutBool(pgtime.Finite(c.Int64(0, i)))
	}
	return c.PutBool(true)
}

// registerTimePrecision registers OVERLAPS, and the functions that round fractional seconds for
// timestamp(0) or CURRENT_TIME(3).
func registerTimePrecision(r *fn.Registry) {
	for _, t := range []string{"time", "timestamp", "timestamptz"} {
		r.Row(t+"("+t+",int4) "+t, func(c *fn.Call, i int) error {
			return c.PutInt64(pgtime.RoundMicros(c.Int64(0, i), c.Int32(1, i), pgtime.RoundingOriginOf(c.Args[0].Type)))
		})
	}
	r.Row("timetz(timetz,int4) timetz", func(c *fn.Call, i int) error {
		local, east := pgtime.TimeTZ(c.Bytes(0, i))
		return c.PutBytes(pgtime.AppendTimeTZ(nil, pgtime.RoundMicros(local, c.Int32(1, i), 0), east))
	})
	for _, t := range []string{"time", "timestamp", "timestamptz"} {
		r.Row("overlaps("+t+","+t+","+t+","+t+") bool null", overlapsRow)
	}
}

// overlapsRow implements OVERLAPS. The endpoints of a period may be in either order, and the result
// can be known even if one is NULL.
func overlapsRow(c *fn.Call, i int) error {
	type end struct {
		at    int64
		known bool
	}
	at := func(k int) end { return end{c.Args[k].Value(i).I, !c.IsNull(k, i)} }
	period := func(a, b end) (from, to end, ok bool) {
		if !a.known || b.known && b.at < a.at {
			a, b = b, a
		}
		return a, b, a.known
	}
	s1, e1, ok1 := period(at(0), at(1))
	s2, e2, ok2 := period(at(2), at(3))
	if !ok1 || !ok2 {
		return c.PutNull()
	}
	if s2.at > s1.at {
		s1, e1, s2, e2 = s2, e2, s1, e1
	}
	switch {
	case s1.at == s2.at:
		if !e1.known || !e2.known {
			return c.PutNull()
		}
		return c.PutBool(true)
	case !e2.known: // period 1 starts later, and the end of period 2 is unknown
		return c.PutNull()
	case s1.at < e2.at:
		return c.PutBool(true)
	}
	if !e1.known {
		return c.PutNull()
	}
	return c.PutBool(false)
}
