package kernel

import (
	"bytes"
	"hash/maphash"
)

// KeyTable assigns dense IDs to distinct byte strings in insertion order. It is an open-addressing
// hash table that stores all keys in one buffer. Create one with NewKeyTable.
type KeyTable struct {
	seed   maphash.Seed
	slots  []uint32 // ID + 1, or 0 if empty
	mask   uint32
	hashes []uint32
	ends   []int // end of each key in data
	data   []byte
	starts []int // start of each key in data, if the table borrows data; otherwise nil
}

// NewKeyTable returns an empty table.
func NewKeyTable() *KeyTable {
	return &KeyTable{seed: maphash.MakeSeed(), slots: make([]uint32, 64), mask: 63}
}

// NewBorrowingKeyTable returns an empty table that does not copy its keys. Every key passed to Find must have
// the form data[from:to], and data must not change while the table is in use.
func NewBorrowingKeyTable(data []byte) *KeyTable {
	t := NewKeyTable()
	t.data, t.starts = data, []int{}
	return t
}

// Len returns the number of keys.
func (t *KeyTable) Len() int { return len(t.ends) }

// Bytes returns the memory that the table holds or borrows.
func (t *KeyTable) Bytes() int64 {
	return int64(cap(t.data)) + int64(len(t.slots)+cap(t.hashes))*4 + int64(cap(t.starts)+cap(t.ends))*8
}

// Key returns the key with ID i. The result aliases the table's memory.
func (t *KeyTable) Key(i int) []byte {
	from := 0
	if t.starts != nil {
		from = t.starts[i]
	} else if i > 0 {
		from = t.ends[i-1]
	}
	return t.data[from:t.ends[i]:t.ends[i]]
}

// Find returns the ID of key, inserting the key if it is new.
func (t *KeyTable) Find(key []byte) (n uint32, isNew bool) {
	if len(t.ends)*4 >= len(t.slots)*3 {
		t.grow()
	}
	h := uint32(maphash.Bytes(t.seed, key))
	at := h & t.mask
	for ; t.slots[at] != 0; at = (at + 1) & t.mask {
		if n := t.slots[at] - 1; t.hashes[n] == h && bytes.Equal(t.Key(int(n)), key) {
			return n, false
		}
	}
	if t.starts != nil {
		from := cap(t.data) - cap(key)
		t.starts, t.ends = append(t.starts, from), append(t.ends, from+len(key))
	} else {
		t.data = append(t.data, key...)
		t.ends = append(t.ends, len(t.data))
	}
	t.hashes = append(t.hashes, h)
	t.slots[at] = uint32(len(t.ends))
	return uint32(len(t.ends) - 1), true
}

func (t *KeyTable) grow() {
	t.slots = make([]uint32, 2*len(t.slots))
	t.mask = uint32(len(t.slots) - 1)
	for i, h := range t.hashes {
		at := h & t.mask
		for t.slots[at] != 0 {
			at = (at + 1) & t.mask
		}
		t.slots[at] = uint32(i + 1)
	}
}
