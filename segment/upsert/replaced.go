package upsert

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/segment"
)

// End returns the number behind the last row of a segment.
func End(seg segment.Segment) (uint64, error) {
	r, err := newReader(seg, &Rule{})
	if err != nil {
		return 0, err
	}
	return r.end, nil
}

// Replaced returns, for each of some segments of a partition that follow one another, the documents that
// a merged one can do without: others of these rows took their place, or were there first. Whoever reads
// all rows that are left comes to the same as before. Where keys are forgotten after a time there are none,
// since that depends on the rows before. The last row always stays, so that the numbers up to it are known
// to be taken. late is nil or has the recorded late rows of each segment, as for TakeExcept.
func Replaced(rule Rule, segs []segment.Segment, late []*roaring.Bitmap) ([]*roaring.Bitmap, error) {
	out := make([]*roaring.Bitmap, len(segs))
	if rule.expires() || len(segs) == 0 {
		return out, nil
	}
	x, err := indexOf(rule, segs, late)
	if err != nil {
		return nil, err
	}
	defer x.Close()
	needed := x.justDeleted()
	for i, s := range segs {
		out[i] = roaring.New()
		err := x.each(s, func(doc uint32, row uint64, key hash) {
			if needed.kind != nothing && row == needed.row {
				return
			}
			if at := x.keys.find(key); row < x.truncated || x.dead.has(row) && at.found && at.row() != row { // a row that took its key away stays
				out[i].Add(doc)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	for i, s := range slices.Backward(segs) {
		if n := s.NumDocs(); n > 0 { // behind it are segments whose records gave no rows
			out[i].Remove(n - 1)
			break
		}
	}
	return out, nil
}

// Purged adds to the documents that are to go from each segment of a partition those that must go with
// them: the rows of the same keys that do not stand, for one of these would stand in the place of a row that
// is gone. So a key whose row goes is as if it had never been. Other rows that stand stay, and so does one that
// took its key away. late is as for Replaced.
func Purged(rule Rule, segs []segment.Segment, late, gone []*roaring.Bitmap) error {
	if !slices.ContainsFunc(gone, func(docs *roaring.Bitmap) bool { return !docs.IsEmpty() }) {
		return nil
	}
	x, err := indexOf(rule, segs, late)
	if err != nil {
		return err
	}
	defer x.Close()
	keys, truncated := map[hash]bool{}, uint64(0) // the rows before a TRUNCATE marker go with the marker
	for i, s := range segs {
		if gone[i].IsEmpty() {
			continue
		}
		err := x.each(s, func(doc uint32, row uint64, key hash) {
			if !gone[i].Contains(doc) {
				return
			}
			if keys[key] = true; x.isTruncate(key) {
				truncated = row
			}
		})
		if err != nil {
			return err
		}
	}
	for i, s := range segs {
		err := x.each(s, func(doc uint32, row uint64, key hash) {
			if row < truncated {
				gone[i].Add(doc)
			}
			if !x.dead.has(row) || !keys[key] {
				return
			}
			if at := x.keys.find(key); !at.found || at.row() != row {
				gone[i].Add(doc)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// indexOf returns an index that has taken up some segments of a partition that follow one another.
func indexOf(rule Rule, segs []segment.Segment, late []*roaring.Bitmap) (*Index, error) {
	x := New(rule, segs[0].Metadata().FirstSeq, func(row uint64) segment.Segment {
		for _, s := range segs {
			if end, err := End(s); err == nil && row >= s.Metadata().FirstSeq && row < end {
				s.Retain()
				return s
			}
		}
		return nil
	}, nil)
	if late == nil {
		late = make([]*roaring.Bitmap, len(segs))
	}
	for i, s := range segs {
		if err := x.TakeExcept(s, time.Time{}, late[i]); err != nil {
			x.Close()
			return nil, err
		}
	}
	return x, nil
}

// each calls a function, with the index locked, for every row of a segment.
func (x *Index) each(seg segment.Segment, f func(doc uint32, row uint64, key hash)) error {
	r, err := newReader(seg, &x.rule)
	if err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	b := &x.rows
	for doc, n := uint32(0), seg.NumDocs(); doc < n; doc += uint32(len(b.seqs)) {
		seq, err := r.seq(doc)
		if err == nil {
			err = r.read(seq, b)
		}
		if err != nil {
			return err
		}
		for i, row := range b.seqs {
			f(doc+uint32(i), row, b.keys.at(i))
		}
	}
	return nil
}
