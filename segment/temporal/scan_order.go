package temporal

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// reordered reports whether documents are out of sequence order, as with PARTITION BY. A segment
// that only had rows removed also stores sequence numbers, but they are sorted.
func (s *source) reordered() bool { return s.seqs != nil && !s.seqs.meta.Sorted }

// Memory per row of a reordered source.
const (
	sortBytes  = 4 + 8           // for newestFirst: position and sequence number
	orderBytes = sortBytes + 3*8 // for a scan, which adds the interval and the operation
)

// maxReorderedRows returns the row count of the largest source whose documents are not in sequence
// order.
func (r *resolver) maxReorderedRows() (rows int64) {
	for _, s := range r.sources {
		if s.reordered() {
			rows = max(rows, int64(s.docs))
		}
	}
	return rows
}

// newestFirst returns the documents by descending sequence number, and the sequence number of each
// document.
func (s *source) newestFirst() (order []uint32, seqs []int64, err error) {
	seqs = make([]int64, s.docs)
	if err := s.seqs.read(0, seqs); err != nil {
		return nil, nil, err
	}
	if span := s.hi - s.lo; span < 4*uint64(s.docs) { // dense enough for a pigeonhole sort
		order = make([]uint32, span+1)
		for d, seq := range seqs {
			if at := s.hi - uint64(seq); at <= span {
				order[at] = uint32(d) + 1
			}
		}
		n := 0
		for _, d := range order {
			if d != 0 {
				order[n] = d - 1
				n++
			}
		}
		if n == len(seqs) {
			return order[:n], seqs, nil
		}
	}
	order = make([]uint32, s.docs)
	for i := range order {
		order[i] = uint32(i)
	}
	slices.SortFunc(order, func(a, b uint32) int { return cmp.Compare(seqs[b], seqs[a]) })
	return order, seqs, nil
}

// newestTracker finds the newest document of each key in a reordered source.
type newestTracker struct {
	best []candidate // newest document found so far for each key ID
	keys []uint32    // IDs of the keys found in the current source
	docs []uint32
	seqs []int64
}

// candidate is the newest row of a key so far. doc is the document + 1, or 0 for none.
type candidate struct {
	seq int64
	doc uint32
}

// enter updates each key's newest document with the documents in sel, a bitmap that starts at
// document from. It skips the keys in the bitmap settled, which were already found in a newer
// segment.
func (t *newestTracker) enter(s *source, from uint32, sel, settled column.Bitmap) error {
	t.docs = slices.DeleteFunc(sel.Positions(from, t.docs[:0]), func(d uint32) bool { return settled.Get(int(s.keys[d])) })
	if len(t.docs) == 0 {
		return nil
	}
	t.seqs = sized(t.seqs, len(t.docs))
	if err := s.seqs.gather(t.docs, t.seqs); err != nil {
		return err
	}
	for i, d := range t.docs {
		if s.hidden(t.seqs[i]) {
			continue
		}
		b := &t.best[s.keys[d]]
		if b.doc == 0 {
			t.keys = append(t.keys, s.keys[d])
		}
		if b.doc == 0 || t.seqs[i] > b.seq {
			*b = candidate{t.seqs[i], d + 1}
		}
	}
	return nil
}

// end is called after a segment has been scanned. For each key found there, it sets the key's bit
// in settled and the bit of the key's newest document in won. It returns the number of such keys.
func (t *newestTracker) end(settled, won column.Bitmap) int {
	for _, k := range t.keys {
		settled.Set(int(k))
		won.Set(int(t.best[k].doc - 1))
	}
	n := len(t.keys)
	t.keys = t.keys[:0]
	return n
}
