package filter

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
)

func TestAppendLists(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		n, first := 1+rng.IntN(40), int64(rng.IntN(100))
		starts, hits := []int64{first}, column.NewBitmap(1000)
		var want []uint32
		for i := range n {
			at := starts[i]
			hit := false
			for range rng.IntN(4) {
				if rng.IntN(3) == 0 {
					hits.Set(int(at - first))
					hit = true
				}
				at++
			}
			starts = append(starts, at)
			if hit {
				want = append(want, uint32(7+i))
			}
		}
		if got := appendLists(nil, starts, hits, 7); !slices.Equal(got, want) {
			t.Fatalf("starts %v: %v, want %v", starts, got, want)
		}
	}
}
