package fn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// GapBucket is the function that is TimeBucket and asks for the buckets without rows, too.
const GapBucket = "time_bucket_gapfill"

// registerTimeBucket makes time_bucket(width, t): the beginning of the bucket that t is
// in. Buckets of weeks begin on Mondays, buckets of months with a month.
func registerTimeBucket(r *registry) {
	for _, t := range []schema.Type{schema.Timestamp, schema.TimestampTZ, schema.Date, schema.Int32, schema.Int64} {
		name, width := map[schema.TypeID]string{
			schema.TypeTimestamp: "timestamp", schema.TypeTimestampTZ: "timestamptz", schema.TypeDate: "date", schema.TypeInt32: "int4", schema.TypeInt64: "int8",
		}[t.ID], "interval"
		if t.IsInteger() {
			width = name
		}
		r.vec("time_bucket("+width+","+name+") "+name, timeBucket(t))
		r.vec(GapBucket+"("+width+","+name+") "+name, timeBucket(t))
		r.vec(GapBucket+"("+width+","+name+","+name+","+name+") "+name, timeBucket(t))
	}
}

// Buckets divides times, or whole numbers, into pieces of one width.
type Buckets struct {
	size, origin int64 // in units of the type
	months       int64 // of calendar buckets; size is 0
	unit         int64 // days or microseconds in a day
}

// NewBuckets returns buckets of a width, which is an interval for times.
func NewBuckets(width column.Value, t schema.Type) (Buckets, error) {
	const monday = 10959 // 2000-01-03
	b := Buckets{size: width.I}
	if !t.IsInteger() {
		b.unit = usDay
		if t.ID == schema.TypeDate {
			b.unit = 1
		}
		b.origin = monday * b.unit
		us := int64(width.Iv.Days)*usDay + width.Iv.Micros
		b.months, b.size = int64(width.Iv.Months), us/(usDay/b.unit)
		if b.months != 0 && us != 0 {
			return b, sqlerr.New(sqlerr.InvalidParameter, "month intervals cannot have day or time component")
		}
		if us%(usDay/b.unit) != 0 {
			return b, sqlerr.New(sqlerr.InvalidParameter, "the bucket width for dates must be a whole number of days")
		}
	}
	if b.size < 0 || b.months < 0 || b.size == 0 && b.months == 0 {
		return b, sqlerr.New(sqlerr.InvalidParameter, "period must be greater than 0")
	}
	return b, nil
}

// Start returns the beginning of the bucket that x is in.
func (b *Buckets) Start(x int64) int64 {
	if b.unit != 0 && !finite(x) {
		return x
	}
	if b.months == 0 {
		return truncFixed(x, b.size, b.origin)
	}
	y, m, _ := civil(floorDiv(x, b.unit))
	return b.month(floorDiv((y-2000)*12+int64(m-1), b.months) * b.months)
}

// Next returns the beginning of the bucket after the one that begins at start.
func (b *Buckets) Next(start int64) int64 {
	if b.months == 0 {
		return start + b.size
	}
	return addMonths(floorDiv(start, b.unit), b.months) * b.unit
}

// month returns the beginning of a month, counted from 2000 on.
func (b *Buckets) month(n int64) int64 {
	year := floorDiv(n, 12)
	return dayNumber(2000+year, int(n-12*year)+1, 1) * b.unit
}

func timeBucket(t schema.Type) evalFunc {
	return func(_ *Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(t)
		out.Resize(n)
		width, v := args[0], args[1]
		var b Buckets
		have := -1 // row of the width that b has
		for i := range n {
			if !live(args, sel, i) {
				continue
			}
			if have < 0 || !width.Const {
				var err error
				if b, err = NewBuckets(width.Value(i), t); err != nil {
					return err
				}
				have = i
			}
			if v.Kind() == schema.KindInt32 {
				out.Int32s[i] = int32(b.Start(int64(v.Int32s[at(v, i)])))
			} else {
				out.Int64s[i] = b.Start(v.Int64s[at(v, i)])
			}
		}
		return nil
	}
}
