package exec

import (
	"cmp"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// partitionTopN retains the top N rows of each partition for a Window or DISTINCT ON
// (plan.PartitionTopN). Like topN, it reads only the keys during the scan and materializes the output
// late. Each worker emits its own candidates, and the broker makes the final selection.
//
// A worker with many candidates tries a cutoffFilter instead of heaps. It passes its remaining rows
// through if it eliminates few of them, or if its heaps exceed its memory budget. Unlike the leaf, the
// operators above it can spill.
type partitionTopN struct {
	*topN
	partition []int // partition keys, as indexes into Task.Exprs
	rows      *rows
	// codes maps each segment's dictionary IDs to a cross-segment dictionary of codeCount codes. It
	// is nil unless there is a single partition key that has such a dictionary.
	codes     segmentCodes
	codeCount int
	// inputRows estimates the rows that pass the filter. It is 0 under a policy, because estimates depend on hidden rows.
	inputRows float64
}

func newPartitionTopN(q *query, emit func(*column.Batch) error) *partitionTopN {
	top := q.Leaf.First
	op := &partitionTopN{rows: newRows(q, emit), topN: &topN{q: q, order: top.OrderBy, limit: int(top.Rows)}}
	op.out = op.rows.out
	for _, e := range top.PartitionBy {
		op.partition = append(op.partition, q.AddExpr(e))
	}
	for _, k := range top.OrderBy {
		op.keys = append(op.keys, q.AddExpr(k.Expr))
	}
	return op
}

// Prepare implements operator.
func (op *partitionTopN) Prepare(segs []*filter.Filter) error {
	if len(op.partition) == 1 {
		// With a global dictionary, each worker needs a lookup table of four bytes per value. Use
		// it only if the tables leave most of the memory budget for candidate rows.
		dict, codes := op.q.globalCodes(segs, op.partition[0], 0.5)
		if dict != nil && 4*int64(dict.Size()*resource.Cores()) <= op.budget()/4 {
			op.codes, op.codeCount = codes, dict.Size()
		}
	}
	if !op.q.Leaf.HasPolicy {
		for _, flt := range segs {
			op.inputRows += flt.Rows()
		}
	}
	return op.rows.Prepare(segs)
}

// budget returns the bytes that all workers together may use.
func (op *partitionTopN) budget() int64 {
	if limit := op.q.Mem.Limit; limit > 0 {
		return min(maxCandidateBytes, limit/4)
	}
	return maxCandidateBytes
}

// Method implements operator.
func (op *partitionTopN) Method() string { return "top-N per partition" }

// orderMorsels scans the most promising morsels first. Without zone maps, it assumes that the sort
// key grows with the document number, as time does.
func (op *partitionTopN) orderMorsels(m []morsel) {
	if len(op.order) == 0 {
		return
	}
	if op.order[0].Desc {
		slices.Reverse(m)
	}
	op.topN.orderMorsels(m)
}

// NewSink implements operator.
func (op *partitionTopN) NewSink(r *scan.Reader) (scan.Sink, error) {
	ids := newPartitionIDs(op.q, r, op.partition)
	if op.codes != nil {
		ids.global, ids.byCode = op.codes, slices.Repeat([]uint32{kernel.NoRow}, op.codeCount)
	}
	rest, err := op.rows.NewSink(r)
	return &partitionTopSink{op: op, r: r, ids: ids, rest: rest.(*rowSink),
		budget: op.budget() / int64(len(op.q.workers))}, err
}

const (
	// passThroughRows is the number of retained rows above which a worker may give up pruning and
	// emit all remaining rows.
	passThroughRows = 1 << 17
	// A worker stops pruning and emits all remaining rows if it discards fewer than one in
	// minDropRatio rows.
	minDropRatio = 4
	// maxCandidateBytes is the memory budget of all workers together.
	maxCandidateBytes = 512 << 20
	// partitionBytes is the size of a partition without its key and rows.
	partitionBytes = 32
	// noCutoff is the cutoff while there are fewer than N candidates. No sort key exceeds it, so no
	// row is rejected.
	noCutoff = math.MaxUint64
)

// partitionTopSink is the per-worker state of partitionTopN.
type partitionTopSink struct {
	op  *partitionTopN
	r   *scan.Reader
	ids *partitionIDs
	// parts holds the candidates by partition ID. Once a partition has N rows, they form a heap with
	// the worst row on top. Any further rows are ties of that row.
	parts [][]topRow
	// cutoffs holds the abbreviated key of each partition's Nth row. It rejects most rows.
	cutoffs []uint64
	segment segmentCutoff
	held    int // number of candidate rows stored in parts
	seen    int
	mem     int64 // bytes of the candidates
	budget  int64 // this worker's memory budget, in bytes
	key     []byte
	abbrevs []uint64
	vecs    []*column.Vector // sort keys
	// filter, if set, prunes new rows instead of the heaps in parts. The heaps keep their earlier
	// candidates unchanged.
	filter      *cutoffFilter
	triedFilter bool
	passThrough bool
	rest        *rowSink
}

func (s *partitionTopSink) Open(seg *scan.Segment) error {
	s.ids.open(seg)
	s.segment = segmentCutoff{}
	return nil
}

func (s *partitionTopSink) Done() bool { return s.op.limit <= 0 }

// PrefersReverse implements reverser. It assumes that the sort key grows with the document number,
// as timestamps do.
func (s *partitionTopSink) PrefersReverse() bool { return len(s.op.order) > 0 && s.op.order[0].Desc }

func (s *partitionTopSink) Bytes() int64 {
	n := s.mem + int64(cap(s.parts))*partitionBytes + s.ids.bytes() + s.rest.Bytes()
	if s.filter != nil {
		n += 8 * int64(cap(s.cutoffs)+cap(s.filter.better))
	}
	return n
}

func (s *partitionTopSink) overBudget() bool {
	return s.Bytes() > s.budget || s.op.q.Mem.UnderPressure()
}

func (s *partitionTopSink) Consume(c *scan.Chunk) error {
	if s.passThrough {
		return s.rest.Consume(c)
	}
	ids, err := s.ids.assign(c)
	if err != nil {
		return err
	}
	for s.filter == nil && len(s.parts) < s.ids.count() {
		s.parts, s.cutoffs = append(s.parts, nil), append(s.cutoffs, noCutoff)
	}
	if s.vecs, err = appendVectors(s.vecs[:0], s.r, s.op.keys, c); err != nil {
		return err
	}
	exact := true
	if len(s.vecs) == 0 {
		s.abbrevs = append(s.abbrevs[:0], make([]uint64, c.N)...)
	} else {
		s.abbrevs, exact = abbreviateKeys(s.abbrevs, s.vecs[0], s.op.order[0].Desc, s.op.order[0].NullsFirst)
	}
	exact = exact && len(s.vecs) <= 1
	s.seen += c.N
	if s.filter != nil {
		return s.filterChunk(c, ids, exact)
	}
	for i, abbrev := range s.abbrevs[:c.N] {
		if abbrev > s.cutoffs[ids[i]] {
			continue
		}
		s.key = s.key[:0]
		// Build the full sort key only if the abbreviation is ambiguous: it is inexact, or it may
		// stand for NULL.
		if !exact || abbrev == 0 || abbrev == math.MaxUint64 {
			s.key = s.op.appendKey(s.key, s.vecs, i)
		}
		if s.offer(ids[i], c, i); len(s.key) >= wideKeyBytes {
			if err := s.r.Mem.Set(s.Bytes()); err != nil {
				return err
			}
		}
	}
	if s.held > filterRows && !s.triedFilter && s.op.limit <= maxFilterLimit && len(s.vecs) > 0 {
		s.startFilter()
	}
	s.passThrough = s.overBudget() || s.held > max(passThroughRows, s.seen-s.seen/minDropRatio)
	return nil
}

// offer retains row i of c, whose full key is s.key, if it is in the top N of partition id so far.
func (s *partitionTopSink) offer(id uint32, c *scan.Chunk, i int) {
	n, ties := s.op.limit, s.op.q.Leaf.First.Ties
	if len(s.parts[id]) < n {
		s.store(s.extend(id), c, i)
		if rows := s.parts[id]; len(rows) == n {
			for k := n/2 - 1; k >= 0; k-- {
				siftDown(rows, k)
			}
			s.cutoffs[id] = min(s.cutoffs[id], rows[0].abbrev)
		}
		return
	}
	top := s.parts[id][:n]
	if d := top[0].compare(s.abbrevs[i], s.key); d <= 0 {
		if d == 0 && ties {
			s.store(s.extend(id), c, i)
		}
		return
	}
	// Retain the evicted root if it ties with a row that stays in the heap. By the heap property,
	// it is enough to check the root's two children.
	if ties && slices.ContainsFunc(top[1:min(n, 3)], func(r topRow) bool { return r.compare(top[0].abbrev, top[0].key) == 0 }) {
		last := s.extend(id)
		top = s.parts[id][:n]
		*last, top[0] = top[0], *last
	} else if len(s.parts[id]) > n {
		for k := n; k < len(s.parts[id]); k++ {
			s.mem -= s.parts[id][k].bytes()
		}
		s.held -= len(s.parts[id]) - n
		clear(s.parts[id][n:])
		s.parts[id] = top
	}
	s.store(&top[0], c, i)
	siftDown(top, 0)
	s.cutoffs[id] = min(s.cutoffs[id], top[0].abbrev)
}

// extend appends an empty row to a partition and returns it.
func (s *partitionTopSink) extend(id uint32) *topRow {
	rows := append(s.parts[id], topRow{})
	s.mem += int64(cap(rows)-cap(s.parts[id])) * topRowBytes
	s.parts[id] = rows
	s.held++
	return &rows[len(rows)-1]
}

// store overwrites dst with row i of c, reusing its buffers.
func (s *partitionTopSink) store(dst *topRow, c *scan.Chunk, i int) {
	s.mem -= dst.bytes()
	dst.abbrev, dst.key, dst.seg, dst.doc = s.abbrevs[i], append(dst.key[:0], s.key...), s.r.Segment, c.Doc(i)
	if s.op.q.joins != nil {
		dst.buildRows = c.AppendBuildRows(dst.buildRows[:0], i)
	}
	s.mem += dst.bytes()
}

// bytes returns the size of the row's buffers.
func (r *topRow) bytes() int64 { return int64(cap(r.key)) + 4*int64(cap(r.buildRows)) }

// compareCandidates orders rows by their sort keys, and ties by document.
func compareCandidates(a, b *topRow) int {
	if d := a.compare(b.abbrev, b.key); d != 0 {
		return d
	}
	return cmp.Compare(a.doc, b.doc)
}

// siftDown restores a max-heap after row i has changed.
func siftDown(rows []topRow, i int) {
	for child := 2*i + 1; child < len(rows); i, child = child, 2*child+1 {
		if child+1 < len(rows) && compareCandidates(&rows[child+1], &rows[child]) > 0 {
			child++
		}
		if compareCandidates(&rows[child], &rows[i]) <= 0 {
			return
		}
		rows[i], rows[child] = rows[child], rows[i]
	}
}

// Finish materializes and emits the retained rows.
func (op *partitionTopN) Finish(sinks []scan.Sink, emit func(*column.Batch) error) error {
	r := scan.NewReader(op.q.Task, op.q.Exprs)
	rest := make([]scan.Sink, len(sinks))
	for i, x := range sinks {
		s := x.(*partitionTopSink)
		rest[i] = s.rest
		var held []topRow
		for k, rows := range s.parts {
			slices.SortFunc(rows, func(a, b topRow) int { return compareCandidates(&a, &b) })
			held, s.parts[k] = append(held, rows...), nil
			if len(held) < batchRows && k+1 < len(s.parts) {
				continue
			}
			if err := op.emitRows(r, held, emit); err != nil {
				return err
			}
			held = held[:0]
		}
	}
	return op.rows.Finish(rest, emit)
}
