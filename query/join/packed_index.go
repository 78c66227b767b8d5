package join

import (
	"math/bits"

	"github.com/alluviumdb/alluvium/query/kernel"
)

// directIndex maps a packed key to 1 + its first row, or 0. The last entry is an empty sentinel for
// out-of-range keys.
type directIndex []uint32

func (b *builder) direct(last uint64) packedIndex {
	d := make(directIndex, last+2)
	b.eachWord(func(i int, w uint64) {
		b.chain(i, d[w])
		d[w] = uint32(i) + 1
	})
	return d
}

func (d directIndex) find(keys []uint64, dst []uint32) {
	last := uint64(len(d) - 1)
	dst = dst[:len(keys)]
	for i, w := range keys {
		dst[i] = d[min(w, last)] - 1
	}
}

func (d directIndex) bytes() int64 { return int64(len(d)) * 4 }

// bitmapIndex maps packed keys to build rows with a bitmap that has one bit per possible key. The
// rank of a key's bit (the number of set bits before it) is the key's index in rows.
type bitmapIndex struct {
	bits []rank // the bitmap in 64-key blocks; out-of-range keys map to an empty last block
	// rows holds 1 + the first build row of each key, indexed by the rank of the key's bit. It is
	// nil if the rank equals the row, as when the rows are sorted by a unique key.
	rows []uint32
}

// rank is a 64-bit block of the bitmap and the count of set bits before it.
type rank struct {
	set    uint64
	before uint32
}

func (b *builder) ranked(last uint64) packedIndex {
	bi := &bitmapIndex{bits: make([]rank, last>>6+2)}
	b.eachWord(func(_ int, w uint64) { bi.bits[w>>6].set |= 1 << (w & 63) })
	n := uint32(0)
	for i := range bi.bits {
		bi.bits[i].before = n
		n += uint32(bits.OnesCount64(bi.bits[i].set))
	}
	// find reads rows[rank] even for an absent key, whose rank can be n, so add one entry.
	bi.rows = make([]uint32, n+1)
	b.eachWord(func(i int, w uint64) {
		row := &bi.rows[bi.bits[w>>6].rank(w)]
		b.chain(i, *row)
		*row = uint32(i) + 1
	})
	for i, row := range bi.rows[:n] {
		if row != uint32(i)+1 {
			return bi
		}
	}
	bi.rows = nil
	return bi
}

// rank returns the number of set bits that precede the bit of key w.
func (r rank) rank(w uint64) uint32 {
	return r.before + uint32(bits.OnesCount64(r.set&(1<<(w&63)-1)))
}

// none returns a mask for branch-free lookups: 0 if key w is present, and otherwise None.
func (r rank) none(w uint64) uint32 { return uint32(r.set>>(w&63)&1) - 1 }

func (bi *bitmapIndex) find(keys []uint64, dst []uint32) {
	last := uint64(len(bi.bits) - 1)
	dst = dst[:len(keys)]
	if bi.rows == nil {
		for i, w := range keys {
			r := bi.bits[min(w>>6, last)]
			dst[i] = r.rank(w) | r.none(w)
		}
		return
	}
	for i, w := range keys {
		r := bi.bits[min(w>>6, last)]
		dst[i] = (bi.rows[r.rank(w)] - 1) | r.none(w)
	}
}

func (bi *bitmapIndex) bytes() int64 { return int64(len(bi.bits))*16 + int64(len(bi.rows))*4 }

// hashIndex is a linear-probing hash table. Its size need not be a power of two.
type hashIndex []slot

// slot holds a key and 1 + its first row. row is 0 if the slot is empty.
type slot struct {
	key uint64
	row uint32
}

// slotCount sizes a hash table for a load factor of at most 0.6.
func slotCount(rows int) int { return rows + rows*2/3 + 8 }

// homeSlot returns the first slot to probe for hash.
func homeSlot(hash uint64, places int) uint64 {
	at, _ := bits.Mul64(hash, uint64(places))
	return at
}

func (b *builder) hashed() packedIndex {
	h := make(hashIndex, slotCount(b.t.rows.N))
	b.eachWord(func(i int, w uint64) {
		at := homeSlot(kernel.HashWord(w), len(h))
		for h[at].row != 0 && h[at].key != w {
			at = h.after(at)
		}
		b.chain(i, h[at].row)
		h[at] = slot{key: w, row: uint32(i) + 1}
	})
	return h
}

func (h hashIndex) after(at uint64) uint64 {
	if at++; at == uint64(len(h)) {
		return 0
	}
	return at
}

// find first checks every home slot without branching, so that cache misses overlap, and then
// resolves the collisions.
func (h hashIndex) find(keys []uint64, dst []uint32) {
	var late [chunk]uint16
	n := 0
	dst = dst[:len(keys)]
	for i, w := range keys {
		p := &h[homeSlot(kernel.HashWord(w), len(h))]
		dst[i] = p.row - 1
		late[n&(chunk-1)] = uint16(i)
		n += boolToInt(p.row != 0) & boolToInt(p.key != w)
	}
	for _, i := range late[:n] {
		w := keys[i]
		at := h.after(homeSlot(kernel.HashWord(w), len(h)))
		for h[at].row != 0 && h[at].key != w {
			at = h.after(at)
		}
		dst[i] = h[at].row - 1
	}
}

func (h hashIndex) bytes() int64 { return int64(len(h)) * 16 }
