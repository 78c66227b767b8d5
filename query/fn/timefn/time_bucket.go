package timefn

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// GapBucket is the name of the time_bucket variant that also produces a row for each empty bucket.
const GapBucket = "time_bucket_gapfill"

// registerTimeBucket registers time_bucket(width, t), which returns the start of the bucket that
// contains t. Weekly buckets start on Monday, and monthly buckets on the first of the month.
func registerTimeBucket(r *fn.Registry) {
	for _, t := range []schema.Type{schema.Timestamp, schema.TimestampTZ, schema.Date, schema.Int32, schema.Int64} {
		name, width := map[schema.TypeID]string{
			schema.TypeTimestamp:   "timestamp",
			schema.TypeTimestampTZ: "timestamptz",
			schema.TypeDate:        "date",
			schema.TypeInt32:       "int4",
			schema.TypeInt64:       "int8",
		}[t.ID], "interval"
		if t.IsInteger() {
			width = name
		}
		r.Vec("time_bucket("+width+","+name+") "+name, timeBucket(t))
		r.Vec(GapBucket+"("+width+","+name+") "+name, timeBucket(t))
		r.Vec(GapBucket+"("+width+","+name+","+name+","+name+") "+name, timeBucket(t))
	}
}

// Buckets divides timestamps, dates or integers into buckets of equal width.
type Buckets struct {
	// size is the bucket width, and origin is the point to which buckets are aligned. Both are in
	// days for dates and in microseconds for timestamps.
	size, origin int64
	months       int64 // width of calendar buckets, for which size is 0
	unit         int64 // one day: 1 for dates, MicrosPerDay for timestamps, 0 for integers
}

// NewBuckets returns buckets for values of type t. The width is an integer if t is an integer type,
// and an interval otherwise.
func NewBuckets(width column.Value, t schema.Type) (Buckets, error) {
	const monday = 10959 // 2000-01-03, in days since 1970-01-01
	b := Buckets{size: width.I}
	if !t.IsInteger() {
		b.unit = pgtime.MicrosPerDay
		if t.ID == schema.TypeDate {
			b.unit = 1
		}
		b.origin = monday * b.unit
		us := int64(width.Iv.Days)*pgtime.MicrosPerDay + width.Iv.Micros
		b.months, b.size = int64(width.Iv.Months), us/(pgtime.MicrosPerDay/b.unit)
		if b.months != 0 && us != 0 {
			return b, sqlerr.New(sqlerr.InvalidParameter, "month intervals cannot have day or time component")
		}
		if us%(pgtime.MicrosPerDay/b.unit) != 0 {
			return b, sqlerr.New(sqlerr.InvalidParameter, "the bucket width for dates must be a whole number of days")
		}
	}
	if b.size < 0 || b.months < 0 || b.size == 0 && b.months == 0 {
		return b, sqlerr.New(sqlerr.InvalidParameter, "period must be greater than 0")
	}
	return b, nil
}

// Start returns the start of the bucket that contains x.
func (b *Buckets) Start(x int64) int64 {
	if b.unit != 0 && !pgtime.Finite(x) || b.unit == 1 && (x == int64(pgtime.DateInfinity) || x == int64(pgtime.DateNegInfinity)) {
		return x
	}
	if b.months == 0 {
		return pgtime.TruncFixed(x, b.size, b.origin)
	}
	y, m, _ := pgtime.CivilDate(pgtime.FloorDiv(x, b.unit))
	return b.month(pgtime.FloorDiv((y-2000)*12+int64(m-1), b.months) * b.months)
}

// Next returns the start of the bucket that follows the one that begins at start.
func (b *Buckets) Next(start int64) int64 {
	if b.months == 0 {
		return start + b.size
	}
	return pgtime.AddMonths(pgtime.FloorDiv(start, b.unit), b.months) * b.unit
}

// month returns the start of month n, where month 0 is January 2000.
func (b *Buckets) month(n int64) int64 {
	year := pgtime.FloorDiv(n, 12)
	return pgtime.DayNumber(2000+year, int(n-12*year)+1, 1) * b.unit
}

func timeBucket(t schema.Type) fn.EvalFunc {
	return func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(t)
		out.Resize(n)
		width, v := args[0], args[1]
		var b Buckets
		have := -1 // the row that supplied the bucket width of b
		for i := range n {
			if !fn.IsLive(args, sel, i) {
				continue
			}
			if have < 0 || !width.Const {
				var err error
				if b, err = NewBuckets(width.Value(i), t); err != nil {
					return err
				}
				have = i
			}
			var wrapped bool
			if v.Kind() == schema.KindInt32 {
				start := b.Start(int64(v.Int32s[fn.RowIndex(v, i)]))
				out.Int32s[i], wrapped = int32(start), start < math.MinInt32
			} else {
				x := v.Int64s[fn.RowIndex(v, i)]
				out.Int64s[i] = b.Start(x)
				wrapped = out.Int64s[i] > x
			}
			if wrapped {
				return sqlerr.New(sqlerr.DatetimeOverflow, "the start of the time bucket is out of range for type %s", t)
			}
		}
		return nil
	}
}
