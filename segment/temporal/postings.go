package temporal

import (
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// postings maps key IDs to the documents of a segment. Keys are bucketed by their low bits, and the
// bucket count is bounded by the row count, so memory does not grow with the table's key count.
// index.mu guards it.
type postings struct {
	// The documents of a hash bucket b are stored in two places. Those present at the last sort are
	// contiguous in sorted, from index starts[b]. Those added since form a linked list: last[b] is
	// its head, and before holds each such document's link to the previous one. A head or link is a
	// document number plus 1, or 0 at the end of the list.
	sorted, starts, before, last offheap.Array[uint32]
	mask                         uint32
	// greatest is the largest key. If it does not exceed mask, each bucket has only one key.
	greatest uint32
	// walked counts linked-list steps, which are likely cache misses, to decide when to re-sort.
	walked atomic.Int64
}

// ready reports whether the postings cover all of keys and are not due for re-sorting.
func (p *postings) ready(keys []uint32) bool {
	return len(p.sorted.Items)+len(p.before.Items) == len(keys) && (len(p.before.Items) == 0 || p.walked.Load() <= int64(len(keys)/4))
}

// update extends the postings to cover keys, which holds the key ID of every document. It adds new
// documents to the per-bucket linked lists, or rebuilds the contiguous lists if the linked lists
// are long or heavily used. On failure the postings remain valid for the documents that they
// covered.
func (p *postings) update(a *offheap.Allocator, keys []uint32) (err error) {
	if p.ready(keys) {
		return nil
	}
	known := len(p.sorted.Items) + len(p.before.Items)
	for _, k := range keys[known:] {
		p.greatest = max(p.greatest, k)
	}
	if known == len(keys) || len(keys) > 2*len(p.sorted.Items) || p.maskFor(keys)/4 > p.mask {
		return p.sort(a, keys)
	}
	if p.last.Items == nil {
		if p.last, err = offheap.NewArray[uint32](a, int(p.mask)+1); err != nil {
			return err
		}
	}
	if err := p.before.Grow(a, len(keys)-known); err != nil {
		return err
	}
	for d := known; d < len(keys); d++ {
		last := &p.last.Items[keys[d]&p.mask]
		p.before.Items = append(p.before.Items, *last)
		*last = uint32(d) + 1
	}
	return nil
}

func (p *postings) maskFor(keys []uint32) uint32 {
	return 1<<bits.Len32(min(p.greatest, uint32(len(keys)/2))) - 1
}

// sort rebuilds contiguous posting lists with a counting sort.
func (p *postings) sort(a *offheap.Allocator, keys []uint32) error {
	mask := p.maskFor(keys)
	offsets, err := offheap.NewArray[uint32](a, int(mask)+2)
	if err != nil {
		return err
	}
	docs, err := offheap.NewArray[uint32](a, len(keys))
	if err != nil {
		offsets.Free()
		return err
	}
	starts, sorted := offsets.Items, docs.Items
	for _, k := range keys {
		starts[k&mask]++
	}
	at := uint32(0)
	for b, n := range starts {
		at += n
		starts[b] = at // the bucket's end; it is filled backward
	}
	for d, k := range slices.Backward(keys) {
		starts[k&mask]--
		sorted[starts[k&mask]] = uint32(d)
	}
	p.free()
	p.sorted, p.starts, p.mask = docs, offsets, mask
	p.walked.Store(0)
	return nil
}

// append appends the documents below n that have the given key, in no particular order.
func (p *postings) append(dst, keys []uint32, key, n uint32) []uint32 {
	if key > p.greatest || len(keys) == 0 {
		return dst
	}
	bucket, alone, base := key&p.mask, p.greatest <= p.mask, uint32(len(p.sorted.Items))
	if p.last.Items != nil {
		steps := int64(0)
		for d := p.last.Items[bucket]; d != 0; d = p.before.Items[d-1-base] {
			if steps++; d <= n && (alone || keys[d-1] == key) {
				dst = append(dst, d-1)
			}
		}
		p.walked.Add(steps)
	}
	list := p.sorted.Items[p.starts.Items[bucket]:p.starts.Items[bucket+1]]
	if base > n {
		end, _ := slices.BinarySearch(list, n)
		list = list[:end]
	}
	if alone {
		return append(dst, list...)
	}
	for _, d := range list {
		if keys[d] == key {
			dst = append(dst, d)
		}
	}
	return dst
}

func (p *postings) free() {
	p.sorted.Free()
	p.starts.Free()
	p.before.Free()
	p.last.Free()
}
