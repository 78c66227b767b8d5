package upsert

import (
	"fmt"
	"maps"
	"math"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/segment"
)

// cachedMask holds the visible documents of a segment at read position end.
type cachedMask struct {
	rows uint32
	end  uint64
	docs *roaring.Bitmap
	// id identifies the sealed segment with the identity of, restricted to docs. The mask does not refer
	// to the segment itself, which would keep the footer of a closed segment in memory.
	of, id *segment.Identity
}

// Visible masks the rows of seg that are dead for a reader of the rows before end. end must not
// exceed Next. It returns ErrSnapshotTooOld if the undo log does not reach back that far.
//
// The result for a sealed segment keeps its identity while its visibility is unchanged, so
// dependent caches stay valid. Building a new mask costs one bit per row.
func (x *Index) Visible(seg segment.Segment, end uint64) (segment.Segment, error) {
	r, err := newReader(seg, &Rule{})
	if err != nil {
		return nil, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.err != nil:
		return nil, x.err
	case end > x.next:
		return nil, fmt.Errorf("segment %s: rows up to %d are not in the primary key index yet", seg.Metadata().Name, end)
	case end < x.compacted[seg.Metadata().Name].oldestRead:
		return nil, ErrSnapshotTooOld
	}
	name, grows := seg.Metadata().Name, seg.Metadata().Consuming
	changed, dropped := x.dead.changed(r.first, r.end), x.compacted[name].docs
	if changed == 0 && (dropped == nil || dropped.IsEmpty()) {
		return seg, nil
	}
	m := x.masks[name]
	if m == nil || m.rows != seg.NumDocs() || m.end != end && changed > min(end, m.end) {
		docs, err := x.visibleDocs(r, end, changed > end)
		if err != nil {
			return nil, err
		}
		if dropped != nil {
			docs.AndNot(dropped)
		}
		newest := m == nil || m.end <= end
		if m = (&cachedMask{rows: seg.NumDocs(), end: end, docs: docs}); newest {
			x.masks[name] = m
		}
	}
	sealed, ok := seg.(segment.Identified)
	if grows || !ok || sealed.Identity() == nil {
		return segment.Mask(seg, m.docs, nil), nil
	}
	if m.of != sealed.Identity() { // first use, or the segment's file was replaced or reopened
		m.of, m.id = sealed.Identity(), new(segment.Identity)
	}
	return segment.Mask(seg, m.docs, m.id), nil
}

// compaction describes the rows of a segment that a merge has dropped, and that the index never saw.
type compaction struct {
	docs       *roaring.Bitmap
	oldestRead uint64 // a reader of fewer rows may have seen some of docs
}

// HideCompacted prepares Visible for old, a segment that a merge has replaced with merged. The index may have been
// built from merged, and then knows nothing of the rows that the merge has dropped.
//
// Those rows are invisible from the end of merged on, but the index cannot tell which rows superseded them. Visible
// therefore rejects earlier reads of old, unless the dropped rows were never visible. late lists such rows as for
// IndexRowsExcept, and may be nil.
func (x *Index) HideCompacted(old, merged segment.Segment, late *roaring.Bitmap) error {
	from, err := newReader(old, &Rule{})
	if err != nil {
		return err
	}
	kept, err := newReader(merged, &Rule{})
	if err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		return x.err
	}
	stored := roaring.New() // offsets from the first row of old
	if from.first < kept.end {
		doc, err := kept.docOf(from.first)
		if err == nil {
			err = x.eachRow(kept, doc, from.end, func(_ uint32, row uint64) { stored.Add(uint32(row - from.first)) })
		}
		if err != nil {
			return err
		}
	}
	c := compaction{docs: roaring.New()}
	err = x.eachRow(from, 0, from.end, func(doc uint32, row uint64) {
		if offset := uint32(row - from.first); !stored.Contains(offset) && !x.dead.has(row) {
			if c.docs.Add(doc); late == nil || !late.Contains(offset) {
				c.oldestRead = kept.end
			}
		}
	})
	if err == nil {
		delete(x.masks, old.Metadata().Name)
		x.compacted[old.Metadata().Name] = c
	}
	return err
}

// eachRow calls f with the documents of r from doc on, and their sequence numbers, as long as those are below end.
func (x *Index) eachRow(r *reader, doc uint32, end uint64, f func(doc uint32, row uint64)) (err error) {
	for n := r.seg.NumDocs(); doc < n; {
		if x.rows.seqs, err = r.numbers(doc, int(min(batchRows, n-doc)), &x.rows); err != nil {
			return err
		}
		for _, row := range x.rows.seqs {
			if row >= end {
				return nil
			}
			f(doc, row)
			doc++
		}
	}
	return nil
}

// HidesCompacted reports whether HideCompacted has been called for the named segment.
func (x *Index) HidesCompacted(name string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	_, ok := x.compacted[name]
	return ok
}

// SupersededCount is the number of a segment's rows that the primary-key index hides, along with
// the state that CountSuperseded needs to decide whether to recount.
type SupersededCount struct {
	Rows uint64

	// The fields below record the state of the index and the segment when Rows was counted. Rows
	// stays valid until that state changes.
	index   *Index
	docs    uint32
	end     uint64
	changed uint64
}

// CountSuperseded returns the number of rows in a segment that a reader of the latest indexed row
// does not see: replaced rows, duplicates and tombstones. previous is the last result for the
// segment, or the zero value. Counting blocks ingestion and queries, so previous is returned if it is
// still valid. A recount reads only the metadata of a segment whose rows are numbered consecutively.
func (x *Index) CountSuperseded(seg segment.Segment, previous SupersededCount) (SupersededCount, error) {
	if previous.index == x && previous.docs == seg.NumDocs() {
		first := seg.Metadata().FirstSeq
		x.mu.Lock()
		changed := x.dead.changed(first, previous.end)
		known := x.err == nil && (changed == previous.changed || previous.end-first == uint64(previous.docs))
		if known && changed != previous.changed {
			previous.changed, previous.Rows = changed, x.dead.count(first, previous.end)
		}
		x.mu.Unlock()
		if known {
			return previous, nil
		}
	}
	r, err := newReader(seg, &Rule{})
	if err != nil {
		return SupersededCount{}, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.err != nil {
		return SupersededCount{}, x.err
	}
	count := SupersededCount{index: x, docs: seg.NumDocs(), end: r.end, changed: x.dead.changed(r.first, r.end)}
	switch {
	case count.changed == 0:
	case r.end-r.first == uint64(count.docs):
		count.Rows = x.dead.count(r.first, r.end)
	default: // a purge has removed rows, so count the segment's documents instead of sequence numbers
		docs, err := x.visibleDocs(r, x.next, false)
		if err != nil {
			return SupersededCount{}, err
		}
		count.Rows = uint64(count.docs) - docs.GetCardinality()
	}
	return count, nil
}

// PruneMasks evicts the cached visibility masks of segments that no longer exist, as reported by
// the callback.
func (x *Index) PruneMasks(there func(name string) bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.masks, func(name string, _ *cachedMask) bool { return !there(name) })
	maps.DeleteFunc(x.compacted, func(name string, _ compaction) bool { return !there(name) })
}

// visibleDocs returns the documents that a reader of the rows before end sees. The caller must set
// back if any document was superseded at or after end, so that the undo log is applied.
func (x *Index) visibleDocs(r *reader, end uint64, back bool) (*roaring.Bitmap, error) {
	n := r.seg.NumDocs()
	words := make([]uint64, (n+63)/64)
	if r.seqs == nil {
		for i := range words {
			words[i] = ^x.dead.word(r.first + uint64(i)*64)
		}
	} else if err := x.gather(r, words); err != nil {
		return nil, err
	}
	if back {
		rows, err := x.dead.since(end, r.first, r.end)
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			doc, there, err := r.locate(row)
			if err != nil {
				return nil, err
			}
			if there { // false if a purge has removed the row from the segment
				words[doc/64] |= 1 << (doc % 64)
			}
		}
	}
	if n%64 != 0 {
		words[len(words)-1] &= 1<<(n%64) - 1
	}
	return roaring.FromDense(words, false), nil
}

// gather sets a bit in words for each visible document of r's segment. It reads each document's
// sequence number, so it works for segments whose numbers are not consecutive.
func (x *Index) gather(r *reader, words []uint64) error {
	return x.eachRow(r, 0, math.MaxUint64, func(doc uint32, row uint64) {
		if !x.dead.has(row) {
			words[doc/64] |= 1 << (doc % 64)
		}
	})
}
