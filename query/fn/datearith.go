package fn

import (
	"math"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

var errIntervalRange = sqlerr.New(sqlerr.DatetimeOverflow, "interval out of range")

// registerDateArith registers + - * / among dates, times and intervals.
func registerDateArith(r *registry) {
	registerDatePlus(r)
	registerTimestampPlus(r)
	registerIntervalArith(r)
	r.row("-(timestamp,timestamp) interval", diffRow)
	r.row("-(timestamptz,timestamptz) interval", diffRow)
	r.row("age(timestamp,timestamp) interval", func(c *call, i int) error {
		return c.PutInterval(age(c.Int64(0, i), c.Int64(1, i)))
	})
	r.row("age(timestamptz,timestamptz) interval stable", func(c *call, i int) error {
		loc, err := sessionZone(c.ctx)
		if err != nil {
			return err
		}
		return c.PutInterval(age(toLocal(loc, c.Int64(0, i)), toLocal(loc, c.Int64(1, i))))
	})
	r.row("age(timestamp) interval stable", ageToday)
	r.row("age(timestamptz) interval stable", ageToday)
}

func registerDatePlus(r *registry) {
	addDays := func(c *call, day int32, n int64) error {
		if day == dateInfinity || day == DateNegInfinity {
			return c.PutInt32(day)
		}
		sum := int64(day) + n
		if sum < minDay || sum > maxDay {
			return sqlerr.New(sqlerr.DatetimeOverflow, "date out of range")
		}
		return c.PutInt32(int32(sum))
	}
	r.row("+(date,int4) date", func(c *call, i int) error { return addDays(c, c.Int32(0, i), int64(c.Int32(1, i))) })
	r.row("+(int4,date) date", func(c *call, i int) error { return addDays(c, c.Int32(1, i), int64(c.Int32(0, i))) })
	r.row("-(date,int4) date", func(c *call, i int) error { return addDays(c, c.Int32(0, i), -int64(c.Int32(1, i))) })
	r.row("-(date,date) int4", func(c *call, i int) error {
		a, b := c.Int32(0, i), c.Int32(1, i)
		if a == dateInfinity || a == DateNegInfinity || b == dateInfinity || b == DateNegInfinity {
			return sqlerr.New(sqlerr.DatetimeOverflow, "cannot subtract infinite dates")
		}
		return c.PutInt32(a - b)
	})
	dateTime := func(c *call, day int32, us int64) error {
		ts, err := DateToTimestamp(day)
		if err == nil && finite(ts) {
			ts += us
		}
		c.PutInt64(ts)
		return err
	}
	r.row("+(date,time) timestamp", func(c *call, i int) error { return dateTime(c, c.Int32(0, i), c.Int64(1, i)) })
	r.row("+(time,date) timestamp", func(c *call, i int) error { return dateTime(c, c.Int32(1, i), c.Int64(0, i)) })
	plus := func(c *call, day int32, iv column.Interval, sign int64) error {
		ts, err := DateToTimestamp(day)
		if err != nil {
			return err
		}
		return putShifted(c, time.UTC, ts, iv, sign)
	}
	r.row("+(date,interval) timestamp", func(c *call, i int) error { return plus(c, c.Int32(0, i), c.Interval(1, i), 1) })
	r.row("+(interval,date) timestamp", func(c *call, i int) error { return plus(c, c.Int32(1, i), c.Interval(0, i), 1) })
	r.row("-(date,interval) timestamp", func(c *call, i int) error { return plus(c, c.Int32(0, i), c.Interval(1, i), -1) })
}

func registerTimestampPlus(r *registry) {
	r.row("+(timestamp,interval) timestamp", func(c *call, i int) error { return putShifted(c, time.UTC, c.Int64(0, i), c.Interval(1, i), 1) })
	r.row("+(interval,timestamp) timestamp", func(c *call, i int) error { return putShifted(c, time.UTC, c.Int64(1, i), c.Interval(0, i), 1) })
	r.row("-(timestamp,interval) timestamp", func(c *call, i int) error { return putShifted(c, time.UTC, c.Int64(0, i), c.Interval(1, i), -1) })
	zoned := func(k, iv int, sign int64) rowFunc {
		return func(c *call, i int) error {
			loc, err := sessionZone(c.ctx)
			if err != nil {
				return err
			}
			return putShifted(c, loc, c.Int64(k, i), c.Interval(iv, i), sign)
		}
	}
	r.row("+(timestamptz,interval) timestamptz stable", zoned(0, 1, 1))
	r.row("+(interval,timestamptz) timestamptz stable", zoned(1, 0, 1))
	r.row("-(timestamptz,interval) timestamptz stable", zoned(0, 1, -1))
	clock := func(c *call, us int64, iv column.Interval, sign int64) error {
		us = (us + sign*(iv.Micros%MicrosPerDay)) % MicrosPerDay
		if us < 0 {
			us += MicrosPerDay
		}
		return c.PutInt64(us)
	}
	r.row("+(time,interval) time", func(c *call, i int) error { return clock(c, c.Int64(0, i), c.Interval(1, i), 1) })
	r.row("+(interval,time) time", func(c *call, i int) error { return clock(c, c.Int64(1, i), c.Interval(0, i), 1) })
	r.row("-(time,interval) time", func(c *call, i int) error { return clock(c, c.Int64(0, i), c.Interval(1, i), -1) })
	r.row("-(time,time) interval", func(c *call, i int) error {
		return c.PutInterval(column.Interval{Micros: c.Int64(0, i) - c.Int64(1, i)})
	})
}

// putShifted appends ts + sign*iv.
func putShifted(c *call, loc *time.Location, ts int64, iv column.Interval, sign int64) error {
	ts, err := AddInterval(loc, ts, iv, sign)
	c.PutInt64(ts)
	return err
}

// AddInterval returns ts + sign*iv, or an error if that is out of range. Months and days are added in the
// local time of loc, and microseconds as elapsed time.
func AddInterval(loc *time.Location, ts int64, iv column.Interval, sign int64) (int64, error) {
	if !finite(ts) {
		return ts, nil
	}
	if iv.Months != 0 || iv.Days != 0 {
		day, us := dayOf(toLocal(loc, ts))
		if iv.Months != 0 {
			day = addMonths(day, sign*int64(iv.Months))
		}
		day += sign * int64(iv.Days)
		if day > MaxTimestamp/MicrosPerDay && day <= lastPostgresDay {
			return 0, lateTimestampError()
		}
		if day < minDay || day > MaxTimestamp/MicrosPerDay {
			return 0, ErrTimestampRange
		}
		ts = fromLocal(loc, day*MicrosPerDay+us)
	}
	sum := ts + sign*iv.Micros
	if (sum > ts) != (sign*iv.Micros > 0) && iv.Micros != 0 {
		return 0, ErrTimestampRange
	}
	return CheckTimestamp(sum)
}

// diffRow implements timestamp - timestamp. The result has days and time, but no months.
func diffRow(c *call, i int) error {
	a, b := c.Int64(0, i), c.Int64(1, i)
	if !finite(a) || !finite(b) {
		return sqlerr.New(sqlerr.DatetimeOverflow, "cannot subtract infinite timestamps")
	}
	if subOverflows(a, b) {
		return errIntervalRange
	}
	d := a - b
	return c.PutInterval(column.Interval{Days: int32(d / MicrosPerDay), Micros: d % MicrosPerDay})
}

// age returns a - b in calendar years, months, days and time.
func age(a, b int64) column.Interval {
	if !finite(a) || !finite(b) {
		return column.Interval{}
	}
	neg := a < b
	if neg {
		a, b = b, a
	}
	da, ua := dayOf(a)
	db, ub := dayOf(b)
	ya, ma, dda := CivilDate(da)
	yb, mb, ddb := CivilDate(db)
	us, days := ua-ub, int64(dda-ddb)
	months := (ya*12 + int64(ma)) - (yb*12 + int64(mb))
	if us < 0 {
		us += MicrosPerDay
		days--
	}
	if days < 0 {
		days += int64(daysIn(yb, mb)) // borrow the month of the earlier time
		months--
	}
	iv := column.Interval{Months: int32(months), Days: int32(days), Micros: us}
	if neg {
		iv = column.Interval{Months: -iv.Months, Days: -iv.Days, Micros: -iv.Micros}
	}
	return iv
}

func ageToday(c *call, i int) error {
	return nowLocal(c, func(now int64) error {
		ts := c.Int64(0, i)
		if c.args[0].Type.OID() == 1184 {
			loc, err := sessionZone(c.ctx)
			if err != nil {
				return err
			}
			ts = toLocal(loc, ts)
		}
		return c.PutInterval(age(truncFixed(now, MicrosPerDay, 0), ts))
	})
}

func registerIntervalArith(r *registry) {
	r.row("+(interval,interval) interval", func(c *call, i int) error {
		iv, err := addIntervals(c.Interval(0, i), c.Interval(1, i))
		c.PutInterval(iv)
		return err
	})
	r.row("-(interval,interval) interval", func(c *call, i int) error {
		neg, err := negInterval(c.Interval(1, i))
		if err != nil {
			return err
		}
		iv, err := addIntervals(c.Interval(0, i), neg)
		c.PutInterval(iv)
		return err
	})
	r.row("*(interval,float8) interval", func(c *call, i int) error { return putScaledInterval(c, c.Interval(0, i), c.Float64(1, i), 1) })
	r.row("*(float8,interval) interval", func(c *call, i int) error { return putScaledInterval(c, c.Interval(1, i), c.Float64(0, i), 1) })
	r.row("/(interval,float8) interval", func(c *call, i int) error {
		if c.Float64(1, i) == 0 {
			return errDivZero
		}
		return putScaledInterval(c, c.Interval(0, i), 1, c.Float64(1, i))
	})
	r.row("justify_hours(interval) interval", justifyRow((*wideInterval).justifyHours))
	r.row("justify_days(interval) interval", justifyRow((*wideInterval).justifyDays))
	r.row("justify_interval(interval) interval", justifyRow((*wideInterval).justify))
	r.row("interval_to_field(interval,text,int4) interval", intervalToField)
}

func negInterval(iv column.Interval) (column.Interval, error) {
	if iv.Months == math.MinInt32 || iv.Days == math.MinInt32 || iv.Micros == math.MinInt64 {
		return iv, errIntervalRange
	}
	return column.Interval{Months: -iv.Months, Days: -iv.Days, Micros: -iv.Micros}, nil
}

func addIntervals(a, b column.Interval) (column.Interval, error) {
	months, days := int64(a.Months)+int64(b.Months), int64(a.Days)+int64(b.Days)
	if months != int64(int32(months)) || days != int64(int32(days)) || addOverflows(a.Micros, b.Micros) {
		return a, errIntervalRange
	}
	return column.Interval{Months: int32(months), Days: int32(days), Micros: a.Micros + b.Micros}, nil
}

// putScaledInterval multiplies an interval by f and divides it by d: fractions of months become
// days, fractions of days become time.
func putScaledInterval(c *call, iv column.Interval, f, d float64) error {
	months, days := float64(iv.Months)*f/d, float64(iv.Days)*f/d
	us := float64(iv.Micros) * f / d
	if math.IsNaN(f/d) || math.Abs(months) > math.MaxInt32 || math.Abs(days) > math.MaxInt32 || math.Abs(us) > 9.2e18 {
		return errIntervalRange
	}
	out := column.Interval{Months: int32(months), Days: int32(days)}
	// The fraction of months, in days, rounded to microseconds of a day.
	monthDays := cleanFraction((months - float64(out.Months)) * 30)
	seconds := cleanFraction((days - float64(out.Days) + monthDays - math.Trunc(monthDays)) * 86400)
	if math.Abs(seconds) >= 86400 {
		out.Days += int32(seconds / 86400)
		seconds -= math.Trunc(seconds/86400) * 86400
	}
	days = float64(out.Days) + math.Trunc(monthDays)
	if math.Abs(days) > math.MaxInt32 {
		return errIntervalRange
	}
	out.Days = int32(days)
	out.Micros = int64(math.RoundToEven(us + seconds*float64(MicrosPerSecond)))
	return c.PutInterval(out)
}

// wideInterval is an interval whose months and days may exceed 32 bits during a computation.
type wideInterval struct{ months, days, micros int64 }

// narrow returns the interval, or an error if it is out of range.
func (iv *wideInterval) narrow() (column.Interval, error) {
	out := column.Interval{Months: int32(iv.months), Days: int32(iv.days), Micros: iv.micros}
	if int64(out.Months) != iv.months || int64(out.Days) != iv.days {
		return out, errIntervalRange
	}
	return out, nil
}

func justifyRow(justify func(*wideInterval)) rowFunc {
	return func(c *call, i int) error {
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

func (iv *wideInterval) justifyHours() { carry(&iv.days, &iv.micros, MicrosPerDay) }

func (iv *wideInterval) justifyDays() { carry(&iv.months, &iv.days, 30) }

func (iv *wideInterval) justify() {
	iv.days += 30 * iv.months
	iv.months = 0
	iv.justifyHours()
	iv.justifyDays()
}

// intervalToField implements the cast to an interval type with fields and a precision. It drops
// what is less significant than the field in argument 1, and rounds seconds to the number of
// digits in argument 2.
func intervalToField(c *call, i int) error {
	iv := c.Interval(0, i)
	switch c.str(1, i) {
	case "year":
		iv = column.Interval{Months: iv.Months / 12 * 12}
	case "month":
		iv = column.Interval{Months: iv.Months}
	case "day":
		iv.Micros = 0
	case "hour":
		iv.Micros -= iv.Micros % MicrosPerHour
	case "minute":
		iv.Micros -= iv.Micros % MicrosPerMinute
	default:
		step := int64(powersOfTen[6-min(max(c.Int32(2, i), 0), 6)])
		rest := iv.Micros % step
		away := 2 * rest / step * step
		if iv.Micros -= rest; addOverflows(iv.Micros, away) {
			return errIntervalRange
		}
		iv.Micros += away
	}
	return c.PutInterval(iv)
}

// cleanFraction rounds away floating-point error beyond nine decimal places.
func cleanFraction(f float64) float64 { return math.Round(f*1e9) / 1e9 }
