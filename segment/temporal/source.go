package temporal

import (
	"math"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// source is one query's read state for one segment: its visible rows, key index and temporal
// columns.
type source struct {
	seg segment.Segment // the underlying segment, with any mask removed
	// id is the segment's identity, or nil if it has none. If cacheable is true, indexKey is the
	// segment's key in the index cache (Table.indexes).
	id        *segment.Identity
	indexKey  indexKey
	cacheable bool
	// Only the first docs documents can be visible. live marks the visible ones, and nil means all.
	docs uint32
	live column.Bitmap
	// masked is true if the caller passed a segment.Masked, which hides some rows. mask then
	// identifies that selection of rows in cache keys.
	masked bool
	mask   *segment.Identity
	// seen lists the ranges of the segment's sequence numbers that are visible at the queried
	// commit. It is nil if that excludes none of the documents [0, docs).
	seen []Rows
	// lazyVisibility is true if the live bitmap has not been filtered by the ranges in seen.
	// Filtering reads every sequence number, which would dominate the cost of a key lookup or a
	// point-in-time query. Readers must then call the hidden method for each row.
	lazyVisibility bool
	keys           []uint32
	// times holds the zone map of each block. It may cover more than docs documents.
	times []*zoneMap
	ix    *index
	// first is the first sequence number. seqs reads the stored sequence numbers, and is nil if
	// they are consecutive. lo and hi are their inclusive bounds.
	first  uint64
	seqs   *intReader
	lo, hi uint64

	from, to *intReader // valid-time start and end; to is nil in FORWARD tables
	op       *intReader // each event's operation (Put, Delete or Close); nil if all are Puts
}

// indexKey is the cache key of a segment's index. It is normally just the segment's first sequence
// number, so the index of a consuming segment is reused after the segment is sealed. That number
// does not identify rows that are uncommitted or not numbered consecutively, so their key also
// includes the segment's identity.
type indexKey struct {
	first uint64
	of    *segment.Identity
}

// indexKeyOf returns the cache key of a segment, or false if it is not cacheable.
func indexKeyOf(seg segment.Segment, id *segment.Identity, reordered bool, own uint64) (p indexKey, ok bool) {
	first := seg.Metadata().FirstSeq
	if !reordered && (own == 0 || first < own) {
		return indexKey{first: first}, true
	}
	return indexKey{first, id}, id != nil
}

// identityOf returns an identity that is stable across appends to seg, or nil.
func identityOf(seg segment.Segment) *segment.Identity {
	switch x := seg.(type) {
	case segment.Growing:
		return x.Growth()
	case segment.Identified:
		return x.Identity()
	}
	return nil
}

// open prepares seg for the query. It returns nil if the segment has no relevant rows.
func (r *resolver) open(seg segment.Segment) (*source, error) {
	t, q, s := r.t, r.q, &source{seg: seg}
	var visible *roaring.Bitmap
	if m, ok := seg.(*segment.Masked); ok {
		s.seg, s.masked, visible, s.mask = m.Segment, true, segment.VisibleDocs(m), m.Identity()
	}
	meta := s.seg.Metadata()
	s.first, s.docs = meta.FirstSeq, s.seg.NumDocs()
	if s.docs == 0 {
		return nil, nil
	}
	var err error
	if s.seqs, err = openIntReader(s.seg, segment.SeqColumnID, 0); err != nil {
		return nil, err
	}
	if !s.bound(q.reads()) {
		return nil, nil
	}
	if s.from, s.to, err = t.cols.open(s.seg); err != nil {
		return nil, err
	}
	if q.isInstantScan() && !s.reaches(q.Valid) {
		return nil, nil
	}
	if s.op, err = openIntReader(s.seg, t.cols.Op, Put); err != nil {
		return nil, err
	}
	if s.op != nil {
		if lo, hi := s.op.bounds(); lo == Put && hi == Put {
			s.op = nil
		}
	}
	s.id = identityOf(s.seg)
	s.indexKey, s.cacheable = indexKeyOf(s.seg, s.id, s.seqs != nil, q.Own)
	if s.ix, err = r.index(s.seg, s.indexKey, s.cacheable, s.docs); err != nil {
		return nil, err
	}
	s.keys, s.times = s.ix.first(s.docs), s.ix.zoneMaps()
	few := q.Keys != nil && s.seqs != nil || q.Valid.instant() && !t.cols.Forward() && s.reordered()
	if s.lazyVisibility = few && visible == nil; s.lazyVisibility {
		return s, nil
	}
	return s, s.computeLive(visible)
}

// hidden reports whether the row with sequence number seq is invisible at the queried commit
// although s.live may include it. That happens only if lazyVisibility is set.
func (s *source) hidden(seq int64) bool { return s.lazyVisibility && !within(s.seen, uint64(seq)) }

// reaches reports whether any event of the segment may overlap span.
func (s *source) reaches(span Span) bool {
	if s.to == nil {
		return true // FORWARD tables store no end time, so any event may overlap
	}
	first, _ := s.from.bounds()
	_, end := s.to.bounds()
	return first < span.To && end > span.From
}

// bound sets s.seen to the parts of the visible sequence ranges, seen, that fall in the segment.
// Where possible, it lowers s.docs to exclude invisible documents at the end. It returns false if
// no range overlaps the segment.
func (s *source) bound(seen []Rows) bool {
	if s.seqs != nil {
		lo, hi := s.seqs.bounds()
		s.lo, s.hi = uint64(lo), uint64(hi)
	} else {
		s.lo, s.hi = s.first, s.first+uint64(s.docs)-1
		if len(seen) > 0 && seen[len(seen)-1].To <= s.hi {
			if s.hi = seen[len(seen)-1].To - 1; s.hi < s.lo || s.hi == math.MaxUint64 {
				return false
			}
			s.docs = uint32(s.hi-s.first) + 1
		}
	}
	for _, r := range seen {
		if r.From, r.To = max(r.From, s.lo), min(r.To, s.hi+1); r.From < r.To {
			s.seen = append(s.seen, r)
		}
	}
	return len(s.seen) > 0
}

// computeLive sets s.live to the documents whose sequence numbers are in s.seen and that are also
// in the bitmap visible, if that is not nil.
func (s *source) computeLive(visible *roaring.Bitmap) error {
	if len(s.seen) == 1 && s.seen[0] == (Rows{s.lo, s.hi + 1}) {
		if s.seen = nil; visible == nil {
			return nil
		}
	}
	s.live = column.NewBitmap(int(s.docs))
	if s.seen == nil {
		s.live.SetAll(int(s.docs))
	}
	for _, r := range s.seen {
		if s.seqs == nil {
			setRange(s.live, int(r.From-s.first), int(r.To-s.first))
			continue
		}
		part := column.NewBitmap(int(s.docs))
		if err := s.seqs.match(0, int(s.docs), int64(r.From), int64(r.To-1), part); err != nil {
			return err
		}
		for i, w := range part {
			s.live[i] |= w
		}
	}
	if visible != nil {
		dense := column.NewBitmap(int(s.seg.NumDocs()))
		visible.WriteDenseTo(dense)
		for i := range s.live {
			s.live[i] &= dense[i]
		}
	}
	return nil
}

// setRange sets the bits in [lo, hi).
func setRange(b column.Bitmap, lo, hi int) {
	for ; lo < hi && lo&63 != 0; lo++ {
		b.Set(lo)
	}
	for ; lo+64 <= hi; lo += 64 {
		b[lo>>6] = math.MaxUint64
	}
	for ; lo < hi; lo++ {
		b.Set(lo)
	}
}

// blocks returns the number of blocks that contain potentially visible documents.
func (s *source) blocks() int { return int((s.docs + segment.BlockRows - 1) / segment.BlockRows) }

// block returns the first document of a block and the number of its documents.
func (s *source) block(b int) (from uint32, n int) {
	from = uint32(b) * segment.BlockRows
	return from, int(min(segment.BlockRows, s.docs-from))
}

// liveIn clears the invisible documents in sel, whose first bit is document from.
func (s *source) liveIn(from uint32, sel column.Bitmap) {
	if s.live == nil {
		return
	}
	live := s.live[from>>6:]
	for i := range sel {
		sel[i] &= live[i]
	}
}

// numbersOf fills dst with the sequence numbers of the sorted docs.
func (s *source) numbersOf(docs []uint32, dst []int64) error {
	if s.seqs != nil {
		return s.seqs.gather(docs, dst)
	}
	for i, d := range docs {
		dst[i] = int64(s.first) + int64(d)
	}
	return nil
}

// interval reads the intervals and sequence numbers of the sorted docs.
func (s *source) interval(docs []uint32, from, to, seqs []int64) error {
	if err := s.from.gather(docs, from); err != nil {
		return err
	}
	if s.to != nil {
		if err := s.to.gather(docs, to); err != nil {
			return err
		}
	}
	return s.numbersOf(docs, seqs)
}
