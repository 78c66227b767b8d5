package temporal

import (
	"fmt"
	"sync"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// Table resolves queries on one temporal table. It caches key IDs, per-segment indexes and recent
// results. All of that is derived state, so the owner may release a Table at any time. It is safe
// for concurrent use.
type Table struct {
	cols  Columns
	keys  *keyDict
	alloc *offheap.Allocator
	batch int // events per batch of key lookups; keyBatchEvents except in tests
	share int // threshold for updating a cached result incrementally; advanceShare except in tests
	few   int // threshold for switching from a scan to key lookups; fewLeft except in tests

	mu      sync.Mutex
	indexes map[indexKey]*indexed
	results []*cacheEntry // cached query results, least recently used first
	clock   uint64
	refs    int
}

// NewTable returns a Table for a table whose rows have these columns. It allocates large arrays from m, and charges no
// query for them. Their files count toward the disk share of user. The Table has one reference. Callers must hold a
// reference while they use the Table or its Keys, but not while they use the results.
//
// If m is nil, the state is on the heap and is charged to the queries that build it, and Release is optional.
func NewTable(m *offheap.Memory, user string, cols Columns) *Table {
	a := &offheap.Allocator{Memory: m, User: user}
	return &Table{
		cols: cols, keys: newKeyDict(a, len(cols.Key)), alloc: a, indexes: map[indexKey]*indexed{}, refs: 1,
		batch: keyBatchEvents, share: advanceShare, few: fewLeft,
	}
}

// Retain adds a reference. It returns false if the last reference has been released.
func (t *Table) Retain() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.refs == 0 {
		return false
	}
	t.refs++
	return true
}

// Release drops a reference. The last one frees the Table's memory.
func (t *Table) Release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.refs--; t.refs == 0 {
		t.evict(func(indexKey, *indexed) bool { return true })
		t.keys.Free()
	}
}

// Keys returns the key dictionary, which covers all segments indexed so far.
func (t *Table) Keys() *keyDict { return t.keys }

// Index indexes segs and adds their keys to the key dictionary. It uses only q.Own and q.Reserve.
func (t *Table) Index(segs []segment.Segment, q *Query) error {
	r := t.newResolver(q)
	defer r.close()
	for _, seg := range segs {
		if m, ok := seg.(*segment.Masked); ok {
			seg = m.Segment
		}
		seqs, err := seg.Column(segment.SeqColumnID)
		if err != nil {
			return fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
		}
		p, cacheable := indexKeyOf(seg, identityOf(seg), seqs != nil, q.Own)
		if _, err := r.index(seg, p, cacheable, seg.NumDocs()); err != nil {
			return err
		}
	}
	return nil
}

// Bytes returns the heap memory that the Table holds.
func (t *Table) Bytes() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.alloc.HeapBytes() + offheap.BytesOf[indexed](len(t.indexes))
	for _, x := range t.indexes {
		n += x.overhead.Load()
	}
	for _, k := range t.results {
		n += k.bytes
	}
	return n
}

// MappedBytes returns the bytes that the Table holds in its Memory.
func (t *Table) MappedBytes() int64 { return t.alloc.MappedBytes() }

// Shrink frees the heap memory that is cheap to rebuild: cached results, and the indexes of small
// segments that no query is using.
func (t *Table) Shrink() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.results = nil
	t.evict(func(_ indexKey, x *indexed) bool { return !t.alloc.Maps(x.keys.Mem.Bytes()) })
}
