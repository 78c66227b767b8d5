package window

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestSlidingSumsMatchFold(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		vals, sums := make([]float64, 200), make([]float64, 50)
		for i := range vals {
			vals[i] = r.NormFloat64()
		}
		vals[r.IntN(len(vals))] = math.Inf(1)
		var s span
		var lo, hi uint32
		for range sums {
			lo += r.Uint32N(4)
			hi = max(lo, hi+r.Uint32N(4))
			s.lo, s.hi = append(s.lo, lo), append(s.hi, hi)
		}
		slidingSums(sums, vals, s)
		fold(&frames{n: len(sums), spans: []span{s}}, len(vals), func(i uint32) float64 { return vals[i] },
			func(a, b float64) float64 { return a + b }, func(i int, want float64, ok bool) {
				if ok && sums[i] != want {
					t.Fatalf("rows [%d, %d): got %v, want %v", s.lo[i], s.hi[i], sums[i], want)
				}
			})
	}
}
