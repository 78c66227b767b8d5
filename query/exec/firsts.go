package exec

import (
	"bytes"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// firsts keeps of each partition the first rows by ORDER BY, as a Window above the leaf
// needs them (plan.LeafFirst). Like topN it reads only the keys of the rows that pass,
// and the output at the end. Each worker keeps its own; the Window chooses among them.
//
// Where nearly every row has a partition of its own that saves nothing: a worker that
// notices gives the further rows as they are.
type firsts struct {
	*topN
	partition []int // expressions
	rows      *rows
}

func newFirsts(q *query, emit func(*column.Batch) error) *firsts {
	f := q.Leaf.First
	op := &firsts{rows: newRows(q, emit), topN: &topN{q: q, order: f.OrderBy, limit: int(f.Rows)}}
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
func (op *firsts) Method() string { return "top-N per partition" }

// orderMorsels leaves them in their order: no block can be skipped for the others.
func (op *firsts) orderMorsels([]morsel) {}

// NewSink implements operator.
func (op *firsts) NewSink(r *scan.Reader) (scan.Sink, error) {
	rest, err := op.rows.NewSink(r)
	return &firstSink{op: op, r: r, ids: kernel.NewKeyTable(), rest: rest.(*rowSink)}, err
}

const (
	// manyFirsts is the number of rows from which a worker asks whether keeping them
	// pays.
	manyFirsts = 1 << 17
	// fewDropped is the part of rows that must be dropped for it: one in so many.
	fewDropped = 4
	// partitionBytes is about what a partition takes beside its rows.
	partitionBytes = 64
)

// firstSink is what one worker keeps.
type firstSink struct {
	op     *firsts
	r      *scan.Reader
	ids    *kernel.KeyTable
	parts  []firstRows
	seen   int
	held   int
	mem    int64 // of the keys of rows
	key    []byte
	vecs   []*column.Vector // partition, then keys
	gaveUp bool
	rest   *rowSink
}

// firstRows are the rows of a partition, up to twice as many as are wanted. Once there
// are enough, worst is the key that a row must not exceed.
type firstRows struct {
	rows  []topRow
	worst []byte
}

func (s *firstSink) Open(*scan.Segment) error { return nil }
func (s *firstSink) Done() bool               { return s.op.limit <= 0 }

func (s *firstSink) Bytes() int64 {
	return s.mem + int64(s.held)*2*topRowBytes + int64(cap(s.parts))*partitionBytes + s.ids.Bytes() + s.rest.Bytes()
}

func (s *firstSink) Consume(c *scan.Chunk) error {
	if s.gaveUp {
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
			s.parts = append(s.parts, firstRows{})
		}
		s.key = s.key[:0]
		for k, v := range keys {
			o := &s.op.order[k]
			s.key = kernel.AppendOrderKey(s.key, v, i, o.Desc, o.NullsFirst)
		}
		s.offer(&s.parts[id], c, i)
	}
	s.seen += c.N
	s.gaveUp = s.held > manyFirsts && s.held > s.seen-s.seen/fewDropped
	return nil
}

// offer takes row i of the chunk if it may be among the first of its partition.
func (s *firstSink) offer(p *firstRows, c *scan.Chunk, i int) {
	if p.worst != nil {
		if d := bytes.Compare(s.key, p.worst); d > 0 || d == 0 && !s.op.q.Leaf.First.Ties {
			return
		}
	}
	row := topRow{key: slices.Clone(s.key), sp: s.r.Segment, doc: c.Doc(i)}
	if s.op.q.joins != nil {
		row.partners = c.AppendPartners(make([]uint32, 0, len(s.op.q.Leaf.Joins)), i)
	}
	p.rows = append(p.rows, row)
	s.mem += row.bytes()
	s.held++
	if len(p.rows) >= 2*s.op.limit+2 {
		s.cut(p)
	}
}

func (r *topRow) bytes() int64 { return int64(len(r.key)) + allocSlack + 4*int64(len(r.partners)) }

// cut drops the rows of a partition that are not among its first.
func (s *firstSink) cut(p *firstRows) {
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

// Finish reads the output of the rows that stay.
func (op *firsts) Finish(sinks []scan.Sink, emit func(*column.Batch) error) error {
	r := scan.NewReader(op.q.Task, op.q.Exprs)
	rest := make([]scan.Sink, len(sinks))
	for i, x := range sinks {
		s := x.(*firstSink)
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
