package exchange

import (
	"cmp"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// FilterRanges filters rows in place, keeping those whose integer value in v falls in one of the
// sorted, disjoint intervals.
func FilterRanges(v *column.Vector, rows []uint32, in []plan.Interval) []uint32 {
	if len(in) == 0 {
		return rows[:0]
	}
	if v = v.Flatten(); v.Kind() == schema.KindInt32 {
		return within(v.Int32s, rows, in)
	}
	return within(v.Int64s, rows, in)
}

// within filters values by a list of intervals. It remembers the interval or gap of the previous
// value, because the next value often falls into it too.
func within[T int32 | int64](vals []T, rows []uint32, in []plan.Interval) []uint32 {
	out := rows[:0]
	lo, hi, inside := int64(1), int64(0), false // an empty range forces a lookup for the first value
	for _, row := range rows {
		x := int64(vals[row])
		if x < lo || x > hi {
			lo, hi, inside = enclosingRange(in, x)
		}
		if inside {
			out = append(out, row)
		}
	}
	return out
}

// enclosingRange returns the interval, or the gap between intervals, that contains x.
func enclosingRange(in []plan.Interval, x int64) (lo, hi int64, inside bool) {
	i, _ := slices.BinarySearchFunc(in, x, func(r plan.Interval, x int64) int { return cmp.Compare(r.Max, x) })
	if i < len(in) && x >= in[i].Min {
		return in[i].Min, in[i].Max, true
	}
	lo, hi = math.MinInt64, math.MaxInt64
	if i > 0 {
		lo = in[i-1].Max + 1
	}
	if i < len(in) {
		hi = in[i].Min - 1
	}
	return lo, hi, false
}
