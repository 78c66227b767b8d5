package encoding

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// BenchmarkRunsGather looks up a few documents far apart in a sorted column of dates.
func BenchmarkRunsGather(b *testing.B) {
	const n, card = 3_000_000, 600
	ids := make([]uint32, n)
	for i := range ids {
		ids[i] = uint32(i * card / n)
	}
	r, err := NewRuns(aligned(AppendRuns(nil, ids, card)), n, card)
	if err != nil {
		b.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	sets := make([][]uint32, 500)
	for i := range sets {
		for range 50 {
			sets[i] = append(sets[i], uint32(rng.IntN(n)))
		}
		slices.Sort(sets[i])
	}
	dst := make([]uint32, 50)
	for i := 0; b.Loop(); i++ {
		r.Gather(sets[i%len(sets)], dst)
	}
}
