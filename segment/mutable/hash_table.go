package mutable

import (
	"math/bits"
	"sync/atomic"
)

// hashTable maps hashes to dictionary IDs with linear probing. A slot holds hash<<32 | (ID + 1), or
// 0 if empty, so growing does not need the keys.
//
// One writer inserts while readers probe. A slot is stored atomically after its value is in the
// dictionary, and never changes. A full table is replaced instead of resized.
type hashTable struct {
	slots []uint64
	mask  uint32
	used  int
}

const minSlots = 16

func newHashTable(slots int) *hashTable {
	return &hashTable{slots: make([]uint64, slots), mask: uint32(slots - 1)}
}

// full reports whether the table has reached its maximum load factor of 5/8.
func (t *hashTable) full() bool { return t.used*8 >= len(t.slots)*5 }

// grown returns a table of twice the size with the same entries.
func (t *hashTable) grown() *hashTable {
	g := newHashTable(2 * len(t.slots))
	g.used = t.used
	for _, s := range t.slots {
		if s == 0 {
			continue
		}
		g.slots[g.free(uint32(s>>32))] = s
	}
	return g
}

// free returns the first free slot of a hash's probe sequence.
func (t *hashTable) free(hash uint32) uint32 {
	at := hash & t.mask
	for t.slots[at] != 0 {
		at = (at + 1) & t.mask
	}
	return at
}

// insert adds an entry. The entry must not exist yet, and the table must not be full.
func (t *hashTable) insert(hash, id uint32) {
	atomic.StoreUint64(&t.slots[t.free(hash)], uint64(hash)<<32|uint64(id+1))
	t.used++
}

// load reads a slot concurrently with the writer.
func (t *hashTable) load(at uint32) uint64 { return atomic.LoadUint64(&t.slots[at]) }

func (t *hashTable) bytes() int64 { return int64(len(t.slots)) * 8 }

// hashInt hashes an integer to 32 bits. seed is random to prevent hash flooding. The multiplier is
// fixed, because about one random multiplier in a hundred makes consecutive integers cluster.
func hashInt(x, seed uint64) uint32 {
	const spread = 0x9E3779B97F4A7C15
	hi, lo := bits.Mul64(x^seed, spread)
	return uint32((hi ^ lo) * spread >> 32)
}
