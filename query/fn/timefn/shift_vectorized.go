package timefn

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// vectorizeShift gives f, which computes timestamp + sign·interval, a fast path for intervals
// of fixed length.
func vectorizeShift(f *fn.Func, sign int64) {
	rowwise := f.Eval
	f.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		if !args[0].Const && args[1].Const && !args[1].IsNull(0) {
			micros, ok := fixedLength(ctx, args[1].Intervals[0], f.Ret)
			if ok && shiftTimestamps(fn.ResetValues[int64](out, f.Ret, n), args[0].Int64s, sign*micros) {
				return nil
			}
		}
		if !args[1].Const && shiftByColumn(ctx, fn.ResetValues[int64](out, f.Ret, n), args, sign, f.Ret) {
			return nil
		}
		return rowwise(ctx, args, n, sel, out)
	}
}

// maxShift limits the intervals that the fast path accepts. The days part and the time part may
// each be at most this many microseconds.
const maxShift = 100_000 * pgtime.MicrosPerDay

// fixedLength returns the microseconds that iv adds to every value of type t, or false if they vary
// or exceed maxShift.
func fixedLength(ctx *fn.Context, iv column.Interval, t schema.Type) (int64, bool) {
	if t.ID == schema.TypeTimestampTZ {
		if zone, err := fn.SessionZone(ctx); err != nil || zone != time.UTC && iv.Days != 0 {
			return 0, false
		}
	}
	days := int64(iv.Days)
	return days*pgtime.MicrosPerDay + iv.Micros,
		iv.Months == 0 && pgtype.AbsUint64(days) <= uint64(maxShift/pgtime.MicrosPerDay) && pgtype.AbsUint64(iv.Micros) <= uint64(maxShift)
}

// shiftTimestamps adds micros to src. It returns false if a timestamp is infinite or so close to
// the end of the range that the addition might fail.
func shiftTimestamps(dst, src []int64, micros int64) bool {
	for i, ts := range src[:len(dst)] {
		if ts < pgtime.MinTimestamp+2*maxShift || ts > pgtime.MaxTimestamp-2*maxShift {
			return false
		}
		dst[i] = ts + micros
	}
	return true
}

// shiftByColumn is like shiftTimestamps, but adds a different interval to each row. It also returns
// false if fixedLength would reject an interval.
func shiftByColumn(ctx *fn.Context, dst []int64, args []*column.Vector, sign int64, t schema.Type) bool {
	times, step := args[0].Int64s, stride(args[0])
	var months int32
	var days, micros uint64 // largest absolute Days and Micros of any interval
	for i, iv := range args[1].Intervals[:len(dst)] {
		ts := times[i*step]
		if ts < pgtime.MinTimestamp+2*maxShift || ts > pgtime.MaxTimestamp-2*maxShift {
			return false
		}
		months, days, micros = months|iv.Months, max(days, pgtype.AbsUint64(int64(iv.Days))), max(micros, pgtype.AbsUint64(iv.Micros))
		dst[i] = ts + sign*(int64(iv.Days)*pgtime.MicrosPerDay+iv.Micros)
	}
	_, ok := fixedLength(ctx, column.Interval{Months: months, Days: int32(days), Micros: int64(micros)}, t)
	return ok
}
