package cmpfn

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

func TestCompareIntervalsMatchesRows(t *testing.T) {
	const n = 300
	r := rand.New(rand.NewPCG(1, 1))
	random := func() *column.Vector {
		v := &column.Vector{Type: schema.Interval, N: n, Const: r.IntN(3) == 0, Intervals: make([]column.Interval, n)}
		for i := range v.Intervals {
			v.Intervals[i] = column.Interval{Months: r.Int32N(2), Days: r.Int32N(3) * -15, Micros: r.Int64N(3) * 15 * kernel.MicrosPerDay}
		}
		v.Intervals[r.IntN(n)] = column.Interval{Months: int32(r.Uint32()) >> r.IntN(32), Micros: int64(r.Uint64()) >> r.IntN(8)}
		return v
	}
	for range 200 {
		a, b, got, want := random(), random(), make([]bool, n), make([]bool, n)
		for _, op := range []cmpOp{opEQ, opLT, opGE} {
			compareIntervals(op, a, b, got)
			if compareRows(op, a, b, want); !slices.Equal(got, want) {
				t.Fatalf("operator %v: the results differ", op)
			}
		}
	}
}
