package upsert

import (
	"fmt"
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// reader reads the key, comparison, delete and sequence columns of a segment.
type reader struct {
	seg              segment.Segment
	keys             []segment.Column // primary key columns; an entry is nil if the segment lacks the column
	compare, deleted segment.Column
	seqs             segment.Column // stored sequence numbers; nil if they count up from first
	first, end       uint64         // rows [first, end)
	maxRows          uint32         // of a batch
	seed             uint64         // see Rule.Seed
}

func newReader(seg segment.Segment, rule *Rule) (*reader, error) {
	m := seg.Metadata()
	r := &reader{seg: seg, first: m.FirstSeq, end: m.FirstSeq + uint64(seg.NumDocs()), keys: make([]segment.Column, len(rule.Key)), maxRows: batchRows}
	r.seed = rule.Seed
	var err error
	open := func(id uint32) (c segment.Column) {
		if err == nil && id != 0 {
			c, err = seg.Column(id)
		}
		return c
	}
	for i, id := range rule.Key {
		r.keys[i] = open(id)
	}
	r.compare, r.deleted, r.seqs = open(rule.Compare), open(rule.Deleted), open(segment.SeqColumnID)
	if err == nil && r.seqs != nil && seg.NumDocs() > 0 {
		var last uint64
		last, err = r.seq(seg.NumDocs() - 1)
		r.end = last + 1
	}
	if err != nil {
		return nil, fmt.Errorf("segment %s: %w", m.Name, err)
	}
	return r, nil
}

// seq returns the sequence number of a document.
func (r *reader) seq(doc uint32) (uint64, error) {
	if r.seqs == nil {
		return r.first + uint64(doc), nil
	}
	v := column.New(schema.Int64, 1)
	if err := r.seqs.Read(doc, 1, v); err != nil {
		return 0, err
	}
	return uint64(v.Value(0).I), nil
}

// docOf returns the first document whose sequence number is at least row.
func (r *reader) docOf(row uint64) (uint32, error) {
	if row <= r.first {
		return 0, nil
	}
	if r.seqs == nil {
		return uint32(row - r.first), nil
	}
	var err error
	doc := sort.Search(int(r.seg.NumDocs()), func(doc int) bool {
		seq, bad := r.seq(uint32(doc))
		if bad != nil {
			err = bad
		}
		return seq >= row
	})
	return uint32(doc), err
}

// locate returns the document of a row. there is false if the segment does not contain the row, for
// example after a merge or purge.
func (r *reader) locate(row uint64) (doc uint32, there bool, err error) {
	if row >= r.end {
		return 0, false, nil
	}
	if doc, err = r.docOf(row); err != nil {
		return 0, false, err
	}
	seq, err := r.seq(doc)
	return doc, seq == row, err
}

// maxBatchBytes limits the decoded values of one column of a batch. A segment stores a repeated key only once.
const maxBatchBytes = 32 << 20

// maxIdleBatchBytes limits the buffer that an index keeps while it has no rows to read. A server can have thousands of indexes.
const maxIdleBatchBytes = 256 << 10

// read fills b starting at sequence number from, which must be less than r.end. It reads fewer rows if their keys are long.
func (r *reader) read(from uint64, b *batch) (err error) {
	if b.memory == nil {
		b.memory = resource.NewAccount(maxBatchBytes)
	}
	for ; r.maxRows > 1; r.maxRows /= 2 {
		b.vec.SetAccount(b.memory)
		if refusal := resource.Abortable(func() error { err = r.readRows(from, b); return nil }); refusal == nil {
			return err
		}
		b.vec, b.memory = column.Vector{}, resource.NewAccount(maxBatchBytes)
	}
	b.vec.Detach()
	return r.readRows(from, b)
}

// readRows is like read, for up to r.maxRows rows.
func (r *reader) readRows(from uint64, b *batch) error {
	doc, err := r.docOf(from)
	if err != nil {
		return err
	}
	if b.seqs, err = r.numbers(doc, int(min(r.maxRows, r.seg.NumDocs()-doc)), b); err != nil {
		return err
	}
	n := len(b.seqs)
	b.end = b.seqs[n-1] + 1
	b.keys.reset(n, r.seed)
	for _, c := range r.keys {
		if c == nil {
			for i := range n {
				b.keys.null(i)
			}
			continue
		}
		if err := r.column(c, doc, n, b); err != nil {
			return err
		}
		b.keys.column(&b.vec)
	}
	if b.values = b.values[:0]; r.compare != nil {
		if err := r.column(r.compare, doc, n, b); err != nil {
			return err
		}
		b.values = ordered(&b.vec, b.values)
	}
	for len(b.values) < n {
		b.values = append(b.values, nullValue)
	}
	return r.readTombstones(doc, n, b)
}

// column reads n values of c into b.vec, starting at doc.
func (r *reader) column(c segment.Column, doc uint32, n int, b *batch) error {
	b.vec.Reset(c.Meta().Type)
	if err := c.Read(doc, n, &b.vec); err != nil {
		return fmt.Errorf("segment %s, column %s: %w", r.seg.Metadata().Name, c.Meta().Name, err)
	}
	return nil
}

// numbers returns the sequence numbers of up to n documents, starting at doc. Sequence numbers can
// have gaps, so it stops before they span more than latestRows, the range for which comparisonCache
// is guaranteed to hold values.
func (r *reader) numbers(doc uint32, n int, b *batch) ([]uint64, error) {
	out := b.seqs[:0]
	if r.seqs == nil {
		for i := range uint64(n) {
			out = append(out, r.first+uint64(doc)+i)
		}
		return out, nil
	}
	if err := r.column(r.seqs, doc, n, b); err != nil {
		return nil, err
	}
	for i := range n {
		seq := uint64(b.vec.Value(i).I)
		if i > 0 && seq-out[0] >= latestRows {
			break
		}
		out = append(out, seq)
	}
	return out, nil
}

// readTombstones reads the delete column.
func (r *reader) readTombstones(doc uint32, n int, b *batch) error {
	b.deleted = b.deleted[:0]
	if r.deleted == nil {
		return nil
	}
	if err := r.column(r.deleted, doc, n, b); err != nil {
		return err
	}
	for i := range n {
		v := b.vec.Value(i)
		b.deleted = append(b.deleted, !v.Null && v.I != 0)
	}
	return nil
}
