package timefn

import (
	"math"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// GapBucket is the name of the time_bucket variant that also produces a row for each empty bucket.
const GapBucket = "time_bucket_gapfill"

// registerTimeBucket registers these functions, which return the start of the bucket that contains t.
// Only a timestamptz takes a zone. The order of the arguments is TimescaleDB's, except that its
// time_bucket_gapfill has no origin.
//
//	time_bucket(width, t [, zone] [, origin])
//	time_bucket_gapfill(width, t [, zone] [, start, finish [, origin]])
func registerTimeBucket(r *fn.Registry) {
	for _, v := range []struct {
		t           schema.Type
		width, name string
		zone        string
	}{
		{schema.Timestamp, "interval", "timestamp", ""},
		{schema.TimestampTZ, "interval", "timestamptz", ""},
		{schema.TimestampTZ, "interval", "timestamptz", ",text"},
		{schema.Date, "interval", "date", ""},
		{schema.Int32, "int4", "int4", ""},
		{schema.Int64, "int8", "int8", ""},
	} {
		signature := func(times int) string {
			return "(" + v.width + "," + v.name + v.zone + strings.Repeat(","+v.name, times) + ") " + v.name
		}
		eval := timeBucket(v.t, v.zone != "")
		r.Vec("time_bucket"+signature(0), eval)
		r.Vec("time_bucket"+signature(1), eval)
		r.Vec(GapBucket+signature(0), eval)
		// start and finish may be NULL.
		r.Vec(GapBucket+signature(2)+" null", eval)
		r.Vec(GapBucket+signature(3)+" null", eval)
	}
}

// BucketArgs names the arguments of time_bucket or time_bucket_gapfill. An omitted one is the zero value.
type BucketArgs[T any] struct{ Width, Time, Zone, Start, Finish, Origin T }

// NameBucketArgs assigns the arguments of a call to their names. zoned says whether the third is text.
func NameBucketArgs[T any](args []T, zoned bool) BucketArgs[T] {
	a, rest := BucketArgs[T]{Width: args[0], Time: args[1]}, args[2:]
	if zoned {
		a.Zone, rest = rest[0], rest[1:]
	}
	if len(rest) >= 2 {
		a.Start, a.Finish, rest = rest[0], rest[1], rest[2:]
	}
	if len(rest) > 0 {
		a.Origin = rest[0]
	}
	return a
}

func timeBucket(t schema.Type, zoned bool) fn.EvalFunc {
	return func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) (err error) {
		out.Reset(t)
		out.Resize(n)
		a := NameBucketArgs(args, zoned)
		strict := slices.DeleteFunc([]*column.Vector{a.Time, a.Width, a.Zone, a.Origin}, func(v *column.Vector) bool { return v == nil })
		varying := slices.ContainsFunc(strict[1:], func(v *column.Vector) bool { return !v.Const })
		var b Buckets
		for i := range n {
			if !fn.IsLive(strict, sel, i) {
				out.SetNull(i)
				continue
			}
			if varying || b.size == 0 && b.months == 0 {
				if b, err = NewBuckets(t, a.Width.Value(i), valueOrNull(a.Zone, i), valueOrNull(a.Origin, i)); err != nil {
					return err
				}
			}
			if row := fn.RowIndex(a.Time, i); a.Time.Kind() == schema.KindInt32 {
				var start int64
				start, err = b.CheckedStart(int64(a.Time.Int32s[row]), t)
				out.Int32s[i] = int32(start)
			} else {
				out.Int64s[i], err = b.CheckedStart(a.Time.Int64s[row], t)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// CheckedStart is like Start, but fails with SQLSTATE 22008 if t, the type of x, cannot hold the result.
func (b *Buckets) CheckedStart(x int64, t schema.Type) (int64, error) {
	start := b.Start(x)
	if start > x || t.ID == schema.TypeInt32 && start < math.MinInt32 || b.unit != 0 && start < min(x, pgtime.MinDay*b.unit) {
		return 0, sqlerr.New(sqlerr.DatetimeOverflow, "the start of the time bucket is out of range for type %s", t)
	}
	return start, nil
}

// valueOrNull returns row i of an optional argument.
func valueOrNull(v *column.Vector, i int) column.Value {
	if v == nil {
		return column.Value{Null: true}
	}
	return v.Value(i)
}
