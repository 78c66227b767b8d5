package exchange

import (
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// FilterRanges filters the ascending rows in place, keeping those whose integer value in v falls in
// one of the sorted, disjoint intervals.
func FilterRanges(v *column.Vector, rows []uint32, in []plan.Interval) []uint32 {
	if v = v.Flatten(); v.Kind() == schema.KindInt32 {
		return within(v.Int32s, rows, in, kernel.MinMaxInt32)
	}
	return within(v.Int64s, rows, in, kernel.MinMaxInt64)
}

// rangeChunkRows is the number of rows whose bounds are compared with the intervals together.
const rangeChunkRows = 1024

// within implements FilterRanges. If the values are clustered, the bounds of a chunk usually decide for
// all its rows.
func within[T int32 | int64](vals []T, rows []uint32, in []plan.Interval, minMax func([]T) (T, T)) []uint32 {
	kept := 0
	for chunk := range slices.Chunk(rows, rangeChunkRows) {
		lo, hi := minMax(vals[chunk[0] : chunk[len(chunk)-1]+1])
		switch near := overlapping(in, int64(lo), int64(hi)); {
		case len(near) == 0:
		case near[0].Min <= int64(lo) && int64(hi) <= near[0].Max:
			kept += copy(rows[kept:], chunk)
		default:
			for _, row := range chunk {
				rows[kept] = row
				kept += countContaining(near, int64(vals[row]))
			}
		}
	}
	return rows[:kept]
}

// overlapping returns the intervals that have a value in [lo, hi].
func overlapping(in []plan.Interval, lo, hi int64) []plan.Interval {
	in = in[sort.Search(len(in), func(i int) bool { return in[i].Max >= lo }):]
	return in[:sort.Search(len(in), func(i int) bool { return in[i].Min > hi })]
}

// countContaining returns 1 if an interval contains x, and otherwise 0. in must not be empty. The binary
// search does not branch on x, because unclustered keys would make every step a misprediction.
func countContaining(in []plan.Interval, x int64) int {
	at := 0
	for n := len(in); n > 1; n -= n / 2 {
		at += n / 2 * boolToInt(in[at+n/2].Min <= x)
	}
	return boolToInt(in[at].Min <= x) & boolToInt(x <= in[at].Max)
}

// boolToInt compiles to branch-free code.
func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
