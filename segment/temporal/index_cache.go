package temporal

import (
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// indexed is an entry of a Table's index cache. Table.mu guards the fields other than index.
//
// Queries read index.keys and the zone maps without a lock, so they pin the entry. Memory that they
// may reference is freed only while the entry has no pins.
type indexed struct {
	index
	used   uint64
	pins   int
	cached bool
}

// staleAfter is the number of index accesses after which an unused index can be evicted.
const staleAfter = 10_000

// pin returns the cached index for p, or a temporary index if cacheable is false. The index is
// valid until r is closed.
func (r *resolver) pin(p indexKey, cacheable bool) *index {
	t := r.t
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clock++
	x := t.indexes[p]
	if x == nil || !cacheable {
		x = &indexed{index: index{alloc: t.alloc, least: noKey}, cached: cacheable}
		if cacheable {
			t.evict(func(_ indexKey, old *indexed) bool { return old.used+staleAfter < t.clock })
			t.indexes[p] = x
		}
	}
	x.used = t.clock
	x.pins++
	r.work.pinned = append(r.work.pinned, x)
	return &x.index
}

func (t *Table) unpin(list []*indexed) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, x := range list {
		if x.pins--; x.pins > 0 {
			continue
		}
		offheap.FreeAll(x.retired)
		if x.retired = nil; !x.cached {
			x.free()
		}
	}
}

// evict frees the unpinned indexes that match. The caller must hold t.mu.
func (t *Table) evict(match func(indexKey, *indexed) bool) {
	for p, x := range t.indexes {
		if x.pins == 0 && match(p, x) {
			delete(t.indexes, p)
			x.free()
		}
	}
}

// evictReplaced frees the indexes of the segments that were merged or rewritten into a new segment,
// which has the cache key p and the given number of rows. It keeps indexes that are small enough to
// be on the heap, because an incremental update of a cached result reads them. The caller must have
// pinned the index of p, which would otherwise be evicted too.
func (t *Table) evictReplaced(p indexKey, rows uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.evict(func(old indexKey, x *indexed) bool {
		return p.first <= old.first && old.first < p.first+uint64(rows) && t.alloc.Maps(x.keys.Mem.Bytes())
	})
}

// index returns the pinned index of seg, extended to its first n documents.
func (r *resolver) index(seg segment.Segment, p indexKey, cacheable bool, n uint32) (*index, error) {
	x := r.pin(p, cacheable)
	_, grows := seg.(segment.Growing)
	sealed := !grows && n == seg.NumDocs()
	if x.len() < n {
		if !grows && cacheable {
			r.t.evictReplaced(p, seg.NumDocs())
		}
		if err := r.extend(x, seg, n); err != nil {
			return nil, err
		}
	}
	if sealed {
		x.dropEncoder()
	}
	return x, nil
}
