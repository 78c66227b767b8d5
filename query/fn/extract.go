package fn

import (
	"math"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// registerExtract registers EXTRACT, which returns numeric, and date_part, which returns float8.
func registerExtract(r *registry) {
	for _, t := range []string{"date", "timestamp", "timestamptz", "time", "timetz", "interval"} {
		flags := ""
		if t == "timestamptz" {
			flags = " stable"
		}
		get := fieldReader(mustType(t))
		extract := r.row("extract(text,"+t+") numeric"+flags, func(c *call, i int) error {
			x, scale, state, err := get(c, i)
			switch {
			case err != nil:
				return err
			case state == stateNull:
				return c.PutNull()
			case state != 0:
				c.out.AppendNumeric(column.Special(math.Inf(int(state))))
				return nil
			}
			return c.PutDecimal(column.DecimalFromInt64(x, scale))
		})
		if t == "timestamp" {
			extract.Scaled = scaledField
		}
		r.row("date_part(text,"+t+") float8"+flags, func(c *call, i int) error {
			x, scale, state, err := get(c, i)
			switch {
			case err != nil:
				return err
			case state == stateNull:
				return c.PutNull()
			case state != 0:
				return c.PutFloat64(math.Inf(int(state)))
			}
			return c.PutFloat64(float64(x) / powersOfTen[scale])
		})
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
	case FieldMicro:
		return 0, MicrosPerMinute - 1, 0, true
	case FieldMilli:
		return 0, MicrosPerMinute - 1, 3, true
	case FieldSecond:
		return 0, MicrosPerMinute - 1, 6, true
	case FieldMinute:
		return 0, 59, 0, true
	case FieldHour:
		return 0, 24, 0, true // a time can be 24:00
	case FieldDow, FieldISODow:
		return 0, 7, 0, true
	case FieldDay:
		return 1, 31, 0, true
	case FieldWeek:
		return 1, 53, 0, true
	case FieldMonth:
		return 1, 12, 0, true
	case FieldQuarter:
		return 1, 4, 0, true
	case FieldDoy:
		return 1, 366, 0, true
	}
	return 0, 0, 0, false
}

// scaledField is Func.Scaled of EXTRACT. It handles cyclic fields of finite timestamps.
func scaledField(args []*column.Vector, n int, out *column.Vector) bool {
	times := args[1]
	if !args[0].Const || times.Const || times.Type.ID != schema.TypeTimestamp {
		return false
	}
	f, err := fieldOf(string(args[0].Bytes(0)), times.Type)
	_, _, scale, ok := FieldRange(string(args[0].Bytes(0)), times.Type)
	if err != nil || !ok {
		return false
	}
	out.Reset(schema.ScaledNumeric(scale))
	out.Resize(n)
	for i, ts := range times.Int64s[:n] {
		if !finite(ts) {
			return false
		}
		switch f {
		case FieldMinute:
			out.Int64s[i] = floorMod(ts, MicrosPerHour) / MicrosPerMinute
		case FieldHour:
			out.Int64s[i] = floorMod(ts, 24*MicrosPerHour) / MicrosPerHour
		default:
			out.Int64s[i], _ = timestampField(f, ts, 0)
		}
	}
	return true
}

// fieldState describes a field of an infinite timestamp: stateNull, or ±1 for an infinity. It is 0
// for an ordinary value.
type fieldState int

const stateNull fieldState = 2

// fieldFunc computes a field of row i as x × 10^-scale.
type fieldFunc func(c *call, i int) (x int64, scale uint8, state fieldState, err error)

// maxEpochDays is a number of days whose microseconds certainly fit into 64 bits.
const maxEpochDays = 290_000 * 365.25

// fieldReader returns the extraction for values of a type.
func fieldReader(t schema.Type) fieldFunc {
	return func(c *call, i int) (int64, uint8, fieldState, error) {
		f, err := memoize(c, func() (Field, error) { return fieldOf(c.str(0, i), t) }, 0)
		if err != nil {
			return 0, 0, 0, err
		}
		switch t.ID {
		case schema.TypeTime:
			x, scale := clockField(f, c.Int64(1, i))
			return x, scale, 0, nil
		case schema.TypeTimeTZ:
			local, east := TimeTZ(c.bytes(1, i))
			x, scale := timestampField(f, local, east)
			if f <= FieldHour {
				x, scale = clockField(f, local) // handles 24:00
			}
			return x, scale, 0, nil
		case schema.TypeInterval:
			iv := c.Interval(1, i)
			if days := 30.4375*float64(iv.Months) + float64(iv.Days) + float64(iv.Micros/MicrosPerDay); f == FieldEpoch && math.Abs(days) > maxEpochDays {
				return 0, 0, 0, sqlerr.Unsupported("extracting the epoch of an interval longer than 290,000 years")
			}
			x, scale := intervalField(f, iv)
			return x, scale, 0, nil
		}
		ts, offset, err := timeArg(c, i, t)
		if err != nil {
			return 0, 0, 0, err
		}
		if !finite(ts) {
			return 0, 0, infiniteField(f, ts), nil
		}
		x, scale := timestampField(f, ts, offset)
		if f == FieldEpoch && t.ID == schema.TypeDate {
			x, scale = x/MicrosPerSecond, 0
		}
		return x, scale, 0, nil
	}
}

// timeArg reads argument 1 as a local timestamp with its offset in seconds.
func timeArg(c *call, i int, t schema.Type) (ts, offset int64, err error) {
	if t.ID == schema.TypeDate {
		ts, err = DateToTimestamp(c.Int32(1, i))
		return ts, 0, err
	}
	ts = c.Int64(1, i)
	if t.ID == schema.TypeTimestamp || !finite(ts) {
		return ts, 0, nil
	}
	loc, err := sessionZone(c.ctx)
	if err != nil || loc == time.UTC {
		return ts, 0, err
	}
	offset = offsetAt(loc, ts)
	return ts + offset*MicrosPerSecond, offset, nil
}

// fieldOf looks up a field by name, and rejects it if type t does not have it.
func fieldOf(name string, t schema.Type) (Field, error) {
	f := FieldsByName[strings.ToLower(name)]
	ok := f != 0
	switch t.ID {
	case schema.TypeTime:
		ok = f >= FieldMicro && f <= FieldHour || f == FieldEpoch
	case schema.TypeTimeTZ:
		ok = f >= FieldMicro && f <= FieldHour || f == FieldEpoch || f >= FieldZone
	case schema.TypeInterval:
		ok = f >= FieldMicro && f <= FieldMillennium && f != FieldWeek || f == FieldEpoch
	case schema.TypeDate:
		ok = ok && f >= FieldDay && f < FieldZone
	case schema.TypeTimestamp:
		ok = ok && f < FieldZone
	}
	if !ok {
		return 0, badUnit(name, t)
	}
	return f, nil
}

// infiniteField returns NULL for cyclic fields of an infinite timestamp, and an infinity for
// monotonic ones.
func infiniteField(f Field, ts int64) fieldState {
	switch f {
	case FieldYear, FieldDecade, FieldCentury, FieldMillennium, FieldISOYear, FieldEpoch, FieldJulian:
		if ts == TimestampInfinity {
			return 1
		}
		return -1
	}
	return stateNull
}

// clockField computes the fields of a time of day.
func clockField(f Field, us int64) (int64, uint8) {
	switch f {
	case FieldMicro:
		return us % MicrosPerMinute, 0
	case FieldMilli:
		return us % MicrosPerMinute, 3
	case FieldSecond:
		return us % MicrosPerMinute, 6
	case FieldMinute:
		return us / MicrosPerMinute % 60, 0
	case FieldHour:
		return us / MicrosPerHour, 0
	}
	return us, 6 // epoch
}

// timestampField returns a field of a local timestamp as a value and its decimal scale. offset is
// in seconds east of UTC.
func timestampField(f Field, ts, offset int64) (int64, uint8) {
	if f == FieldEpoch {
		return ts - offset*MicrosPerSecond, 6
	}
	day, us := dayOf(ts)
	if f <= FieldHour {
		return clockField(f, us)
	}
	switch f {
	case FieldDow:
		return int64(weekday(day)), 0
	case FieldISODow:
		return int64((weekday(day)+6)%7 + 1), 0
	case FieldWeek:
		_, w := ISOWeek(day)
		return int64(w), 0
	case FieldISOYear:
		y, _ := ISOWeek(day)
		return displayYear(y), 0
	case FieldJulian:
		if us == 0 {
			return day + 2440588, 0
		}
		return (day+2440588)*1e10 + (us*100+432)/864, 10 // 10^10 units per day of 864 × 10^8 µs
	case FieldZone:
		return offset, 0
	case FieldZoneHour:
		return offset / 3600, 0
	case FieldZoneMinute:
		return offset / 60 % 60, 0
	}
	return dateField(f, day), 0
}

// displayYear converts an astronomical year to SQL's numbering, which has no year 0.
func displayYear(y int64) int64 {
	if y <= 0 {
		return y - 1
	}
	return y
}

func dateField(f Field, day int64) int64 {
	y, m, d := CivilDate(day)
	switch f {
	case FieldDay:
		return int64(d)
	case FieldMonth:
		return int64(m)
	case FieldQuarter:
		return int64((m-1)/3 + 1)
	case FieldDoy:
		return day - dayNumber(y, 1, 1) + 1
	case FieldDecade:
		return floorDiv(y, 10)
	case FieldCentury:
		return displayCount(y, 100)
	case FieldMillennium:
		return displayCount(y, 1000)
	}
	return displayYear(y)
}

// displayCount numbers centuries and millennia, which have no number 0.
func displayCount(y, size int64) int64 {
	if y > 0 {
		return (y + size - 1) / size
	}
	return -((size - 1 - (y - 1)) / size)
}

func intervalField(f Field, iv column.Interval) (int64, uint8) {
	years, months := int64(iv.Months/12), int64(iv.Months%12)
	switch f {
	case FieldHour:
		return iv.Micros / MicrosPerHour, 0
	case FieldDay:
		return int64(iv.Days), 0
	case FieldMonth:
		return months, 0
	case FieldQuarter:
		return months/3 + 1, 0
	case FieldYear:
		return years, 0
	case FieldDecade:
		return years / 10, 0
	case FieldCentury:
		return years / 100, 0
	case FieldMillennium:
		return years / 1000, 0
	case FieldEpoch:
		// A year counts 365.25 days and a month 30.
		secs := years*31557600 + months*30*86400 + int64(iv.Days)*86400
		return secs*MicrosPerSecond + iv.Micros, 6
	}
	return clockField(f, iv.Micros)
}
