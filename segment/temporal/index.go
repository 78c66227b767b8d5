package temporal

import (
	"fmt"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// index maps each row of a segment to its key ID, at four bytes per row, and lazily builds the
// inverse posting lists. It grows with a consuming segment. Existing entries never change, so
// readers of a prefix are unaffected by appends.
type index struct {
	mu sync.RWMutex
	// keys holds the key ID of each document.
	keys []uint32
	// byKey has the documents of each key.
	byKey postings
	// times holds the valid-time zone map of each block and is copy-on-write. It covers the first
	// timed documents, which can exceed len(keys) after a failed extend.
	times []*zoneMap
	timed uint32
	// dicts maps each key column's dictionary IDs to codes. It is valid for the segment identified
	// by of.
	dicts [][]uint32
	of    *segment.Identity
}

// extend indexes the first n documents. of is the segment's identity, or nil. Growth of the index
// and of k is charged to reserve.
func (x *index) extend(seg segment.Segment, of *segment.Identity, c *Columns, k *Keys, n uint32, reserve func(int64) error) error {
	x.mu.RLock()
	done := uint32(len(x.keys)) >= n
	x.mu.RUnlock()
	if done {
		return nil
	}
	cols := make([]segment.Column, len(c.Key))
	for i, id := range c.Key {
		var err error
		if cols[i], err = seg.Column(id); err != nil {
			return fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if uint32(len(x.keys)) >= n {
		return nil // extended concurrently
	}
	if x.dicts == nil || of == nil || x.of != of {
		x.dicts, x.of = make([][]uint32, len(cols)), of
	}
	if err := reserve(indexBytes * (int64(n) - int64(len(x.keys)))); err != nil {
		return err
	}
	if x.keys == nil {
		x.keys = make([]uint32, 0, n)
	}
	if err := x.addTimes(seg, c, n); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	codes, buf := make([][]uint32, len(cols)), &column.Vector{}
	for from := uint32(len(x.keys)); from < n; from = uint32(len(x.keys)) {
		rows, had := min(n-from, segment.BlockRows), k.size()
		for i := range cols {
			var err error
			if codes[i], err = x.codes(codes[i][:0], cols[i], i, k.cols[i], from, int(rows), buf); err != nil {
				return fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
			}
		}
		k.number(codes)
		x.keys = append(x.keys, codes[0]...)
		if err := reserve(k.size() - had); err != nil {
			return err
		}
	}
	return nil
}

// indexBytes is the index size per row, including posting lists.
const indexBytes = 8

// codes appends the codes of a key column in some documents.
func (x *index) codes(dst []uint32, col segment.Column, i int, c *codes, from uint32, n int, buf *column.Vector) ([]uint32, error) {
	if col == nil { // added to the table later
		null := column.NullValue(schema.Int32)
		code := c.add(&null)
		for range n {
			dst = append(dst, code)
		}
		return dst, nil
	}
	d := col.Dictionary()
	if d == nil || col.Nulls() != nil {
		if err := col.Read(from, n, buf); err != nil {
			return dst, err
		}
		return c.appendCodes(dst, buf.Flatten())
	}
	if known := len(x.dicts[i]); known < d.Len() {
		err := d.Values().Each(known, d.Len(), func(_ int, v *column.Vector) (err error) {
			x.dicts[i], err = c.appendCodes(x.dicts[i], v.Flatten())
			return err
		})
		if err != nil {
			return dst, err
		}
	}
	at := len(dst)
	dst = append(dst, make([]uint32, n)...)
	ids, table := dst[at:], x.dicts[i]
	col.ReadIDs(from, ids)
	for j, id := range ids {
		ids[j] = table[id]
	}
	return dst, nil
}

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
	n := uint32(len(x.keys))
	return x.keys[min(lo, n):min(hi, n)]
}

// appendDocs appends the documents below n that have the given key, in no particular order.
func (x *index) appendDocs(dst []uint32, key, n uint32) []uint32 {
	x.mu.RLock()
	if x.byKey.ready(x.keys) {
		defer x.mu.RUnlock()
		return x.byKey.append(dst, x.keys, key, n)
	}
	x.mu.RUnlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.byKey.update(x.keys)
	return x.byKey.append(dst, x.keys, key, n)
}

func (x *index) bytes() int64 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	n := cap(x.keys) + x.byKey.words()
	for _, d := range x.dicts {
		n += cap(d)
	}
	size := 4 * int64(n)
	for _, t := range x.times {
		size += 2*int64(cap(t.order)) + 32*int64(cap(t.parts))
	}
	return size
}
