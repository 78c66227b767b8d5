package timefn

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// vectorizeDifference gives f, which computes timestamp - timestamp, a fast path for timestamps that
// are small enough to rule out infinity and overflow.
func vectorizeDifference(f *fn.Func) {
	const limit = 1 << 61
	rowwise := f.Eval
	f.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		a, b, strideA, strideB := args[0].Int64s, args[1].Int64s, stride(args[0]), stride(args[1])
		dst := resetIntervals(out, n)
		for i := range dst {
			x, y := a[i*strideA], b[i*strideB]
			if uint64(x+limit)|uint64(y+limit) >= 2*limit {
				return rowwise(ctx, args, n, sel, out)
			}
			dst[i] = column.Interval{Days: int32((x - y) / pgtime.MicrosPerDay), Micros: (x - y) % pgtime.MicrosPerDay}
		}
		return nil
	}
}

// vectorizeScaling adds a fast path to f, an overload of interval * number. It applies to a
// constant interval and integer factors, which leave no fractional months or days to carry. factor
// is the index of the numeric argument.
func vectorizeScaling(f *fn.Func, factor int) {
	rowwise := f.Eval
	f.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		if iv := args[1-factor]; iv.Const && !iv.IsNull(0) && !args[factor].Const &&
			multiplyInterval(resetIntervals(out, n), iv.Intervals[0], args[factor].Float64s) {
			return nil
		}
		return rowwise(ctx, args, n, sel, out)
	}
}

// multiplyInterval multiplies an interval by each factor. It returns false unless all factors are
// integers and all products are exact in float8, the type in which PostgreSQL multiplies.
func multiplyInterval(dst []column.Interval, iv column.Interval, factors []float64) bool {
	limit := float64(1 << 53 / max(pgtype.AbsUint64(iv.Micros), 1))
	if larger := max(pgtype.AbsUint64(int64(iv.Months)), pgtype.AbsUint64(int64(iv.Days))); larger > 0 {
		limit = min(limit, float64(math.MaxInt32/larger))
	}
	for i, x := range factors[:len(dst)] {
		k := int64(x)
		if float64(k) != x || math.Abs(x) > limit {
			return false
		}
		dst[i] = column.Interval{Months: iv.Months * int32(k), Days: iv.Days * int32(k), Micros: iv.Micros * k}
	}
	return true
}

func resetIntervals(v *column.Vector, n int) []column.Interval {
	v.Reset(schema.Interval)
	v.Resize(n)
	return v.Intervals
}

// stride returns 0 for a constant vector and 1 otherwise, so that row i is at index i*stride.
func stride(v *column.Vector) int {
	if v.Const {
		return 0
	}
	return 1
}
