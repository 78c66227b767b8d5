package agg

import (
	"maps"
	"math/rand/v2"
	"testing"
)

// TestGroupWords compares groupWords with a map for each way of adding values: Insert, appending
// one group's values together, and appending in arbitrary group order.
func TestGroupWords(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for round := range 300 {
		var gw groupWords
		want := map[[2]uint64]bool{}
		had := map[uint32]bool{}
		if round%2 == 0 && gw.allowInterleaving() {
			for range r.IntN(50) {
				if g, w := uint32(r.IntN(9)), uint64(r.IntN(1000)); !want[[2]uint64{uint64(g), w}] {
					gw.appendUnique(g, w)
					want[[2]uint64{uint64(g), w}], had[g] = true, true
				}
			}
		}
		for range 40 {
			g := uint32(r.IntN(9))
			if !had[g] {
				gw.begin(g)
				for w := range uint64(r.IntN(5)) {
					gw.appendUnique(g, w)
					want[[2]uint64{uint64(g), w}], had[g] = true, true
				}
				continue
			}
			w := uint64(r.IntN(9))
			pair := [2]uint64{uint64(g), w}
			if gw.Insert(g, w) == want[pair] {
				t.Fatalf("round %d: group %d has %d: %v", round, g, w, want[pair])
			}
			want[pair] = true
		}
		got := map[[2]uint64]bool{}
		n := 0
		gw.Each(func(g uint32, w uint64) { got[[2]uint64{uint64(g), w}] = true; n++ })
		if !maps.Equal(got, want) || n != len(want) || gw.Len() != n {
			t.Fatalf("round %d: %d pairs, %d told, %d wanted", round, n, gw.Len(), len(want))
		}
	}
}
