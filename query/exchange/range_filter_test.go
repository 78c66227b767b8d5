package exchange

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TestFilterRanges compares FilterRanges with a linear search, on sorted and on random keys.
func TestFilterRanges(t *testing.T) {
	const keys = 5 * rangeChunkRows
	r := rand.New(rand.NewPCG(1, 2))
	for round := range 200 {
		typ, origin := schema.Int64, []int64{-100, math.MinInt64, math.MaxInt64 - 2*keys}[round%3]
		if origin == -100 {
			typ = schema.Int32
		}
		var in []plan.Interval
		step := []int64{200, keys / 2, keys}[r.IntN(3)]
		for from := r.Int64N(2 * step); from < keys; {
			to := from + r.Int64N(step)
			in, from = append(in, plan.Interval{Min: origin + from, Max: origin + to}), to+1+r.Int64N(step)
		}
		v := column.New(typ, keys)
		var rows, want []uint32
		for i := range uint32(keys) {
			x := origin + []int64{int64(i), r.Int64N(keys)}[round%2]
			if v.Append(column.IntValue(typ, x)); r.IntN(8) == 0 {
				continue
			}
			rows = append(rows, i)
			if slices.ContainsFunc(in, func(in plan.Interval) bool { return in.Min <= x && x <= in.Max }) {
				want = append(want, i)
			}
		}
		if got := FilterRanges(v, rows, in); !slices.Equal(got, want) {
			t.Fatalf("round %d: got %d rows, want the %d in %v", round, len(got), len(want), in)
		}
	}
}
