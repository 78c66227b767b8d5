package exec

import (
	"bytes"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// partitionTopN retains the top N rows of each partition for a Window above the leaf
// (plan.PartitionTopN). Like topN, it reads only the keys during the scan and materializes the output
// late. Each worker emits its own candidates, and the Window makes the final selection.
//
// A worker that eliminates few rows, because partitions are tiny, passes its remaining rows
// through.
type partitionTopN struct {
	*topN
	partition []int // expression indexes
	rows      *rows
}

func newPartitionTopN(q *query, emit func(*column.Batch) error) *partitionTopN {
	f := q.Leaf.First
	op := &partitionTopN{rows: newRows(q, emit), topN: &topN{q: q, order: f.OrderBy, limit: int(f.Rows)}}
	op.out = op.rows.out
	for _, e := range f.PartitionBy {
		op.partition = append(op.partition, q.AddExpr(e))
	}
	for _, k := range f.OrderBy {
		op.keys = append(op.keys, q.AddExpr(k.Expr))
	}
	return op
}

// Method implements operator.
func (op *partitionTopN) Method() string { return "top-N per partition" }

// orderMorsels does nothing, because a per-partition top-N cannot skip blocks.
func (op *partitionTopN) orderMorsels([]morsel) {}

// NewSink implements operator.
func (op *partitionTopN) NewSink(r *scan.Reader) (scan.Sink, error) {
	rest, err := op.rows.NewSink(r)
	return &partitionTopSink{op: op, r: r, ids: kernel.NewKeyTable(), rest: rest.(*rowSink)}, err
}

const (
	// passThroughRows is the number of retained rows above which a worker considers passing rows
	// through.
	passThroughRows = 1 << 17
	// A worker switches to pass-through if it drops fewer than one in minDropRatio rows.
	minDropRatio = 4
	// partitionBytes is the approximate overhead of a partition.
	partitionBytes = 64
)

// partitionTopSink is the per-worker state of partitionTopN.
type partitionTopSink struct {
	op          *partitionTopN
	r           *scan.Reader
	ids         *kernel.KeyTable
	parts       []partitionRows
	seen        int
	held        int
	mem         int64 // bytes of row keys
	key         []byte
	vecs        []*column.Vector // partition keys, then sort keys
	passThrough bool
	rest        *rowSink
}

// partitionRows holds about 2N candidates of a partition. After the first trim, worst is the sort
// key of the Nth row.
type partitionRows struct {
	rows  []topRow
	worst []byte
}

func (s *partitionTopSink) Open(*scan.Segment) error { return nil }
func (s *partitionTopSink) Done() bool               { return s.op.limit <= 0 }

func (s *partitionTopSink) Bytes() int64 {
	return s.mem + int64(s.held)*2*topRowBytes + int64(cap(s.parts))*partitionBytes + s.ids.Bytes() + s.rest.Bytes()
}

func (s *partitionTopSink) Consume(c *scan.Chunk) error {
	if s.passThrough {
		return s.rest.Consume(c)
	}
	s.vecs = s.vecs[:0]
	for _, list := range [][]int{s.op.partition, s.op.keys} {
		for _, e := range list {
			v, err := s.r.Vector(e, c)
			if err != nil {
				return err
			}
			s.vecs = append(s.vecs, v)
		}
	}
	part, keys := s.vecs[:len(s.op.partition)], s.vecs[len(s.op.partition):]
	for i := range c.N {
		s.key = s.key[:0]
		for _, v := range part {
			s.key = kernel.AppendKey(s.key, v, i)
		}
		id, isNew := s.ids.Find(s.key)
		if isNew {
			s.parts = append(s.parts, partitionRows{})
		}
		s.key = s.key[:0]
		for k, v := range keys {
			o := &s.op.order[k]
			s.key = kernel.AppendOrderKey(s.key, v, i, o.Desc, o.NullsFirst)
		}
		s.offer(&s.parts[id], c, i)
	}
	s.seen += c.N
	s.passThrough = s.held > passThroughRows && s.held > s.seen-s.seen/minDropRatio
	return nil
}

// offer retains row i of c if it can be in the top N of its partition.
func (s *partitionTopSink) offer(p *partitionRows, c *scan.Chunk, i int) {
	if p.worst != nil {
		if d := bytes.Compare(s.key, p.worst); d > 0 || d == 0 && !s.op.q.Leaf.First.Ties {
			return
		}
	}
	row := topRow{key: slices.Clone(s.key), sp: s.r.Segment, doc: c.Doc(i)}
	if s.op.q.joins != nil {
		row.buildRows = c.AppendBuildRows(make([]uint32, 0, len(s.op.q.Leaf.Joins)), i)
	}
	p.rows = append(p.rows, row)
	s.mem += row.bytes()
	s.held++
	if len(p.rows) >= 2*s.op.limit+2 {
		s.trim(p)
	}
}

func (r *topRow) bytes() int64 { return int64(len(r.key)) + allocSlack + 4*int64(len(r.buildRows)) }

// trim drops all but the top N rows of a partition and, if requested, their ties.
func (s *partitionTopSink) trim(p *partitionRows) {
	slices.SortFunc(p.rows, func(a, b topRow) int { return bytes.Compare(a.key, b.key) })
	n := s.op.limit
	p.worst = p.rows[n-1].key
	for s.op.q.Leaf.First.Ties && n < len(p.rows) && bytes.Equal(p.rows[n].key, p.worst) {
		n++
	}
	for i := n; i < len(p.rows); i++ {
		s.mem -= p.rows[i].bytes()
	}
	s.held -= len(p.rows) - n
	clear(p.rows[n:])
	p.rows = p.rows[:n]
}

// Finish materializes and emits the retained rows.
func (op *partitionTopN) Finish(sinks []scan.Sink, emit func(*column.Batch) error) error {
	r := scan.NewReader(op.q.Task, op.q.Exprs)
	rest := make([]scan.Sink, len(sinks))
	for i, x := range sinks {
		s := x.(*partitionTopSink)
		rest[i] = s.rest
		var held []topRow
		for k := range s.parts {
			held = append(held, s.parts[k].rows...)
			s.parts[k].rows = nil
		}
		for len(held) > 0 {
			n := min(len(held), batchRows)
			b, err := op.fetch(r, held[:n])
			if err != nil {
				return err
			}
			if err := emit(b); err != nil {
				return err
			}
			held = held[n:]
		}
	}
	return op.rows.Finish(rest, emit)
}
