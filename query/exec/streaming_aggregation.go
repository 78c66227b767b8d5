package exec

import (
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/group"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/segment"
)

// span is the unit of work of streaming aggregation, which applies if every segment is sorted by a
// group key. A span covers a range of key values, and has one morsel for each segment with rows in
// that range. No group crosses a span boundary, so the groups of a span can be emitted as soon as
// it has been read.
type span []morsel

const (
	// spanPieces limits the average number of segments that one key range (span) reads. If the
	// segments overlap more, the fragmented reads cost more than streaming aggregation saves.
	spanPieces = 8
	// minSpansPerWorker is the minimum number of key ranges (spans) to create per worker, for load
	// balancing.
	minSpansPerWorker = 4
)

// spans range-partitions the rows by a sorted group key. It returns nil if streaming aggregation is
// impossible or unprofitable.
func (q *query) spans(op *group.Operator, segs []*segPlan, workers int) ([]span, error) {
	expr, rows := op.SpanRows()
	if rows == 0 || q.remote != nil {
		// Streaming needs all segments in memory at once, which remote segments may not be.
		return nil, nil
	}
	passing := 0.0
	s := spanner{}
	for _, sp := range segs {
		if sp.tree != nil {
			return nil, nil
		}
		if sp.None || sp.Docs == 0 {
			continue
		}
		s.segs = append(s.segs, sortedSegment{sp: sp, col: sp.Cols[sp.Exprs[expr].Col].Source})
		s.docs += int(sp.Docs)
		passing += sp.Rows()
	}
	s.step = min(int(float64(rows)*float64(s.docs)/max(passing, 1)), s.docs/(minSpansPerWorker*workers)) + 1
	if !s.findBounds() {
		return nil, s.err
	}
	out := s.split()
	for _, part := range out {
		docs := 0
		for i := range part {
			docs += int(part[i].to - part[i].from)
		}
		if docs > s.docs/workers && workers > 1 {
			// One key range exceeds a worker's fair share of the rows and cannot be split, so do
			// not use streaming aggregation.
			return nil, s.err
		}
	}
	if s.err == nil {
		op.EnableStreaming()
	}
	return out, s.err
}

// spanner divides the values of the sorted GROUP BY column into key ranges (spans) for streaming
// aggregation. The field step is the target number of rows per range.
type spanner struct {
	segs   []sortedSegment
	docs   int
	step   int
	bounds []column.Value // ascending lower bounds of all spans but the first
	buf    column.Vector
	err    error // error from reading the sort column, checked by query.spans
}

// sortedSegment is a segment with the column that it is sorted by.
type sortedSegment struct {
	sp  *segPlan
	col segment.Column
}

// value returns the value of doc, backed by buf.
func (s *spanner) value(x *sortedSegment, doc uint32, buf *column.Vector) column.Value {
	if err := x.col.Read(doc, 1, buf); err != nil {
		s.err = err
		return x.col.Meta().Min
	}
	return buf.Value(0)
}

// findBounds picks the boundaries between key ranges from evenly spaced samples of each segment. It
// returns false if the ranges would split the segments into too many small pieces.
func (s *spanner) findBounds() bool {
	var all []column.Value
	for i := range s.segs {
		x := &s.segs[i]
		for doc := s.step / 2; doc < int(x.sp.Docs); doc += s.step {
			all = append(all, s.value(x, uint32(doc), &column.Vector{}))
		}
	}
	sort.Slice(all, func(i, k int) bool { return segment.Compare(all[i], all[k]) < 0 })
	for i, v := range all {
		if i == 0 || segment.Compare(all[i-1], v) < 0 {
			s.bounds = append(s.bounds, v)
		}
	}
	pieces := 0
	for i := range s.segs {
		m := s.segs[i].col.Meta()
		if !m.HasRange {
			return false
		}
		pieces += s.spanOf(m.Max) - s.spanOf(m.Min) + 1
	}
	return s.err == nil && len(s.bounds) > 1 && pieces*s.step <= spanPieces*s.docs
}

// spanOf returns the index of the span that contains v.
func (s *spanner) spanOf(v column.Value) int {
	return sort.Search(len(s.bounds), func(i int) bool { return segment.Compare(s.bounds[i], v) > 0 })
}

func (s *spanner) split() []span {
	out := make([]span, len(s.bounds)+1)
	for i := range s.segs {
		x := &s.segs[i]
		blocks := x.sp.blocks(true)
		m := x.col.Meta()
		from, last := uint32(0), s.spanOf(m.Max)
		for k := s.spanOf(m.Min); k <= last && from < x.sp.Docs; k++ {
			to := x.sp.Docs
			if k < len(s.bounds) {
				to = s.find(x, from, s.bounds[k])
			}
			if part := within(blocks, from, to); from < to && len(part) > 0 {
				out[k] = append(out[k], morsel{sp: x.sp, blocks: part, from: from, to: to})
			}
			from = to
		}
	}
	return out
}

// find returns the first document >= from whose value is >= v.
func (s *spanner) find(x *sortedSegment, from uint32, v column.Value) uint32 {
	return from + uint32(sort.Search(int(x.sp.Docs-from), func(i int) bool {
		return segment.Compare(s.value(x, from+uint32(i), &s.buf), v) >= 0
	}))
}

// within returns the blocks that have documents from..to-1.
func within(blocks []scan.Block, from, to uint32) []scan.Block {
	lo := sort.Search(len(blocks), func(i int) bool { return blocks[i].From+uint32(blocks[i].N) > from })
	hi := sort.Search(len(blocks), func(i int) bool { return blocks[i].From >= to })
	return blocks[lo:max(lo, hi)]
}

// runSpan aggregates the rows of one key range and emits its groups, which are then complete.
func (w *worker) runSpan(s span) error {
	sink := w.sink.(*group.Sink)
	// Rows arrive in key order if they come from one segment and skip the hash join probes, which
	// may reorder them.
	sink.BeginSpan(len(s) == 1 && (w.joins == nil || s[0].sp.joins.Resolved()))
	for i := range s {
		if err := w.runMorsel(&s[i]); err != nil {
			return err
		}
	}
	w.cpu.Begin()
	defer w.cpu.End()
	return sink.EndSpan()
}
