package mutable

import (
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// ErrCut is returned by Cut for a position beyond the view.
var ErrCut = errors.New("the requested end position is outside the segment")

// Cut returns a new segment that is the view truncated to an earlier position, with the
// dictionaries, marks and rejected records that it had at that point. Closed blocks are shared.
// at.Marks and at.Errors are ignored and derived from the view.
func (v *View) Cut(at Position) (*Segment, error) {
	st := v.st
	if at.Rows > st.rows || at.Records > st.records || at.Rejected > st.rejected || at.NextOffset > st.next {
		return nil, fmt.Errorf("%w: requested %d rows (%d records), but the segment has %d rows (%d records)", ErrCut, at.Rows, at.Records, st.rows, st.records)
	}
	marks, refused := 1, min(len(st.errors), int(min(at.Rejected, MaxErrors)))
	for marks < len(st.marks) && st.marks[marks].Offset < at.NextOffset {
		marks++
	}
	at.Marks, at.Errors = st.marks[:marks:marks], st.errors[:refused:refused]
	blocks := make([]*Block, at.Rows/segment.BlockRows)
	for k := range blocks {
		blocks[k] = v.block(k)
	}
	var open Rows
	first := uint32(len(blocks)) * segment.BlockRows
	if err := v.ReadRows(first, int(at.Rows-first), &open); err != nil {
		return nil, err
	}
	s, err := New(st.seg.cfg)
	if err != nil {
		return nil, err
	}
	return s, s.Restore(blocks, func(yield func(*Rows, Position) bool) { yield(&open, at) })
}

// block returns closed block k in a form that another segment can restore.
func (v *View) block(k int) *Block {
	b := &Block{parts: make([]*part, len(v.st.cols)), newDictValues: make([]*column.Vector, len(v.st.cols))}
	for i := range v.st.cols {
		st := &v.st.cols[i]
		p, known := *st.closed[k], 0
		if k > 0 {
			known = st.closed[k-1].dictSize
		}
		if p.dictSize > known {
			b.newDictValues[i] = st.dict.values.Slice(known, p.dictSize)
		}
		b.parts[i] = &p
	}
	return b
}
