package upsert

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/segment"
)

// End returns one past the last sequence number of seg.
func End(seg segment.Segment) (uint64, error) {
	r, err := newReader(seg, &Rule{})
	if err != nil {
		return 0, err
	}
	return r.end, nil
}

// Replaced returns the superseded documents that compaction can drop from consecutive segments of a
// partition, without changing which rows are visible when the index is rebuilt. With a TTL it
// returns none, because expiry depends on earlier rows. The last row is always kept, to preserve
// the end of the sequence range. late is nil or holds, per segment, the rows recorded as having
// lost to an earlier row; see IndexRowsExcept.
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
	for i, s := range segs {
		out[i] = roaring.New()
		err := x.each(s, func(doc uint32, row uint64, key hash, unconditional bool) {
			if unconditional && rule.Compare != 0 && row >= x.truncated {
				return // its successor may be too old to supersede the rows of earlier segments that it hides
			}
			if at := x.keys.find(key); row < x.truncated || x.dead.has(row) && at.found && at.row() != row {
				// The row was truncated or has a newer version. A tombstone that is the latest
				// version of its key is invisible too, but is kept.
				out[i].Add(doc)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	for i, s := range slices.Backward(segs) {
		if n := s.NumDocs(); n > 0 { // skip trailing empty segments
			out[i].Remove(n - 1)
			break
		}
	}
	return out, nil
}

// Purged completes a purge. gone holds the documents to purge from each segment of a partition.
// Purged adds the superseded versions of the same keys, which would otherwise become visible again
// when the index is rebuilt. It does not add visible rows or a key's latest tombstone. See Replaced
// for the late parameter.
func Purged(rule Rule, segs []segment.Segment, late, gone []*roaring.Bitmap) error {
	if !slices.ContainsFunc(gone, func(docs *roaring.Bitmap) bool { return !docs.IsEmpty() }) {
		return nil
	}
	x, err := indexOf(rule, segs, late)
	if err != nil {
		return err
	}
	defer x.Close()
	// Purging a TRUNCATE marker also purges all rows before it, which would otherwise reappear.
	keys, truncated := map[hash]bool{}, uint64(0)
	for i, s := range segs {
		if gone[i].IsEmpty() {
			continue
		}
		err := x.each(s, func(doc uint32, row uint64, key hash, _ bool) {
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
		err := x.each(s, func(doc uint32, row uint64, key hash, _ bool) {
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

// indexOf builds an index over consecutive segments of a partition.
func indexOf(rule Rule, segs []segment.Segment, late []*roaring.Bitmap) (*Index, error) {
	x := New(rule, segs[0].Metadata().FirstSeq, func(row uint64) segment.Segment { return findIn(segs, row) }, nil)
	if late == nil {
		late = make([]*roaring.Bitmap, len(segs))
	}
	for i, s := range segs {
		if err := x.IndexRowsExcept(s, time.Time{}, late[i]); err != nil {
			x.Close()
			return nil, err
		}
	}
	return x, nil
}

// each calls f with the document ID, sequence number and primary key hash of every row of seg, and with
// whether the row is an unconditional tombstone. It holds x.mu during the calls.
func (x *Index) each(seg segment.Segment, f func(doc uint32, row uint64, key hash, unconditional bool)) error {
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
			f(doc+uint32(i), row, b.keys.at(i), b.isUnconditional(i))
		}
	}
	return nil
}
