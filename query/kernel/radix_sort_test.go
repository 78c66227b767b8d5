package kernel

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSortUint64(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for width := range 65 {
		for _, n := range []int{0, 1, minWordsPerPass, 7 * minWordsPerPass} {
			words, least := make([]uint64, n), r.Uint64()
			for i := range words {
				words[i] = least + r.Uint64()>>(64-width) // may wrap around
			}
			want := slices.Sorted(slices.Values(words))
			if SortUint64(words); !slices.Equal(words, want) {
				t.Errorf("%d words of %d bits are not sorted", n, width)
			}
		}
	}
}
