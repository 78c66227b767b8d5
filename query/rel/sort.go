package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// sorter implements sort and top-N. Computed keys are buffered as extra trailing columns. Under
// memory pressure it becomes an external merge sort.
type sorter struct {
	q     *Runtime
	input operator
	width int // columns of the input
	keys  []*eval.Program
	order []reduce.SortKey
	limit int64
	types []schema.Type
	buf   *buffer
	runs  []*rowFile
	ready bool

	rows   []uint32 // sort permutation of buf, returned up to at; unused after spilling
	at     int
	merged *reduce.Runs
	given  int64 // rows returned from merged
	held   int64 // bytes reserved for rows
	g      gatherer
}

func NewSort(b Builder, n *plan.Sort) (operator, error) {
	input, err := b.Build(n.Input)
	if err != nil {
		return nil, err
	}
	s := &sorter{q: b.Runtime(), input: input, limit: n.Limit, types: typesOf(n.Input.Columns())}
	s.width = len(s.types)
	s.keys, s.order, s.types, err = compileSortKeys(b, n.Keys, s.types)
	return s, err
}

// compileSortKeys compiles sort keys; a key that is a column needs no column of its own.
func compileSortKeys(b Builder, keys []plan.SortKey, types []schema.Type) ([]*eval.Program, []reduce.SortKey, []schema.Type, error) {
	var progs []*eval.Program
	var order []reduce.SortKey
	for _, k := range keys {
		col := len(types)
		if ref, ok := k.Expr.(*plan.ColRef); ok {
			col = ref.Index
		} else {
			p, err := b.Compile(k.Expr)
			if err != nil {
				return nil, nil, nil, err
			}
			progs = append(progs, p)
			types = append(types, k.Expr.Type())
		}
		order = append(order, reduce.SortKey{Col: col, Desc: k.Desc, NullsFirst: k.NullsFirst})
	}
	return progs, order, types, nil
}

func (s *sorter) open() error {
	s.release()
	return s.input.open()
}

func (s *sorter) close() {
	s.input.close()
	s.release()
}

func (s *sorter) release() {
	if s.buf != nil {
		s.buf.free()
	}
	for _, r := range s.runs {
		r.close()
	}
	s.q.mem.release(s.held)
	s.held, s.ready, s.runs, s.rows, s.at, s.merged, s.given = 0, false, nil, nil, 0, nil, 0
}

func (s *sorter) next() (*column.Batch, error) {
	if !s.ready {
		if err := s.collect(); err != nil {
			return nil, NameOperator(err, "sort")
		}
	}
	if s.merged != nil {
		return s.nextMerged()
	}
	if s.at == len(s.rows) {
		return nil, nil
	}
	end := min(s.at+batchRows, len(s.rows))
	rows := s.rows[s.at:end]
	s.at = end
	return s.g.take(&column.Batch{N: s.buf.batch.N, Cols: s.buf.batch.Cols[:s.width]}, rows), nil
}

func (s *sorter) nextMerged() (*column.Batch, error) {
	n := int64(batchRows)
	if s.limit >= 0 {
		n = min(n, s.limit-s.given)
	}
	if n == 0 {
		return nil, nil
	}
	if err := s.q.check(); err != nil {
		return nil, err
	}
	b, err := s.merged.Next(int(n))
	if err != nil || b == nil {
		return nil, err
	}
	s.given += int64(b.N)
	return &column.Batch{N: b.N, Cols: b.Cols[:s.width]}, nil
}

func (s *sorter) collect() error {
	if s.buf == nil {
		s.buf = newBuffer(s.q, s.types)
	}
	err := drain(s.q, s.input, func(b *column.Batch, _ bool) error {
		if err := s.addKeyed(b); err != nil {
			return err
		}
		return s.prune()
	})
	if err != nil {
		return err
	}
	return s.finishInput()
}

// finishInput sorts the buffer, or starts merging the spilled runs.
func (s *sorter) finishInput() error {
	s.ready = true
	if len(s.runs) > 0 {
		return s.merge()
	}
	s.held = reduce.OrderBytes(s.buf.batch.N)
	if err := s.q.mem.reserve(s.held); err != nil {
		return err
	}
	s.rows = reduce.Order(s.buf.batch, s.order, s.limit)
	return nil
}

// sortBytes estimates what sorting rows allocates: their order, and a copy of them.
func sortBytes(b *column.Batch) int64 { return batchBytes(b) + reduce.OrderBytes(b.N) }

func (s *sorter) addKeyed(b *column.Batch) error {
	vecs, err := evalAll(s.q.ctx, s.keys, b)
	if err != nil {
		return err
	}
	keyed := &column.Batch{N: b.N, Cols: append(b.Cols[:s.width:s.width], vecs...)}
	if s.buf.batch.N > 0 && s.q.canSpill() && s.q.mem.underPressure(s.buf.growth(keyed)/2+reduce.OrderBytes(s.buf.batch.N)) {
		if err := s.writeRun(); err != nil {
			return err
		}
	}
	return s.buf.add(keyed)
}

// prune trims a top-N buffer to N rows once it is much larger than N.
func (s *sorter) prune() error {
	if s.limit < 0 || int64(s.buf.batch.N) < 2*s.limit+4*batchRows {
		return nil
	}
	if err := s.q.mem.check(sortBytes(s.buf.batch)); err != nil {
		return err
	}
	best := reduce.Sort(s.buf.batch, s.order, s.limit)
	s.buf.free()
	return s.buf.add(best)
}

// writeRun spills the buffer as a sorted run.
func (s *sorter) writeRun() error {
	f, err := s.q.newRowFile("sort", s.types)
	if err != nil {
		return err
	}
	s.runs = append(s.runs, f)
	order := reduce.Order(s.buf.batch, s.order, s.limit)
	for from := 0; from < len(order); from += batchRows {
		if err := s.q.check(); err != nil {
			return err
		}
		if err := f.add(s.g.take(s.buf.batch, order[from:min(from+batchRows, len(order))])); err != nil {
			return err
		}
	}
	s.buf.drop()
	return f.flush()
}

// merge begins to read the runs.
func (s *sorter) merge() error {
	if s.buf.batch.N > 0 {
		if err := s.writeRun(); err != nil {
			return err
		}
	}
	var sources []func() (*column.Batch, error)
	for _, r := range s.runs {
		if err := r.open(); err != nil {
			return err
		}
		sources = append(sources, r.next)
	}
	s.merged = reduce.NewRuns(s.order, sources)
	return nil
}
