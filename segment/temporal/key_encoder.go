package temporal

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// keyEncoder maps the rows of one segment to key IDs. It is not safe for concurrent use.
type keyEncoder struct {
	keys *keyDict
	// dicts[i] translates the segment's dictionary IDs for key column i to the table-wide codes
	// that keyDict assigns.
	dicts [][]uint32
}

// NewEncoder returns a keyEncoder that adds new keys to k.
func (k *keyDict) NewEncoder() *keyEncoder {
	return &keyEncoder{keys: k, dicts: make([][]uint32, len(k.cols))}
}

// Encode calls f with the key IDs of the documents [from, to), one block at a time, and with the
// bytes by which the dictionary's heap memory has changed. f must not retain ids. cols are the key
// columns, with nil for a column that the segment lacks.
//
// Other queries of the table wait for the dictionary meanwhile, so Encode calls canceled between reads.
func (e *keyEncoder) Encode(cols []segment.Column, from, to uint32, canceled func() error, f func(ids []uint32, grown int64) error) error {
	k := e.keys
	k.mu.Lock()
	defer k.mu.Unlock()
	codes, buf := make([][]uint32, len(cols)), &column.Vector{}
	for from < to {
		if err := canceled(); err != nil {
			return err
		}
		rows, had := min(to-from, segment.BlockRows), k.heapBytes()
		for i := range cols {
			var err error
			if codes[i], err = e.codes(codes[i][:0], cols[i], i, from, int(rows), buf, canceled); err != nil {
				return err
			}
		}
		if err := k.number(codes); err != nil {
			return err
		}
		if err := f(codes[0], k.heapBytes()-had); err != nil {
			return err
		}
		from += rows
	}
	return nil
}

// Bytes returns the heap memory of e, which may be nil.
func (e *keyEncoder) Bytes() (n int64) {
	if e == nil {
		return 0
	}
	for _, d := range e.dicts {
		n += offheap.BytesOf[uint32](cap(d))
	}
	return n
}

// codes appends the dictionary codes of key column i for the documents [from, from+n) to dst.
func (e *keyEncoder) codes(dst []uint32, col segment.Column, i int, from uint32, n int, buf *column.Vector, canceled func() error) ([]uint32, error) {
	c := &e.keys.cols[i]
	if col == nil { // the segment predates the column, so all values are NULL
		code, err := c.addNull()
		for range n {
			dst = append(dst, code)
		}
		return dst, err
	}
	d := col.Dictionary()
	if d == nil || col.Nulls() != nil {
		return c.readCodes(dst, col, from, n, buf, canceled)
	}
	if known := len(e.dicts[i]); known < d.Len() {
		err := d.Values().Each(known, d.Len(), func(_ int, v *column.Vector) (err error) {
			if e.dicts[i], err = c.appendCodes(e.dicts[i], v.Flatten()); err != nil {
				return err
			}
			return canceled()
		})
		if err != nil {
			return dst, err
		}
	}
	at := len(dst)
	dst = append(dst, make([]uint32, n)...)
	ids, table := dst[at:], e.dicts[i]
	col.ReadIDs(from, ids)
	for j, id := range ids {
		ids[j] = table[id]
	}
	return dst, nil
}

// readCodes appends the codes of the values of the documents [from, from+n) to dst. Keys can be long, so it reads about
// a megabyte at a time. It fails if they become so much longer that one read does not fit in the heap.
func (d *dictionary) readCodes(dst []uint32, col segment.Column, from uint32, n int, buf *column.Vector, canceled func() error) (_ []uint32, err error) {
	const firstRows, readBytes, maxGrowth = 16, 1 << 20, 16
	for rows := min(n, firstRows); n > 0; rows = min(n, maxGrowth*rows, 1+rows*readBytes/(1+len(buf.Data))) {
		if err := resource.Abortable(func() error { return col.Read(from, rows, buf) }); err != nil {
			return dst, err
		}
		if dst, err = d.appendCodes(dst, buf.Flatten()); err != nil {
			return dst, err
		}
		if err := canceled(); err != nil {
			return dst, err
		}
		from, n = from+uint32(rows), n-rows
	}
	return dst, nil
}
