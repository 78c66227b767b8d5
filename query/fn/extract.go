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
				return c.null()
			case state != 0:
				c.out.AppendNumeric(column.Special(math.Inf(int(state))))
				return nil
			}
			return c.putDec(column.DecimalFromInt64(x, scale))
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
				return c.null()
			case state != 0:
				return c.putF64(math.Inf(int(state)))
			}
			return c.putF64(float64(x) / powersOfTen[scale])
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
	case fieldMicro:
		return 0, usMinute - 1, 0, true
	case fieldMilli:
		return 0, usMinute - 1, 3, true
	case fieldSecond:
		return 0, usMinute - 1, 6, true
	case fieldMinute:
		return 0, 59, 0, true
	case fieldHour:
		return 0, 24, 0, true // a time can be 24:00
	case fieldDow, fieldIsoDow:
		return 0, 7, 0, true
	case fieldDay:
		return 1, 31, 0, true
	case fieldWeek:
		return 1, 53, 0, true
	case fieldMonth:
		return 1, 12, 0, true
	case fieldQuarter:
		return 1, 4, 0, true
	case fieldDoy:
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
		case fieldMinute:
			out.Int64s[i] = floorMod(ts, usHour) / usMinute
		case fieldHour:
			out.Int64s[i] = floorMod(ts, 24*usHour) / usHour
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
		f, err := memoize(c, func() (timeField, error) { return fieldOf(c.str(0, i), t) }, 0)
		if err != nil {
			return 0, 0, 0, err
		}
		switch t.ID {
		case schema.TypeTime:
			x, scale := clockField(f, c.i64(1, i))
			return x, scale, 0, nil
		case schema.TypeTimeTZ:
			local, east := TimeTZ(c.bytes(1, i))
			x, scale := timestampField(f, local, east)
			if f <= fieldHour {
				x, scale = clockField(f, local) // handles 24:00
			}
			return x, scale, 0, nil
		case schema.TypeInterval:
			iv := c.iv(1, i)
			if days := 30.4375*float64(iv.Months) + float64(iv.Days) + float64(iv.Micros/usDay); f == fieldEpoch && math.Abs(days) > maxEpochDays {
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
		if f == fieldEpoch && t.ID == schema.TypeDate {
			x, scale = x/usSecond, 0
		}
		return x, scale, 0, nil
	}
}

// timeArg reads argument 1 as a local timestamp with its offset in seconds.
func timeArg(c *call, i int, t schema.Type) (ts, offset int64, err error) {
	if t.ID == schema.TypeDate {
		ts, err = dateToTS(c.i32(1, i))
		return ts, 0, err
	}
	ts = c.i64(1, i)
	if t.ID == schema.TypeTimestamp || !finite(ts) {
		return ts, 0, nil
	}
	loc, err := sessionZone(c.ctx)
	if err != nil || loc == time.UTC {
		return ts, 0, err
	}
	offset = offsetAt(loc, ts)
	return ts + offset*usSecond, offset, nil
}

// fieldOf looks up a field by name, and rejects it if type t does not have it.
func fieldOf(name string, t schema.Type) (timeField, error) {
	f := timeFields[strings.ToLower(name)]
	ok := f != 0
	switch t.ID {
	case schema.TypeTime:
		ok = f >= fieldMicro && f <= fieldHour || f == fieldEpoch
	case schema.TypeTimeTZ:
		ok = f >= fieldMicro && f <= fieldHour || f == fieldEpoch || f >= fieldZone
	case schema.TypeInterval:
		ok = f >= fieldMicro && f <= fieldMillennium && f != fieldWeek || f == fieldEpoch
	case schema.TypeDate:
		ok = ok && f >= fieldDay && f < fieldZone
	case schema.TypeTimestamp:
		ok = ok && f < fieldZone
	}
	if !ok {
		return 0, badUnit(name, t)
	}
	return f, nil
}

// infiniteField returns NULL for cyclic fields of an infinite timestamp, and an infinity for
// monotonic ones.
func infiniteField(f timeField, ts int64) fieldState {
	switch f {
	case fieldYear, fieldDecade, fieldCentury, fieldMillennium, fieldIsoYear, fieldEpoch, fieldJulian:
		if ts == tsInfinity {
			return 1
		}
		return -1
	}
	return stateNull
}

// clockField computes the fields of a time of day.
func clockField(f timeField, us int64) (int64, uint8) {
	switch f {
	case fieldMicro:
		return us % usMinute, 0
	case fieldMilli:
		return us % usMinute, 3
	case fieldSecond:
		return us % usMinute, 6
	case fieldMinute:
		return us / usMinute % 60, 0
	case fieldHour:
		return us / usHour, 0
	}
	return us, 6 // epoch
}

// timestampField returns a field of a local timestamp as a value and its decimal scale. offset is
// in seconds east of UTC.
func timestampField(f timeField, ts, offset int64) (int64, uint8) {
	if f == fieldEpoch {
		return ts - offset*usSecond, 6
	}
	day, us := dayOf(ts)
	if f <= fieldHour {
		return clockField(f, us)
	}
	switch f {
	case fieldDow:
		return int64(weekday(day)), 0
	case fieldIsoDow:
		return int64((weekday(day)+6)%7 + 1), 0
	case fieldWeek:
		_, w := isoWeek(day)
		return int64(w), 0
	case fieldIsoYear:
		y, _ := isoWeek(day)
		return displayYear(y), 0
	case fieldJulian:
		if us == 0 {
			return day + 2440588, 0
		}
		return (day+2440588)*1e10 + (us*100+432)/864, 10 // 10^10 units per day of 864 × 10^8 µs
	case fieldZone:
		return offset, 0
	case fieldZoneHour:
		return offset / 3600, 0
	case fieldZoneMinute:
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

func dateField(f timeField, day int64) int64 {
	y, m, d := civil(day)
	switch f {
	case fieldDay:
		return int64(d)
	case fieldMonth:
		return int64(m)
	case fieldQuarter:
		return int64((m-1)/3 + 1)
	case fieldDoy:
		return day - dayNumber(y, 1, 1) + 1
	case fieldDecade:
		return floorDiv(y, 10)
	case fieldCentury:
		return displayCount(y, 100)
	case fieldMillennium:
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

func intervalField(f timeField, iv column.Interval) (int64, uint8) {
	years, months := int64(iv.Months/12), int64(iv.Months%12)
	switch f {
	case fieldHour:
		return iv.Micros / usHour, 0
	case fieldDay:
		return int64(iv.Days), 0
	case fieldMonth:
		return months, 0
	case fieldQuarter:
		return months/3 + 1, 0
	case fieldYear:
		return years, 0
	case fieldDecade:
		return years / 10, 0
	case fieldCentury:
		return years / 100, 0
	case fieldMillennium:
		return years / 1000, 0
	case fieldEpoch:
		// A year counts 365.25 days and a month 30.
		secs := years*31557600 + months*30*86400 + int64(iv.Days)*86400
		return secs*usSecond + iv.Micros, 6
	}
	return clockField(f, iv.Micros)
}
