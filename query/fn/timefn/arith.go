package timefn

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerDateArith registers + - * / among dates, times and intervals.
func registerDateArith(r *fn.Registry) {
	registerDatePlus(r)
	registerTimestampPlus(r)
	registerIntervalArith(r)
	vectorizeDifference(r.Row("-(timestamp,timestamp) interval", diffRow))
	vectorizeDifference(r.Row("-(timestamptz,timestamptz) interval", diffRow))
	r.Row("age(timestamp,timestamp) interval", func(c *fn.Call, i int) error {
		return c.PutInterval(age(c.Int64(0, i), c.Int64(1, i)))
	})
	r.Row("age(timestamptz,timestamptz) interval stable", func(c *fn.Call, i int) error {
		loc, err := fn.SessionZone(c.Ctx)
		if err != nil {
			return err
		}
		return c.PutInterval(age(pgtime.ToLocal(loc, c.Int64(0, i)), pgtime.ToLocal(loc, c.Int64(1, i))))
	})
	r.Row("age(timestamp) interval stable", ageToday)
	r.Row("age(timestamptz) interval stable", ageToday)
}

func registerDatePlus(r *fn.Registry) {
	addDays := func(c *fn.Call, day int32, n int64) error {
		if day == pgtime.DateInfinity || day == pgtime.DateNegInfinity {
			return c.PutInt32(day)
		}
		sum := int64(day) + n
		if sum < pgtime.MinDay || sum > pgtime.MaxDay {
			return sqlerr.New(sqlerr.DatetimeOverflow, "date out of range")
		}
		return c.PutInt32(int32(sum))
	}
	r.Row("+(date,int4) date", func(c *fn.Call, i int) error { return addDays(c, c.Int32(0, i), int64(c.Int32(1, i))) })
	r.Row("+(int4,date) date", func(c *fn.Call, i int) error { return addDays(c, c.Int32(1, i), int64(c.Int32(0, i))) })
	r.Row("-(date,int4) date", func(c *fn.Call, i int) error { return addDays(c, c.Int32(0, i), -int64(c.Int32(1, i))) })
	r.Row("-(date,date) int4", func(c *fn.Call, i int) error {
		a, b := c.Int32(0, i), c.Int32(1, i)
		if a == pgtime.DateInfinity || a == pgtime.DateNegInfinity || b == pgtime.DateInfinity || b == pgtime.DateNegInfinity {
			return sqlerr.New(sqlerr.DatetimeOverflow, "cannot subtract infinite dates")
		}
		return c.PutInt32(a - b)
	})
	dateTime := func(c *fn.Call, day int32, us int64) error {
		ts, err := pgtime.DateToTimestamp(day)
		if err == nil && pgtime.Finite(ts) {
			ts += us
		}
		c.PutInt64(ts)
		return err
	}
	r.Row("+(date,time) timestamp", func(c *fn.Call, i int) error { return dateTime(c, c.Int32(0, i), c.Int64(1, i)) })
	r.Row("+(time,date) timestamp", func(c *fn.Call, i int) error { return dateTime(c, c.Int32(1, i), c.Int64(0, i)) })
	plus := func(c *fn.Call, day int32, iv column.Interval, sign int64) error {
		ts, err := pgtime.DateToTimestamp(day)
		if err != nil {
			return err
		}
		return putShifted(c, time.UTC, ts, iv, sign)
	}
	r.Row("+(date,interval) timestamp", func(c *fn.Call, i int) error { return plus(c, c.Int32(0, i), c.Interval(1, i), 1) })
	r.Row("+(interval,date) timestamp", func(c *fn.Call, i int) error { return plus(c, c.Int32(1, i), c.Interval(0, i), 1) })
	r.Row("-(date,interval) timestamp", func(c *fn.Call, i int) error { return plus(c, c.Int32(0, i), c.Interval(1, i), -1) })
}

func registerTimestampPlus(r *fn.Registry) {
	vectorizeShift(r.Row("+(timestamp,interval) timestamp", func(c *fn.Call, i int) error {
		return putShifted(c, time.UTC, c.Int64(0, i), c.Interval(1, i), 1)
	}), 1)
	r.Row("+(interval,timestamp) timestamp", func(c *fn.Call, i int) error { return putShifted(c, time.UTC, c.Int64(1, i), c.Interval(0, i), 1) })
	vectorizeShift(r.Row("-(timestamp,interval) timestamp", func(c *fn.Call, i int) error {
		return putShifted(c, time.UTC, c.Int64(0, i), c.Interval(1, i), -1)
	}), -1)
	zoned := func(k, iv int, sign int64) fn.RowFunc {
		return func(c *fn.Call, i int) error {
			loc, err := fn.SessionZone(c.Ctx)
			if err != nil {
				return err
			}
			return putShifted(c, loc, c.Int64(k, i), c.Interval(iv, i), sign)
		}
	}
	vectorizeShift(r.Row("+(timestamptz,interval) timestamptz stable", zoned(0, 1, 1)), 1)
	r.Row("+(interval,timestamptz) timestamptz stable", zoned(1, 0, 1))
	vectorizeShift(r.Row("-(timestamptz,interval) timestamptz stable", zoned(0, 1, -1)), -1)
	clock := func(c *fn.Call, us int64, iv column.Interval, sign int64) error {
		us = (us + sign*(iv.Micros%pgtime.MicrosPerDay)) % pgtime.MicrosPerDay
		if us < 0 {
			us += pgtime.MicrosPerDay
		}
		return c.PutInt64(us)
	}
	r.Row("+(time,interval) time", func(c *fn.Call, i int) error { return clock(c, c.Int64(0, i), c.Interval(1, i), 1) })
	r.Row("+(interval,time) time", func(c *fn.Call, i int) error { return clock(c, c.Int64(1, i), c.Interval(0, i), 1) })
	r.Row("-(time,interval) time", func(c *fn.Call, i int) error { return clock(c, c.Int64(0, i), c.Interval(1, i), -1) })
	r.Row("-(time,time) interval", func(c *fn.Call, i int) error {
		return c.PutInterval(column.Interval{Micros: c.Int64(0, i) - c.Int64(1, i)})
	})
}

// putShifted appends ts + sign*iv.
func putShifted(c *fn.Call, loc *time.Location, ts int64, iv column.Interval, sign int64) error {
	ts, err := pgtime.AddInterval(loc, ts, iv, sign)
	c.PutInt64(ts)
	return err
}

// diffRow implements timestamp - timestamp. The result has days and time, but no months.
func diffRow(c *fn.Call, i int) error {
	a, b := c.Int64(0, i), c.Int64(1, i)
	if !pgtime.Finite(a) || !pgtime.Finite(b) {
		return sqlerr.New(sqlerr.DatetimeOverflow, "cannot subtract infinite timestamps")
	}
	if pgtype.SubOverflows(a, b) {
		return pgtime.ErrIntervalRange
	}
	d := a - b
	return c.PutInterval(column.Interval{Days: int32(d / pgtime.MicrosPerDay), Micros: d % pgtime.MicrosPerDay})
}

// age returns a - b in calendar years, months, days and time.
func age(a, b int64) column.Interval {
	if !pgtime.Finite(a) || !pgtime.Finite(b) {
		return column.Interval{}
	}
	neg := a < b
	if neg {
		a, b = b, a
	}
	da, ua := pgtime.DayOf(a)
	db, ub := pgtime.DayOf(b)
	ya, ma, dda := pgtime.CivilDate(da)
	yb, mb, ddb := pgtime.CivilDate(db)
	us, days := ua-ub, int64(dda-ddb)
	months := (ya*12 + int64(ma)) - (yb*12 + int64(mb))
	if us < 0 {
		us += pgtime.MicrosPerDay
		days--
	}
	if days < 0 {
		// Borrow one month, with the length of the earlier timestamp's month.
		days += int64(pgtime.DaysIn(yb, mb))
		months--
	}
	iv := column.Interval{Months: int32(months), Days: int32(days), Micros: us}
	if neg {
		iv = column.Interval{Months: -iv.Months, Days: -iv.Days, Micros: -iv.Micros}
	}
	return iv
}

func ageToday(c *fn.Call, i int) error {
	return nowLocal(c, func(now int64) error {
		ts := c.Int64(0, i)
		if c.Args[0].Type.OID() == 1184 {
			loc, err := fn.SessionZone(c.Ctx)
			if err != nil {
				return err
			}
			ts = pgtime.ToLocal(loc, ts)
		}
		return c.PutInterval(age(pgtime.TruncFixed(now, pgtime.MicrosPerDay, 0), ts))
	})
}

func registerIntervalArith(r *fn.Registry) {
	r.Row("+(interval,interval) interval", func(c *fn.Call, i int) error {
		iv, err := pgtime.AddIntervals(c.Interval(0, i), c.Interval(1, i))
		c.PutInterval(iv)
		return err
	})
	r.Row("-(interval,interval) interval", func(c *fn.Call, i int) error {
		iv, err := pgtime.SubIntervals(c.Interval(0, i), c.Interval(1, i))
		c.PutInterval(iv)
		return err
	})
	vectorizeScaling(r.Row("*(interval,float8) interval", func(c *fn.Call, i int) error {
		return putScaledInterval(c, c.Interval(0, i), c.Float64(1, i), 1)
	}), 1)
	vectorizeScaling(r.Row("*(float8,interval) interval", func(c *fn.Call, i int) error {
		return putScaledInterval(c, c.Interval(1, i), c.Float64(0, i), 1)
	}), 0)
	r.Row("/(interval,float8) interval", func(c *fn.Call, i int) error {
		if c.Float64(1, i) == 0 {
			return pgtype.ErrDivZero
		}
		return putScaledInterval(c, c.Interval(0, i), 1, c.Float64(1, i))
	})
	r.Row("justify_hours(interval) interval", justifyRow((*wideInterval).justifyHours))
	r.Row("justify_days(interval) interval", justifyRow((*wideInterval).justifyDays))
	r.Row("justify_interval(interval) interval", justifyRow((*wideInterval).justify))
	r.Row("interval_to_field(interval,text,int4) interval", intervalToField)
}

// putScaledInterval appends iv * f / d.
func putScaledInterval(c *fn.Call, iv column.Interval, f, d float64) error {
	iv, err := pgtime.ScaleInterval(iv, f, d)
	c.PutInterval(iv)
	return err
}

// wideInterval is an interval whose months and days may exceed 32 bits during a computation.
type wideInterval struct{ months, days, micros int64 }

// narrow returns the interval, or an error if it is out of range.
func (iv *wideInterval) narrow() (column.Interval, error) {
	out := column.Interval{Months: int32(iv.months), Days: int32(iv.days), Micros: iv.micros}
	if int64(out.Months) != iv.months || int64(out.Days) != iv.days {
		return out, pgtime.ErrIntervalRange
	}
	return out, nil
}

func justifyRow(justify func(*wideInterval)) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		in := c.Interval(0, i)
		iv := wideInterval{int64(in.Months), int64(in.Days), in.Micros}
		justify(&iv)
		out, err := iv.narrow()
		if err != nil {
			return err
		}
		return c.PutInterval(out)
	}
}

// carry moves whole multiples of size from low to high, and gives both the same sign.
func carry(high, low *int64, size int64) {
	*high += *low / size
	*low %= size
	switch {
	case *high > 0 && *low < 0:
		*low += size
		*high--
	case *high < 0 && *low > 0:
		*low -= size
		*high++
	}
}

func (iv *wideInterval) justifyHours() { carry(&iv.days, &iv.micros, pgtime.MicrosPerDay) }

func (iv *wideInterval) justifyDays() { carry(&iv.months, &iv.days, 30) }

func (iv *wideInterval) justify() {
	iv.days += 30 * iv.months
	iv.months = 0
	iv.justifyHours()
	iv.justifyDays()
}

// intervalToField implements casts such as INTERVAL DAY TO SECOND(3). It drops the fields that are
// less significant than the field in argument 1, and rounds seconds to the number of digits in
// argument 2.
func intervalToField(c *fn.Call, i int) error {
	iv := c.Interval(0, i)
	switch c.Str(1, i) {
	case "year":
		iv = column.Interval{Months: iv.Months / 12 * 12}
	case "month":
		iv = column.Interval{Months: iv.Months}
	case "day":
		iv.Micros = 0
	case "hour":
		iv.Micros -= iv.Micros % pgtime.MicrosPerHour
	case "minute":
		iv.Micros -= iv.Micros % pgtime.MicrosPerMinute
	default:
		step := int64(pgtype.PowersOfTen[6-min(max(c.Int32(2, i), 0), 6)])
		rest := iv.Micros % step
		away := 2 * rest / step * step
		if iv.Micros -= rest; pgtype.AddOverflows(iv.Micros, away) {
			return pgtime.ErrIntervalRange
		}
		iv.Micros += away
	}
	return c.PutInterval(iv)
}
