package group

import (
	"math/rand/v2"
	"testing"
)

// The table grows past cachedGroups, so both findPairs and the general probe assign groups.
func TestTwoWordKeys(t *testing.T) {
	const n = 50
	table := &groupTable{p: &tablePlan{kind: tableWide, width: 2}, gids: make([]uint32, n), hashes: make([]uint64, n)}
	table.reset()
	r, want := rand.New(rand.NewPCG(1, 1)), map[[2]uint64]uint32{}
	for chunk := range uint64(cachedGroups) {
		var rows []uint64
		for range n {
			rows = append(rows, r.Uint64N(chunk+1), r.Uint64N(2))
		}
		table.findWide(rows)
		for i, got := range table.gids {
			key := [2]uint64(rows[2*i:])
			if _, ok := want[key]; !ok {
				want[key] = uint32(len(want))
			}
			if got != want[key] {
				t.Fatalf("key %v: got group %d, want %d", key, got, want[key])
			}
		}
	}
}
