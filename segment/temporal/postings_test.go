package temporal

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// TestPostings checks growing posting lists against a linear search, and that memory depends only
// on the row count.
func TestPostings(t *testing.T) {
	for seed := range uint64(40) {
		r, p, a := rand.New(rand.NewPCG(seed, 1)), &postings{}, &offheap.Allocator{}
		var keys []uint32
		for range 30 {
			among := []uint32{3, 100, 1 << 30}[r.IntN(1+int(seed%3))]
			for range r.IntN(40) {
				keys = append(keys, r.Uint32N(among))
			}
			for range 5 {
				key, n := r.Uint32N(among), r.Uint32N(uint32(len(keys)+1))
				if len(keys) > 0 && r.IntN(2) == 0 {
					key = keys[r.IntN(len(keys))]
				}
				var want []uint32
				for d, k := range keys[:n] {
					if k == key {
						want = append(want, uint32(d))
					}
				}
				if err := p.update(a, keys); err != nil {
					t.Fatal(err)
				}
				if got := slices.Sorted(slices.Values(p.append(nil, keys, key, n))); !slices.Equal(got, want) {
					t.Fatalf("seed %d: key %d has the documents %v of the first %d, want %v", seed, key, got, n, want)
				}
			}
			if words := int(a.HeapBytes() / 4); words > 5*len(keys)+8 {
				t.Fatalf("seed %d: %d words for %d rows", seed, words, len(keys))
			}
		}
	}
}
