package segment

import "sync/atomic"

// Memo is a small FIFO cache of values derived from a segment, with the lifetime of the segment. It
// is safe for concurrent use. Cached values are read-only.
type Memo struct {
	slots [memoSlots]atomic.Pointer[memoEntry]
	next  atomic.Uint32
}

const memoSlots = 8

type memoEntry struct{ key, value any }

// DecodedColumn is a Column that can have large parts on the heap.
type DecodedColumn interface {
	// UncountedBytes returns the memory that only the column's users keep alive, and that they should be charged for.
	UncountedBytes() int64
}

// Memoizer is a segment with a Memo.
type Memoizer interface{ Memo() *Memo }

// Get returns the value cached under key, or nil.
func (m *Memo) Get(key any) any {
	for i := range m.slots {
		if x := m.slots[i].Load(); x != nil && x.key == key {
			return x.value
		}
	}
	return nil
}

// Put caches value under key. It replaces the key's entry, or else evicts the oldest one.
func (m *Memo) Put(key, value any) {
	for i := range m.slots {
		if x := m.slots[i].Load(); x != nil && x.key == key {
			m.slots[i].CompareAndSwap(x, &memoEntry{key, value})
			return
		}
	}
	m.slots[m.next.Add(1)%memoSlots].Store(&memoEntry{key, value})
}
