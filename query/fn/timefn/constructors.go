package timefn

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// registerDateMake registers the functions that build times from numbers.
func registerDateMake(r *fn.Registry) {
	r.Row("make_date(int4,int4,int4) date", func(c *fn.Call, i int) error {
		day, err := makeDay(c.Int32(0, i), c.Int32(1, i), c.Int32(2, i))
		c.PutInt32(int32(day))
		return err
	})
	r.Row("make_time(int4,int4,float8) time", func(c *fn.Call, i int) error {
		us, err := makeTime(c.Int32(0, i), c.Int32(1, i), c.Float64(2, i))
		c.PutInt64(us)
		return err
	})
	r.Row("make_timestamp(int4,int4,int4,int4,int4,float8) timestamp", func(c *fn.Call, i int) error {
		ts, err := makeTimestamp(c, i)
		c.PutInt64(ts)
		return err
	})
	r.Row("make_timestamptz(int4,int4,int4,int4,int4,float8) timestamptz stable", func(c *fn.Call, i int) error {
		return makeTimestampTZ(c, i, c.Ctx.Zone)
	})
	r.Row("make_timestamptz(int4,int4,int4,int4,int4,float8,text) timestamptz", func(c *fn.Call, i int) error {
		return makeTimestampTZ(c, i, c.Str(6, i))
	})
	registerMakeInterval(r)
	r.Row("to_timestamp(float8) timestamptz", func(c *fn.Call, i int) error {
		ts, err := epochSeconds(c.Float64(0, i))
		c.PutInt64(ts)
		return err
	})
}

func makeDay(y, m, d int32) (int64, error) {
	bad := sqlerr.New(sqlerr.DatetimeOverflow, "date field value out of range: %d-%02d-%02d", y, m, d)
	if y == 0 || m < 1 || m > 12 || d < 1 {
		return 0, bad
	}
	year := int64(y)
	if y < 0 {
		year++
	}
	if int(d) > pgtime.DaysIn(year, int(m)) {
		return 0, bad
	}
	day := pgtime.DayNumber(year, int(m), int(d))
	if day < pgtime.MinDay || day > pgtime.MaxDay {
		return 0, sqlerr.New(sqlerr.DatetimeOverflow, "date out of range: %d-%02d-%02d", y, m, d)
	}
	return day, nil
}

func makeTime(h, m int32, s float64) (int64, error) {
	if h < 0 || m < 0 || m > 59 || !(s >= 0 && s <= 60) || h > 24 || h == 24 && (m > 0 || s > 0) {
		return 0, sqlerr.New(sqlerr.DatetimeOverflow, "time field value out of range: %d:%02d:%02g", h, m, s)
	}
	return int64(h)*pgtime.MicrosPerHour + int64(m)*pgtime.MicrosPerMinute + int64(math.Round(s*float64(pgtime.MicrosPerSecond))), nil
}

func makeTimestamp(c *fn.Call, i int) (int64, error) {
	day, err := makeDay(c.Int32(0, i), c.Int32(1, i), c.Int32(2, i))
	if err != nil {
		return 0, err
	}
	us, err := makeTime(c.Int32(3, i), c.Int32(4, i), c.Float64(5, i))
	if err != nil {
		return 0, err
	}
	if day > pgtime.MaxTimestamp/pgtime.MicrosPerDay {
		return 0, pgtime.ErrTimestampRange
	}
	return day*pgtime.MicrosPerDay + us, nil
}

func makeTimestampTZ(c *fn.Call, i int, zone string) error {
	ts, err := makeTimestamp(c, i)
	if err != nil {
		return err
	}
	// In make_timestamptz, a positive offset such as '+02' means east of Greenwich. Other time zone
	// arguments use the opposite (POSIX) sign.
	if east, ok := pgtime.ParseOffset(zone); ok && len(c.Args) > 6 {
		return c.PutInt64(ts - int64(east)*pgtime.MicrosPerSecond)
	}
	loc, err := pgtime.LoadZone(zone)
	if err != nil {
		return err
	}
	return c.PutInt64(pgtime.FromLocal(loc, ts))
}

// registerMakeInterval registers make_interval for each prefix of its seven arguments: years,
// months, weeks, days, hours, mins, secs.
func registerMakeInterval(r *fn.Registry) {
	types := []string{"int4", "int4", "int4", "int4", "int4", "int4", "float8"}
	for n := range len(types) + 1 {
		sig := "make_interval("
		for k, t := range types[:n] {
			if k > 0 {
				sig += ","
			}
			sig += t
		}
		r.Row(sig+") interval", makeInterval)
	}
}

func makeInterval(c *fn.Call, i int) error {
	get := func(k int) int64 {
		if k >= len(c.Args) {
			return 0
		}
		return int64(c.Int32(k, i))
	}
	secs := 0.0
	if len(c.Args) > 6 {
		secs = c.Float64(6, i)
	}
	months, days := get(0)*12+get(1), get(2)*7+get(3)
	us := get(4)*pgtime.MicrosPerHour + get(5)*pgtime.MicrosPerMinute
	if months != int64(int32(months)) || days != int64(int32(days)) || !(math.Abs(secs) < 9e12) {
		return pgtime.ErrIntervalRange
	}
	return c.PutInterval(column.Interval{
		Months: int32(months), Days: int32(days), Micros: us + int64(math.Round(secs*float64(pgtime.MicrosPerSecond))),
	})
}

// epochSeconds converts seconds since 1970 to a timestamp.
func epochSeconds(s float64) (int64, error) {
	switch {
	case math.IsInf(s, 1):
		return pgtime.TimestampInfinity, nil
	case math.IsInf(s, -1):
		return pgtime.TimestampNegInfinity, nil
	case math.IsNaN(s):
		return 0, sqlerr.New(sqlerr.DatetimeOverflow, "timestamp cannot be NaN")
	case math.Abs(s) > 9.2e12:
		return 0, sqlerr.New(sqlerr.DatetimeOverflow, "timestamp out of range: \"%g\"", s)
	}
	return pgtime.CheckTimestamp(int64(math.RoundToEven(s * float64(pgtime.MicrosPerSecond))))
}
