package upsert

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// Overlay returns a partition of table t as it would be if the rows of pending, which a transaction
// has not committed yet, followed the rows before end. It does not change x.
//
// stored holds results of Visible for some of the partition's segments. The segments in pending must
// have consecutive sequence numbers that x never reaches. m is a Merger for t, or nil if its rows need
// no merging. The result has one element for each element of stored and then of pending.
//
// Overlay copies the stored version of each pending key into a scratch partition, and ingests the
// pending rows there. The transaction therefore sees what its commit would produce, at a cost that
// depends only on the number of its own rows. Overlay charges the scratch partition to the given memory account,
// until the caller closes the account. It calls sqlerr.Abort if the account is exhausted.
func (x *Index) Overlay(
	memory *resource.Account, t *schema.Table, m *Merger, end uint64, stored, pending []segment.Segment,
) ([]segment.Segment, error) {
	versions, watermark, err := x.versionsBefore(end, pending)
	if err != nil {
		return nil, err
	}
	fields := t.Schema.Fields
	if m == nil {
		fields = slices.DeleteFunc(slices.Clone(fields), func(f schema.Field) bool { return !x.rule.reads(f.ID) })
	} else {
		m.Memory = memory
	}
	// Prefer the reader's segments. Those of a snapshot can have rows that compaction has since removed.
	find := func(row uint64) segment.Segment {
		if seg := findIn(stored, row); seg != nil {
			return seg
		}
		return x.find(row)
	}
	copies, versions, err := readVersions(memory, find, versions, fields)
	if err != nil {
		return nil, err
	}

	first := pending[0].Metadata().FirstSeq - uint64(copies.N)
	s := &scratchPartition{memory: memory}
	s.index = New(x.rule, first, s.find, nil)
	defer s.index.Close()
	if err := s.seed(fields, copies, watermark); err != nil {
		return nil, err
	}
	for _, seg := range pending {
		if err := s.ingest(t, m, seg); err != nil {
			return nil, err
		}
	}

	var superseded []uint64
	for i, row := range versions {
		if s.index.dead.has(first + uint64(i)) {
			superseded = append(superseded, row)
		}
	}
	out := slices.Concat(stored, s.segments[1:])
	for i, seg := range out {
		if i < len(stored) {
			out[i], err = hideRows(seg, superseded)
		} else {
			out[i], err = s.index.Visible(seg, s.index.Next())
		}
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// versionsBefore returns, in ascending order, the latest row before end of each key that occurs in
// segs. That row can be a tombstone. It also returns the value from which TTLs are measured.
func (x *Index) versionsBefore(end uint64, segs []segment.Segment) (rows []uint64, watermark int64, err error) {
	var b batch
	for _, seg := range segs {
		r, err := newReader(seg, &Rule{Key: x.rule.Key, Seed: x.rule.Seed})
		if err != nil {
			return nil, 0, err
		}
		for next := r.first; next < r.end; next = b.end {
			if err := r.read(next, &b); err != nil {
				return nil, 0, err
			}
			if rows, err = x.appendVersions(rows, &b, end); err != nil {
				return nil, 0, err
			}
		}
	}
	slices.Sort(rows)
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Compact(rows), x.watermark.value, nil
}

// appendVersions appends the latest row before end of each key in b.
func (x *Index) appendVersions(rows []uint64, b *batch, end uint64) ([]uint64, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.err != nil:
		return nil, x.err
	case end > x.next:
		return nil, ErrClosed // the caller's index was replaced by one that is still being built
	}
	for i := range b.seqs {
		at := x.keys.find(b.keys.at(i))
		if !at.found {
			continue
		}
		if at.row() >= end && end < x.dead.oldestReadSeq {
			return nil, ErrSnapshotTooOld
		}
		if row, ok := x.dead.versionBefore(at.row(), end); ok && row >= x.begin {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// readVersions reads some fields of rows, which must be in ascending order. found omits the rows that
// have been purged.
func readVersions(memory *resource.Account, find Find, rows []uint64, fields []schema.Field) (values *column.Batch, found []uint64, err error) {
	purged := make([]bool, len(rows))
	values = &column.Batch{N: len(rows), Cols: make([]*column.Vector, len(fields))}
	for i, f := range fields {
		if values.Cols[i], err = readField(memory, find, rows, f, purged); err != nil {
			return nil, nil, err
		}
	}
	for i, row := range rows {
		if !purged[i] {
			found = append(found, row)
		}
	}
	return values.Where(func(i int) bool { return !purged[i] }), found, nil
}

// hideRows masks the documents of seg that have one of the given sequence numbers, which must be in
// ascending order.
func hideRows(seg segment.Segment, rows []uint64) (segment.Segment, error) {
	r, err := newReader(seg, &Rule{})
	if err != nil {
		return nil, err
	}
	from, _ := slices.BinarySearch(rows, r.first)
	to, _ := slices.BinarySearch(rows, r.end)
	if from == to {
		return seg, nil
	}
	hidden := roaring.New()
	for _, row := range rows[from:to] {
		doc, there, err := r.locate(row)
		if err != nil {
			return nil, err
		}
		if there {
			hidden.Add(doc)
		}
	}
	if masked, ok := seg.(*segment.Masked); ok {
		return segment.Mask(masked.Segment, roaring.AndNot(segment.VisibleDocs(seg), hidden), nil), nil
	}
	return segment.MaskDeleted(seg, hidden, nil), nil
}

// scratchPartition is a short-lived partition in memory. Its first segment holds copies of stored rows.
type scratchPartition struct {
	memory   *resource.Account
	index    *Index
	segments []segment.Segment
}

func (s *scratchPartition) find(row uint64) segment.Segment { return findIn(s.segments, row) }

// seed adds the first segment. Its rows have distinct keys. They are not new, so they must not advance
// the watermark, which starts at the given value.
func (s *scratchPartition) seed(fields []schema.Field, rows *column.Batch, watermark int64) error {
	t := &schema.Table{Schema: &schema.Schema{Fields: fields}, Config: &schema.TableConfig{}}
	live, err := mutable.New(mutable.Config{Table: t, FirstSeq: s.index.Next()})
	if err != nil {
		return err
	}
	rule := s.index.rule
	s.index.rule.ttl, s.index.rule.deletedTTL = 0, 0
	s.segments = []segment.Segment{nil}
	err = s.append(live, rows)
	s.index.rule, s.index.watermark.value = rule, watermark
	return err
}

// ingest adds a segment. If m is not nil, it adds a copy whose rows are merged with their previous
// versions.
func (s *scratchPartition) ingest(t *schema.Table, m *Merger, seg segment.Segment) error {
	s.segments = append(s.segments, seg)
	if m == nil {
		return s.index.IndexRows(seg, time.Time{})
	}
	meta := seg.Metadata()
	live, err := mutable.New(mutable.Config{Name: meta.Name, Table: t, Partition: meta.Partition, FirstSeq: meta.FirstSeq})
	if err != nil {
		return err
	}
	source := func(row uint64) segment.Segment { return findIn([]segment.Segment{seg}, row) }
	for end := meta.FirstSeq + uint64(seg.NumDocs()); s.index.Next() < end; {
		next := s.index.Next()
		seqs := make([]uint64, min(batchRows, end-next))
		for i := range seqs {
			seqs[i] = next + uint64(i)
		}
		rows, _, err := readVersions(s.memory, source, seqs, t.Schema.Fields)
		if err != nil {
			return err
		}
		merged, err := m.Merge(s.index, *rows)
		if err != nil {
			return err
		}
		if err := s.append(live, &merged); err != nil {
			return err
		}
	}
	return nil
}

// append adds rows to live, which becomes the last segment, and indexes them.
func (s *scratchPartition) append(live *mutable.Segment, rows *column.Batch) error {
	before := live.Bytes()
	if live.Rows() == 0 {
		if err := s.memory.Reserve(live.OverheadBytes()); err != nil {
			return err
		}
	}
	if err := live.Append(rows); err != nil {
		return err
	}
	if err := s.memory.Reserve(live.Bytes() - before); err != nil {
		return err
	}
	if err := live.Commit(mutable.Commit{}); err != nil {
		return err
	}
	view := live.Snapshot()
	s.segments[len(s.segments)-1] = view
	return s.index.IndexRows(view, time.Time{})
}
