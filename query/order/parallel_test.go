package order

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSortInParallel(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 3))
		want := make([]item, 10+r.IntN(2000))
		words := make([]word, 1+r.IntN(3))
		for w := range words {
			skew := r.IntN(70)
			for i := range want {
				want[i].row = uint32(i)
				words[w].vals = append(words[w].vals, r.Uint64()>>(skew+r.IntN(30)))
			}
		}
		got := slices.Clone(want)
		new(radixSorter).sortRows(want, words)
		sortInParallel(got, words, 2+r.IntN(7))
		if !slices.EqualFunc(got, want, func(a, b item) bool { return a.row == b.row }) {
			t.Fatalf("seed %d: the parallel order differs from the serial one", seed)
		}
	}
}
