package mutable

import (
	"math/rand/v2"
	"testing"
)

func TestConsecutiveIntegersDoNotCluster(t *testing.T) {
	const keys, slots = 5000, 1 << 13
	seeds := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		table, seed, steps := newHashTable(slots), seeds.Uint64(), 0
		for key := range uint32(keys) {
			hash := hashInt(uint64(key), seed)
			steps += int((table.free(hash) - hash) & table.mask)
			table.insert(hash, key)
		}
		if steps > 3*keys {
			t.Errorf("seed %#x: %d extra probes for %d keys", seed, steps, keys)
		}
	}
}
