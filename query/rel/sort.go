package rel

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// sorter implements sort and top-N. Computed keys are buffered as extra trailing columns. Under
// memory pressure it becomes an external merge sort.
type sorter struct {
	rt    *queryRuntime
	input operator
	width int // number of input columns, excluding computed sort keys
	keys  []*eval.Program
	order []reduce.SortKey
	limit int64
	skip  int64 // leading rows that are still to be omitted
	types []schema.Type
	buf   *buffer
	runs  []*rowFile
	ready bool
	codes *keyCodes
	// minRunBytes is the size up to which buf does not spill.
	minRunBytes int64
	// rowBytes is the largest average size of the rows in buf when it was sorted.
	rowBytes int64
	// pruned is set while the first limit rows of buf are sorted. The last of those rows is then
	// the top-N cutoff: new rows that do not sort before it are dropped.
	pruned bool
	before []uint32
	kept   gatherer

	// rows is the sort permutation of buf. rows[:at] have already been returned. It is unused after
	// spilling.
	rows     []uint32
	at       int
	merged   *reduce.Runs
	returned int64 // rows returned from merged
	held     int64 // bytes reserved for rows or merged
	g        gatherer
}

// newSort returns a sort operator, or a top-N operator if n has a limit.
func newSort(b operatorBuilder, n *plan.Sort) (operator, error) {
	input, err := b.Build(n.Input)
	if err != nil {
		return nil, err
	}
	s := &sorter{rt: b.Runtime(), input: input, limit: n.Limit, types: typesOf(n.Input.Columns())}
	s.width = len(s.types)
	s.codes = requestCodes(input, n)
	s.keys, s.order, s.types, err = compileSortKeys(b, n.Keys, s.types)
	return s, err
}

// compileSortKeys compiles the computed sort keys and appends a column for each to types. A key
// that is a plain column reference sorts by that input column directly.
func compileSortKeys(b operatorBuilder, keys []plan.SortKey, types []schema.Type) ([]*eval.Program, []reduce.SortKey, []schema.Type, error) {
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

func (s *sorter) Open() error {
	s.release()
	s.skip = 0
	return s.input.Open()
}

// skipRows makes a sort that has just been opened omit its first n rows, without copying them if
// they are in memory. It returns false for other operators.
func skipRows(op operator, n int64) bool {
	s, ok := op.(*sorter)
	if ok {
		s.skip = n
	}
	return ok
}

func (s *sorter) Close() {
	s.input.Close()
	s.release()
}

func (s *sorter) release() {
	if s.buf != nil {
		s.buf.Free()
	}
	for _, r := range s.runs {
		r.Close()
	}
	s.rt.Mem.Release(s.held)
	s.pruned = false
	s.held, s.ready, s.runs, s.rows, s.at, s.merged, s.returned = 0, false, nil, nil, 0, nil, 0
}

func (s *sorter) Next() (*column.Batch, error) {
	b, err := s.nextRows()
	return s.codes.decode(b, s.rt.Ctx.Memory), err
}

func (s *sorter) nextRows() (*column.Batch, error) {
	if !s.ready {
		if err := s.collect(); err != nil {
			return nil, nameOperator(err, "sort")
		}
	}
	if s.merged != nil {
		for s.skip > 0 {
			b, err := s.nextMerged(min(s.skip, s.batchRows()))
			if b == nil {
				return nil, err
			}
			s.skip -= int64(b.N)
		}
		return s.nextMerged(s.batchRows())
	}
	s.at, s.skip = s.at+int(min(s.skip, int64(len(s.rows)))), 0
	if s.at == len(s.rows) {
		return nil, nil
	}
	end := min(s.at+int(s.batchRows()), len(s.rows))
	rows := s.rows[s.at:end]
	s.at = end
	return s.g.Take(s.rt, &column.Batch{N: s.buf.Batch.N, Cols: s.buf.Batch.Cols[:s.width]}, rows), nil
}

// batchRows returns the number of sorted rows to copy at a time, which is smaller for wide rows.
func (s *sorter) batchRows() int64 { return min(1+fn.WideBytes/(1+s.rowBytes), batchRows) }

// sortBuffer returns the sort permutation of buf.
func (s *sorter) sortBuffer() ([]uint32, error) {
	s.rowBytes = max(s.rowBytes, s.buf.Held/int64(max(s.buf.Batch.N, 1)))
	return reduce.OrderChecked(s.buf.Batch, s.order, s.limit, s.rt.Check)
}

// nextMerged returns up to n rows of the spilled runs.
func (s *sorter) nextMerged(n int64) (*column.Batch, error) {
	if s.limit >= 0 {
		n = min(n, s.limit-s.returned)
	}
	if n == 0 {
		s.endMerge()
		return nil, nil
	}
	if err := s.rt.Check(); err != nil {
		return nil, err
	}
	b, err := s.merged.Next(int(n))
	if err != nil || b == nil {
		s.endMerge()
		return nil, err
	}
	s.returned += int64(b.N)
	return &column.Batch{N: b.N, Cols: b.Cols[:s.width]}, nil
}

func (s *sorter) collect() error {
	if s.buf == nil {
		s.buf = newBuffer(s.rt, s.types)
	}
	err := drain(s.rt, s.input, func(b *column.Batch, _ bool) error {
		if types := s.codes.retype(s.types); types != nil {
			s.types, s.buf = types, newBuffer(s.rt, types)
		}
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
	s.held = reduce.OrderBytes(s.buf.Batch.N) + s.furtherKeyBytes()
	if err := s.rt.Mem.Reserve(s.held); err != nil {
		return err
	}
	var err error
	s.rows, err = s.sortBuffer()
	return err
}

func (s *sorter) addKeyed(b *column.Batch) error {
	vecs, err := evalAll(s.rt.Ctx, s.keys, b)
	if err != nil {
		return err
	}
	keyed := &column.Batch{N: b.N, Cols: append(b.Cols[:s.width:s.width], vecs...)}
	if s.pruned {
		if s.before = reduce.RowsBefore(s.before, keyed, s.buf.Batch, int(s.limit)-1, s.order); len(s.before) == 0 {
			return nil
		}
		keyed = s.kept.Take(s.rt, keyed, s.before)
	}
	keyBytes := s.furtherKeyBytes()
	if s.buf.Held+keyBytes > s.minRunBytes && s.rt.CanSpill() && s.rt.Mem.UnderPressure(s.buf.Growth(keyed)/2+reduce.OrderBytes(s.buf.Batch.N)+keyBytes) {
		if err := s.writeRun(); err != nil {
			return err
		}
	}
	return s.buf.Add(keyed)
}

func (s *sorter) furtherKeyBytes() int64 {
	return reduce.FurtherKeyBytes(s.buf.Batch, s.order, s.limit)
}

// prune trims a top-N buffer to N rows once it is much larger than N.
func (s *sorter) prune() error {
	// Prune only once the buffer holds over twice the limit. The test halves the row count, because
	// doubling the limit could overflow.
	if s.limit < 0 || int64(s.buf.Batch.N/2-2*batchRows) < s.limit {
		return nil
	}
	if err := s.rt.Mem.Check(sortBytes(s.buf.Batch) + s.furtherKeyBytes()); err != nil {
		return err
	}
	order, err := s.sortBuffer()
	if err != nil {
		return err
	}
	best := reduce.Take(s.buf.Batch, order)
	s.buf.Free()
	s.pruned = s.limit > 0
	return s.buf.Add(best)
}

// writeRun spills the buffer as a sorted run.
func (s *sorter) writeRun() error {
	f, err := s.rt.NewRowFile("sort", s.types)
	if err != nil {
		return err
	}
	s.runs = append(s.runs, f)
	// A sort spills early enough for its first key. With thousands of keys, even one batch may not fit.
	if err := s.rt.Mem.Check(s.furtherKeyBytes()); err != nil {
		return err
	}
	order, err := s.sortBuffer()
	if err != nil {
		return err
	}
	for len(order) > 0 {
		if err := s.rt.Check(); err != nil {
			return err
		}
		n := s.rowsOfBlock(order)
		if err := f.Add(s.g.Take(s.rt, s.buf.Batch, order[:n])); err != nil {
			return err
		}
		order = order[n:]
	}
	s.buf.Drop()
	s.pruned = false
	return f.Flush()
}

// rowsOfBlock returns how many of the leading rows to write together. Blocks are small, because a merge holds
// one block of each run.
func (s *sorter) rowsOfBlock(rows []uint32) int {
	room := s.rt.BlockBytes()
	for i, row := range rows {
		for _, v := range s.buf.Batch.Cols {
			room -= rangeBytes(v, int(row), int(row)+1)
		}
		if room <= 0 || i+1 == batchRows {
			return i + 1
		}
	}
	return len(rows)
}

// merge spills the remaining buffered rows and starts the k-way merge of all sorted runs.
func (s *sorter) merge() error {
	if s.buf.Batch.N > 0 {
		if err := s.writeRun(); err != nil {
			return err
		}
	}
	// If the blocks of all runs do not fit in memory, merge neighbors first. That keeps the sort stable.
	for from := 0; s.fanIn(s.runs) < len(s.runs); from++ {
		if from >= len(s.runs)-1 {
			from = 0
		}
		if err := s.combineRuns(from, from+s.fanIn(s.runs[from:])); err != nil {
			return err
		}
	}
	return s.startMerge(s.runs)
}

// fanIn returns how many leading runs one merge can read. Unless there are fewer runs, that is at least two.
func (s *sorter) fanIn(runs []*rowFile) int {
	const minBlocks = 32 // fewer would need many passes whenever another operator holds most of the memory
	bytes := int64(0)
	for i, r := range runs {
		if bytes += r.largest; i >= 2 && bytes > minBlocks*s.rt.BlockBytes() && s.rt.Mem.UnderPressure(2*bytes) {
			return i
		}
	}
	return len(runs)
}

// startMerge sets s.merged to a merge of runs, and reserves the memory for one block of each.
func (s *sorter) startMerge(runs []*rowFile) error {
	var sources []func() (*column.Batch, error)
	for _, r := range runs {
		if err := r.Open(); err != nil {
			return err
		}
		sources = append(sources, r.Next)
		s.held += r.largest
	}
	s.merged = reduce.NewRuns(s.order, sources)
	return s.rt.Mem.Reserve(s.held)
}

// endMerge frees the blocks of the merge for the operators above, which can run long before Close.
func (s *sorter) endMerge() {
	s.rt.Mem.Release(s.held)
	s.merged, s.held = reduce.NewRuns(s.order, nil), 0
}

// combineRuns replaces s.runs[from:to] by one run.
func (s *sorter) combineRuns(from, to int) error {
	combined, err := s.rt.NewRowFile("sort", s.types)
	if err != nil {
		return err
	}
	if err := s.startMerge(s.runs[from:to]); err != nil {
		return err
	}
	for {
		b, err := s.merged.Next(int(s.batchRows()))
		if err := cmp.Or(err, s.rt.Check()); err != nil {
			return err
		}
		if b == nil {
			break
		}
		blocks := batchScan{Batch: b, MaxBytes: s.rt.BlockBytes()}
		for block := blocks.Next(); block != nil; block = blocks.Next() {
			if err := combined.Add(block); err != nil {
				return err
			}
		}
	}
	for _, r := range s.runs[from:to] {
		r.Close()
	}
	s.endMerge()
	s.runs = slices.Replace(s.runs, from, to, combined)
	return combined.Flush()
}
