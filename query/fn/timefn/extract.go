package timefn

import (
	"math"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerExtract registers EXTRACT, which returns numeric, and date_part, which returns float8.
func registerExtract(r *fn.Registry) {
	for _, t := range []string{"date", "timestamp", "timestamptz", "time", "timetz", "interval"} {
		flags := ""
		if t == "timestamptz" {
			flags = " stable"
		}
		get := fieldReader(pgtype.MustType(t))
		extract := r.Row("extract(text,"+t+") numeric"+flags, func(c *fn.Call, i int) error {
			x, scale, state, err := get(c, i)
			switch {
			case err != nil:
				return err
			case state == stateNull:
				return c.PutNull()
			case state != 0:
				c.Out.AppendNumeric(column.Special(math.Inf(int(state))))
				return nil
			}
			return c.PutDecimal(column.DecimalFromInt64(x, scale))
		})
		if t == "timestamp" || t == "date" {
			extract.Scaled = scaledField
		}
		datePart := r.Row("date_part(text,"+t+") float8"+flags, func(c *fn.Call, i int) error {
			x, scale, state, err := get(c, i)
			switch {
			case err != nil:
				return err
			case state == stateNull:
				return c.PutNull()
			case state != 0:
				return c.PutFloat64(math.Inf(int(state)))
			}
			return c.PutFloat64(float64(x) / pgtype.PowersOfTen[scale])
		})
		if t == "date" || t == "timestamp" || t == "timestamptz" {
			vectorizeField(extract)
			vectorizeField(datePart)
		}
	}
}

// FieldRange returns the bounds of extract(field FROM x) for type t, as integers × 10^-scale. ok
// is false unless the field is cyclic, like hour or month.
func FieldRange(field string, t schema.Type) (least, most int64, scale uint8, ok bool) {
	f, err := fieldOf(field, t)
	if err != nil || t.ID == schema.TypeInterval {
		return 0, 0, 0, false
	}
	switch f {
	case pgtime.FieldMicro:
		return 0, pgtime.MicrosPerMinute - 1, 0, true
	case pgtime.FieldMilli:
		return 0, pgtime.MicrosPerMinute - 1, 3, true
	case pgtime.FieldSecond:
		return 0, pgtime.MicrosPerMinute - 1, 6, true
	case pgtime.FieldMinute:
		return 0, 59, 0, true
	case pgtime.FieldHour:
		return 0, 24, 0, true // a time can be 24:00
	case pgtime.FieldDow, pgtime.FieldISODow:
		return 0, 7, 0, true
	case pgtime.FieldDay:
		return 1, 31, 0, true
	case pgtime.FieldWeek:
		return 1, 53, 0, true
	case pgtime.FieldMonth:
		return 1, 12, 0, true
	case pgtime.FieldQuarter:
		return 1, 4, 0, true
	case pgtime.FieldDoy:
		return 1, 366, 0, true
	}
	return 0, 0, 0, false
}

// fieldState is the result of extracting a field from an infinite timestamp: stateNull for NULL, or
// ±1 for ±Infinity. It is 0 if the timestamp is finite.
type fieldState int

const stateNull fieldState = 2

// fieldFunc computes a field of row i as x × 10^-scale.
type fieldFunc func(c *fn.Call, i int) (x int64, scale uint8, state fieldState, err error)

// maxEpochDays is a number of days whose microseconds certainly fit into 64 bits.
const maxEpochDays = 290_000 * 365.25

// fieldReader returns the function that extracts fields from values of type t.
func fieldReader(t schema.Type) fieldFunc {
	return func(c *fn.Call, i int) (int64, uint8, fieldState, error) {
		f, err := fn.Memoize(c, func() (pgtime.Field, error) { return fieldOf(c.Str(0, i), t) }, 0)
		if err != nil {
			return 0, 0, 0, err
		}
		switch t.ID {
		case schema.TypeTime:
			x, scale := pgtime.ClockField(f, c.Int64(1, i))
			return x, scale, 0, nil
		case schema.TypeTimeTZ:
			local, east := pgtime.TimeTZ(c.Bytes(1, i))
			x, scale := pgtime.TimestampField(f, local, east)
			if f <= pgtime.FieldHour {
				// TimestampField would wrap 24:00 around to 00:00.
				x, scale = pgtime.ClockField(f, local)
			}
			return x, scale, 0, nil
		case schema.TypeInterval:
			iv := c.Interval(1, i)
			if days := 30.4375*float64(iv.Months) + float64(iv.Days) +
				float64(iv.Micros/pgtime.MicrosPerDay); f == pgtime.FieldEpoch && math.Abs(days) > maxEpochDays {
				return 0, 0, 0, sqlerr.Unsupported("extracting the epoch of an interval longer than 290,000 years")
			}
			x, scale := intervalField(f, iv)
			return x, scale, 0, nil
		}
		ts, offset, err := timeArg(c, i, t)
		if err != nil {
			return 0, 0, 0, err
		}
		if !pgtime.Finite(ts) {
			return 0, 0, infiniteField(f, ts), nil
		}
		x, scale := pgtime.TimestampField(f, ts, offset)
		if f == pgtime.FieldEpoch && t.ID == schema.TypeDate {
			x, scale = x/pgtime.MicrosPerSecond, 0
		}
		return x, scale, 0, nil
	}
}

// timeArg reads argument 1 as a local timestamp with its offset in seconds.
func timeArg(c *fn.Call, i int, t schema.Type) (ts, offset int64, err error) {
	if t.ID == schema.TypeDate {
		ts, err = pgtime.DateToTimestamp(c.Int32(1, i))
		return ts, 0, err
	}
	ts = c.Int64(1, i)
	if t.ID == schema.TypeTimestamp || !pgtime.Finite(ts) {
		return ts, 0, nil
	}
	loc, err := fn.SessionZone(c.Ctx)
	if err != nil || loc == time.UTC {
		return ts, 0, err
	}
	offset = pgtime.OffsetAt(loc, ts)
	return ts + offset*pgtime.MicrosPerSecond, offset, nil
}

// fieldOf looks up a field by name, and rejects it if type t does not have it.
func fieldOf(name string, t schema.Type) (pgtime.Field, error) {
	f := pgtime.FieldsByName[strings.ToLower(name)]
	ok := f != 0
	switch t.ID {
	case schema.TypeTime:
		ok = f >= pgtime.FieldMicro && f <= pgtime.FieldHour || f == pgtime.FieldEpoch
	case schema.TypeTimeTZ:
		ok = f >= pgtime.FieldMicro && f <= pgtime.FieldHour || f == pgtime.FieldEpoch || f >= pgtime.FieldZone
	case schema.TypeInterval:
		ok = f >= pgtime.FieldMicro && f <= pgtime.FieldMillennium && f != pgtime.FieldWeek || f == pgtime.FieldEpoch
	case schema.TypeDate:
		ok = ok && f >= pgtime.FieldDay && f < pgtime.FieldZone
	case schema.TypeTimestamp:
		ok = ok && f < pgtime.FieldZone
	}
	if !ok {
		return 0, badUnit(name, t)
	}
	return f, nil
}

// infiniteField returns NULL for cyclic fields of an infinite timestamp, and an infinity for
// monotonic ones.
func infiniteField(f pgtime.Field, ts int64) fieldState {
	switch f {
	case pgtime.FieldYear, pgtime.FieldDecade, pgtime.FieldCentury, pgtime.FieldMillennium, pgtime.FieldISOYear, pgtime.FieldEpoch, pgtime.FieldJulian:
		if ts == pgtime.TimestampInfinity {
			return 1
		}
		return -1
	}
	return stateNull
}

func intervalField(f pgtime.Field, iv column.Interval) (int64, uint8) {
	years, months := int64(iv.Months/12), int64(iv.Months%12)
	switch f {
	case pgtime.FieldHour:
		return iv.Micros / pgtime.MicrosPerHour, 0
	case pgtime.FieldDay:
		return int64(iv.Days), 0
	case pgtime.FieldMonth:
		return months, 0
	case pgtime.FieldQuarter:
		return months/3 + 1, 0
	case pgtime.FieldYear:
		return years, 0
	case pgtime.FieldDecade:
		return years / 10, 0
	case pgtime.FieldCentury:
		return years / 100, 0
	case pgtime.FieldMillennium:
		return years / 1000, 0
	case pgtime.FieldEpoch:
		// A year counts 365.25 days and a month 30.
		secs := years*31557600 + months*30*86400 + int64(iv.Days)*86400
		return secs*pgtime.MicrosPerSecond + iv.Micros, 6
	}
	return pgtime.ClockField(f, iv.Micros)
}
