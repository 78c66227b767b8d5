package exec

import (
	"bytes"
	"math"
	"sort"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// stringBound is the top-N threshold for a string key. IDs of a sorted dictionary preserve order,
// so rows can be rejected without decoding.
type stringBound struct {
	worst []byte // first sort key of the heap's worst row; nil if unknown
	// Only rows whose dictionary ID in the current segment is in [from, to) can enter the top-N
	// heap.
	from, to uint32
	known    bool
	rows     scan.Rows
	sub      scan.Chunk
}

// textKey returns the column of the first sort key if, in this segment, it is a string column with
// a sorted dictionary.
func (s *topSink) textKey(seg *scan.Segment) *scan.Column {
	x := seg.Exprs[s.op.keys[0]]
	if x.Mode != scan.ModeColumn {
		return nil
	}
	c := seg.Cols[x.Col]
	if c.IsBuildSide() || !c.IsDict() || c.Cast || !c.Ordered || !kernel.SortsBytewise(c.Type) {
		return nil
	}
	return c
}

// update recomputes the threshold from the top of the heap.
func (b *stringBound) update(s *topSink) {
	row := &s.rows[0]
	c := s.textKey(row.seg)
	if c == nil || c.HasNulls() {
		b.worst, b.known = nil, false
		return
	}
	var id [1]uint32
	c.Source.ReadIDs(row.doc, id[:])
	if text := c.Values.Bytes(int(id[0])); b.worst == nil || !bytes.Equal(text, b.worst) {
		b.worst = append(b.worst[:0], text...)
		if b.worst == nil {
			b.worst = []byte{}
		}
		b.open(s, s.r.Segment)
	}
}

// open converts the threshold string b.worst to the range of seg's dictionary IDs that can still
// enter the heap. The range excludes b.worst itself unless a further sort key could break the tie.
func (b *stringBound) open(s *topSink, seg *scan.Segment) {
	b.known = false
	if b.worst == nil {
		return
	}
	c, order := s.textKey(seg), s.op.order[0]
	if c == nil || !order.Desc && order.NullsFirst && c.HasNulls() {
		return
	}
	strict := len(s.op.keys) == 1
	at := func(least int) uint32 {
		return uint32(sort.Search(c.Values.N, func(id int) bool { return bytes.Compare(c.Values.Bytes(id), b.worst) >= least }))
	}
	b.from, b.to, b.known = 0, math.MaxUint32, true
	switch {
	case order.Desc && strict:
		b.from = at(1)
	case order.Desc:
		b.from = at(0)
	case strict:
		b.to = at(0)
	default:
		b.to = at(1)
	}
}

// survivorChunk returns a chunk with just the rows of c that passed the top-N threshold, so that only their
// strings are decoded.
func (b *stringBound) survivorChunk(s *topSink, c *scan.Chunk) *scan.Chunk {
	if len(s.pos) == c.N {
		return c
	}
	if b.rows.Available() == 0 {
		b.rows.Init(s.op.q.Task, len(s.op.q.Leaf.Joins))
	}
	b.rows.N = 0
	b.rows.Add(c, s.pos)
	b.sub = b.rows.Chunk()
	s.r.Next(&b.sub)
	for i := range s.pos {
		s.pos[i] = uint32(i)
	}
	return &b.sub
}

// survivors appends to pos the positions of the dictionary IDs that are in [b.from, b.to), which
// are the rows that may enter the top N. NULL has the highest ID.
func (b *stringBound) survivors(ids, pos []uint32) []uint32 {
	for i, id := range ids {
		if id-b.from < b.to-b.from {
			pos = append(pos, uint32(i))
		}
	}
	return pos
}
