package castfn

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// timeConversion returns the converter between two date, time or interval types, or nil if there is
// none.
func timeConversion(from, to schema.TypeID) converter {
	switch {
	case from == schema.TypeDate && to == schema.TypeTimestamp:
		return castDateToTS(false)
	case from == schema.TypeDate && to == schema.TypeTimestampTZ:
		return castDateToTS(true)
	case from == schema.TypeTimestamp && to == schema.TypeTimestampTZ:
		return castZoned(pgtime.FromLocal)
	case from == schema.TypeTimestampTZ && to == schema.TypeTimestamp:
		return castZoned(pgtime.ToLocal)
	case to == schema.TypeDate && from == schema.TypeTimestamp:
		return castTSToDate(false)
	case to == schema.TypeDate && from == schema.TypeTimestampTZ:
		return castTSToDate(true)
	case to == schema.TypeTime && (from == schema.TypeTimestamp || from == schema.TypeTimestampTZ):
		return castTSToTime(from == schema.TypeTimestampTZ)
	case from == schema.TypeTime && to == schema.TypeInterval:
		return castTimeToInterval
	case from == schema.TypeInterval && to == schema.TypeTime:
		return castIntervalToTime
	}
	return nil
}

// int64s applies f to each selected non-NULL row of src and appends the results.
func (c *castArgs) int64s(src []int64, f func(int64) (int64, error)) error {
	return c.each(func(i int) error {
		x, err := f(src[i])
		c.out.Int64s = append(c.out.Int64s, x)
		c.out.N++
		return err
	})
}

func castZoned(shift func(*time.Location, int64) int64) converter {
	return func(c *castArgs) error {
		loc, err := fn.SessionZone(c.ctx)
		if err != nil {
			return err
		}
		if loc == time.UTC {
			c.out.Int64s = append(c.out.Int64s, c.v.Int64s[:c.v.N]...)
			c.out.N = c.v.N
			return nil
		}
		return c.int64s(c.v.Int64s, func(x int64) (int64, error) {
			shifted := shift(loc, x)
			if pgtime.Finite(shifted) && shifted < pgtime.MinTimestamp {
				// The result is before the earliest timestamp. Report that as unsupported rather
				// than out of range, because PostgreSQL can compare such a timestamp with a
				// timestamptz without converting it.
				return 0, sqlerr.Unsupported("a time zone conversion to a date before November 24, 4714 BC")
			}
			return pgtime.CheckTimestamp(shifted)
		})
	}
}

func castDateToTS(zoned bool) converter {
	return func(c *castArgs) error {
		loc, err := fn.SessionZone(c.ctx)
		if err != nil {
			return err
		}
		return c.each(func(i int) error {
			ts, err := pgtime.DateToTimestamp(c.v.Int32s[i])
			if zoned && err == nil {
				ts = pgtime.FromLocal(loc, ts)
			}
			c.out.Int64s = append(c.out.Int64s, ts)
			c.out.N++
			return err
		})
	}
}

func castTSToDate(zoned bool) converter {
	return func(c *castArgs) error {
		loc, err := fn.ZoneIf(c.ctx, zoned)
		if err != nil {
			return err
		}
		if loc == time.UTC {
			c.out.Resize(c.v.N)
			for i, ts := range c.v.Int64s[:c.v.N] {
				c.out.Int32s[i] = pgtime.TimestampToDate(ts)
			}
			return nil
		}
		return c.each(func(i int) error {
			c.out.Int32s = append(c.out.Int32s, pgtime.TimestampToDate(pgtime.ToLocal(loc, c.v.Int64s[i])))
			c.out.N++
			return nil
		})
	}
}

func castTSToTime(zoned bool) converter {
	return func(c *castArgs) error {
		loc, err := fn.ZoneIf(c.ctx, zoned)
		if err != nil {
			return err
		}
		return c.each(func(i int) error {
			ts := c.v.Int64s[i]
			if !pgtime.Finite(ts) {
				c.out.AppendNull()
				return nil
			}
			_, us := pgtime.DayOf(pgtime.ToLocal(loc, ts))
			c.out.Int64s = append(c.out.Int64s, us)
			c.out.N++
			return nil
		})
	}
}

func castTimeToInterval(c *castArgs) error {
	return c.each(func(i int) error {
		c.out.Intervals = append(c.out.Intervals, column.Interval{Micros: c.v.Int64s[i]})
		c.out.N++
		return nil
	})
}

func castIntervalToTime(c *castArgs) error {
	return c.each(func(i int) error {
		us := c.v.Intervals[i].Micros % pgtime.MicrosPerDay
		if us < 0 {
			us += pgtime.MicrosPerDay
		}
		c.out.Int64s = append(c.out.Int64s, us)
		c.out.N++
		return nil
	})
}

// castTimeTZ converts between timetz, time and timestamptz.
func castTimeTZ(c *castArgs) error {
	zone, err := fn.SessionZone(c.ctx)
	if err != nil {
		return err
	}
	return c.each(func(i int) error {
		if c.v.Type.ID == schema.TypeTimeTZ {
			local, _ := pgtime.TimeTZ(c.v.Bytes(i))
			c.out.Append(column.IntValue(c.to, local))
			return nil
		}
		local, east := c.v.Int64s[i], int64(0)
		if c.v.Type.ID == schema.TypeTimestampTZ {
			_, seconds := time.UnixMicro(local).In(zone).Zone()
			east = int64(seconds)
			local = ((local+east*pgtime.MicrosPerSecond)%pgtime.MicrosPerDay + pgtime.MicrosPerDay) % pgtime.MicrosPerDay
		} else {
			east = fn.ZoneNow(c.ctx, zone)
		}
		c.out.AppendBytes(pgtime.AppendTimeTZ(nil, local, east))
		return nil
	})
}
