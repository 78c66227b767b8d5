package order

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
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
		new(radixSorter).sortInParallel(got, words, 2+r.IntN(7))
		if !slices.EqualFunc(got, want, func(a, b item) bool { return a.row == b.row }) {
			t.Fatalf("seed %d: the parallel order differs from the serial one", seed)
		}
	}
}

func TestSortStopsAtFailedCheck(t *testing.T) {
	const n = minParallelRows
	v := &column.Vector{Type: schema.Int64, N: n}
	for r := rand.New(rand.NewPCG(1, 2)); len(v.Int64s) < n; {
		v.Int64s = append(v.Int64s, r.Int64())
	}
	// Cancel the sort before the first radix partitioning pass (check 1) and after it (check 50).
	for _, failAt := range []int64{1, 50} {
		var calls atomic.Int64
		_, err := SortChecked(n, []Key{{Vec: v}}, func() error {
			if calls.Add(1) >= failAt {
				return context.Canceled
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("failure at check %d: got %v after %d checks", failAt, err, calls.Load())
		}
	}
}
