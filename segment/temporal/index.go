package temporal

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// index maps each row of a segment to its key ID, at four bytes per row, and lazily builds the
// inverse posting lists. It grows with a consuming segment. Existing entries never change, so
// readers of a prefix are unaffected by appends.
type index struct {
	mu    sync.RWMutex
	alloc *offheap.Allocator
	// keys holds the key ID of each document, and least and greatest are the bounds of the IDs.
	keys            offheap.Array[uint32]
	least, greatest uint32
	// retired holds earlier allocations of keys, which running queries may still read.
	retired []offheap.Allocation
	// byKey maps each key ID to its documents.
	byKey postings
	// times holds the valid-time zone map of each block and is copy-on-write. timed is the number
	// of documents that the zone maps cover, which can exceed len(keys) after a failed extend.
	times []*zoneMap
	timed uint32
	// orders holds the off-heap chunks from which the zone maps' document permutations
	// (zoneMap.order) are allocated. spare is the unallocated rest of the last chunk.
	orders []offheap.Allocation
	spare  []uint16
	// encoder maps rows to key IDs. It caches a segment's dictionary IDs, so it is valid only for
	// that segment, which the field named "of" identifies.
	encoder *keyEncoder
	of      *segment.Identity
	// overhead is the heap memory of the zone maps and the key encoder, in bytes.
	overhead atomic.Int64
}

// extend indexes the first n documents. The heap memory that the index and the key dictionary gain is charged to r.
// Off-heap memory has its own budget and spills to disk.
func (x *index) extend(r *resolver, seg segment.Segment, n uint32) error {
	c := &r.t.cols
	cols := make([]segment.Column, len(c.Key))
	for i, id := range c.Key {
		var err error
		if cols[i], err = seg.Column(id); err != nil {
			return fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if uint32(len(x.keys.Items)) >= n {
		return nil // another goroutine has already extended the index
	}
	defer x.updateOverhead()
	if of := identityOf(seg); x.encoder == nil || of == nil || x.of != of {
		x.encoder, x.of = r.t.keys.NewEncoder(), of
	}
	if !x.alloc.Maps(offheap.BytesOf[uint32](int(seg.NumDocs()))) {
		if err := r.reserve(indexBytes * (int64(n) - int64(len(x.keys.Items)))); err != nil {
			return err
		}
	}
	if cap(x.keys.Items) < int(n) {
		old, err := x.keys.Relocate(x.alloc, int(seg.NumDocs()))
		if err != nil {
			return err
		}
		x.retired = append(x.retired, old)
	}
	if err := x.addTimes(seg, c, n); err != nil {
		return err
	}
	err := x.encoder.Encode(cols, uint32(len(x.keys.Items)), n, r.canceled, func(ids []uint32, grown int64) error {
		x.keys.Items = append(x.keys.Items, ids...)
		x.least, x.greatest = min(x.least, slices.Min(ids)), max(x.greatest, slices.Max(ids))
		return r.reserve(grown)
	})
	if err != nil {
		return fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
	}
	return nil
}

// indexBytes is the index size per row, including posting lists.
const indexBytes = 8

// first returns the keys of the first n documents.
func (x *index) first(n uint32) []uint32 { return x.between(0, n) }

// zoneMaps returns the current zone maps.
func (x *index) zoneMaps() []*zoneMap {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.times
}

// between returns the key IDs of the indexed documents in [lo, hi).
func (x *index) between(lo, hi uint32) []uint32 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	n := uint32(len(x.keys.Items))
	return x.keys.Items[min(lo, n):min(hi, n)]
}

// len returns the number of indexed documents.
func (x *index) len() uint32 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return uint32(len(x.keys.Items))
}

// prepareKeys narrows a sorted list of key IDs to keys[lo:hi], those between the segment's smallest
// and largest key ID. If any remain, it builds the posting lists that appendDocs needs.
func (x *index) prepareKeys(keys []uint32) (lo, hi int, err error) {
	x.mu.RLock()
	lo, _ = slices.BinarySearch(keys, x.least)
	hi, _ = slices.BinarySearch(keys, x.greatest+1)
	x.mu.RUnlock()
	if lo >= hi {
		return 0, 0, nil
	}
	return lo, hi, x.preparePostings()
}

// preparePostings extends the posting lists to all indexed documents.
func (x *index) preparePostings() error {
	x.mu.RLock()
	ready := x.byKey.ready(x.keys.Items)
	x.mu.RUnlock()
	if ready {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.byKey.update(x.alloc, x.keys.Items)
}

// appendDocs appends the documents below n that have the given key, in no particular order. The
// caller must first call prepareKeys or preparePostings.
func (x *index) appendDocs(dst []uint32, key, n uint32) []uint32 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.byKey.append(dst, x.keys.Items, key, n)
}

// dropEncoder frees the key encoder, which is needed only to index additional documents.
func (x *index) dropEncoder() {
	x.mu.RLock()
	dropped := x.encoder == nil
	x.mu.RUnlock()
	if dropped {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.encoder = nil
	x.updateOverhead()
}

func (x *index) updateOverhead() {
	n := x.encoder.Bytes()
	for _, m := range x.times {
		n += offheap.BytesOf[zone](cap(m.parts))
	}
	x.overhead.Store(n)
}

// orderChunkRows is the maximum number of rows for which zone map permutations (zoneMap.order) are
// preallocated.
const orderChunkRows = 1 << 20

// newOrder allocates a zoneMap.order for n documents. left is the number of documents, including
// these n, that may still need such memory, and determines how much is preallocated.
func (x *index) newOrder(n, left int) ([]uint16, error) {
	if len(x.spare) < n {
		chunk, err := offheap.NewArray[uint16](x.alloc, min(left, orderChunkRows))
		if err != nil {
			return nil, err
		}
		x.spare, x.orders = chunk.Items, append(x.orders, chunk.Mem)
	}
	order := x.spare[:n:n]
	x.spare = x.spare[n:]
	return order, nil
}

// free releases the memory of an index that has no pins.
func (x *index) free() {
	x.keys.Free()
	x.byKey.free()
	offheap.FreeAll(x.orders)
}
