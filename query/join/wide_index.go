package join

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// wideIndex is an open-addressing hash table for keys that cannot be packed. A slot has a hash tag
// in its upper 32 bits and 1 + the key's first row in its lower 32.
type wideIndex struct {
	slots []uint64
	cols  []*column.Vector
}

func (b *builder) wide() *wideIndex {
	t := b.t
	x := &wideIndex{slots: make([]uint64, slotCount(t.rows.N)), cols: t.cols}
	var room [chunk]uint64
	n := t.rows.N
	for from := (n - 1) / chunk * chunk; from >= 0 && n > 0; from -= chunk {
		b.yield()
		h := room[:min(chunk, n-from)]
		hashKeys(h, t.cols, from)
		for i := len(h) - 1; i >= 0; i-- {
			if t.hasNull && kernel.AnyNull(t.cols, from+i) {
				continue
			}
			at := x.search(h[i], t.cols, from+i, homeSlot(h[i], len(x.slots)))
			b.chain(from+i, uint32(x.slots[at]))
			x.slots[at] = tag(h[i]) | uint64(from+i+1)
		}
	}
	return x
}

func hashKeys(h []uint64, keys []*column.Vector, from int) {
	clear(h)
	for _, v := range keys {
		kernel.HashRows(h, v, from)
	}
}

// tag returns the hash bits that a slot stores to skip most key comparisons. It uses the low half
// of the hash, because the high half selects the slot.
func tag(hash uint64) uint64 { return hash << 32 }

// search returns the slot of row i of keys, or the empty slot where it belongs.
func (x *wideIndex) search(hash uint64, keys []*column.Vector, i int, at uint64) uint64 {
	for {
		p := x.slots[at]
		if uint32(p) == 0 || p>>32 == hash&(1<<32-1) && sameRow(x.cols, int(uint32(p)-1), keys, i) {
			return at
		}
		if at++; at == uint64(len(x.slots)) {
			at = 0
		}
	}
}

func sameRow(a []*column.Vector, i int, b []*column.Vector, j int) bool {
	for k, v := range a {
		if !kernel.SameKey(v, i, b[k], j) {
			return false
		}
	}
	return true
}

// find probes len(h) keys starting at row from. h is scratch space for their hashes.
func (x *wideIndex) find(h []uint64, keys []*column.Vector, from int, dst []uint32) {
	hashKeys(h, keys, from)
	// Load all home slots before comparing keys, so that cache misses overlap. An empty slot means
	// no match.
	for i, hash := range h {
		dst[i] = uint32(x.slots[homeSlot(hash, len(x.slots))])
	}
	for i, hash := range h {
		if dst[i] != 0 {
			dst[i] = uint32(x.slots[x.search(hash, keys, from+i, homeSlot(hash, len(x.slots)))])
		}
		dst[i]--
	}
}

func (x *wideIndex) bytes() int64 { return int64(len(x.slots)) * 8 }
