package group

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// finalizer computes final aggregate values and applies pushed-down HAVING and top-N. Keys are
// decoded only for surviving groups, unless these clauses read them.
type finalizer struct {
	s        *Sink
	pushdown *plan.GroupPushdown
	n        int
	in       column.Batch // keys and results of all groups; nil where not needed yet
}

// finishGroups emits the keys and final values of the groups that pass the pushed-down HAVING and
// top-N in want. Without GROUP BY, the single row is always emitted, because the receiver would
// treat its absence as empty input.
func (s *Sink) finishGroups(pushdown *plan.GroupPushdown, emit func(*column.Batch) error) error {
	f := &finalizer{s: s, pushdown: pushdown, n: s.table.n}
	f.in = column.Batch{N: f.n, Cols: make([]*column.Vector, len(s.op.Outs)+len(s.aggs))}
	var rows []uint32
	if len(s.op.Outs) > 0 {
		var err error
		if rows, err = f.selectGroups(); err != nil {
			return err
		}
	}
	if rows == nil {
		return f.emitAll(emit)
	}
	return f.emitRows(rows, emit)
}

// selectGroups returns the candidates after HAVING and top-N, in ascending order. nil means all.
func (f *finalizer) selectGroups() ([]uint32, error) {
	rows, err := f.having(f.s.table.live())
	if err != nil {
		return nil, err
	}
	n := f.n
	if rows != nil {
		n = len(rows)
	}
	if f.pushdown.Limit < 0 || int64(n) <= f.pushdown.Limit {
		return rows, nil
	}
	if rows == nil {
		if err := f.reserve(4 * int64(f.n)); err != nil {
			return nil, err
		}
		rows = make([]uint32, f.n)
		for i := range rows {
			rows[i] = uint32(i)
		}
	}
	if len(f.pushdown.OrderBy) == 0 {
		return rows[:f.pushdown.Limit], nil
	}
	return f.topN(rows)
}

// having returns the groups in live that satisfy HAVING. In both the argument and the result, nil
// means all groups.
func (f *finalizer) having(live []uint32) ([]uint32, error) {
	if f.pushdown.Having == nil {
		return live, nil
	}
	p, err := eval.Compile(f.pushdown.Having, nil)
	if err != nil {
		return nil, err
	}
	if err := f.materialize(f.pushdown.Having); err != nil {
		return nil, err
	}
	sel := column.NewBitmap(f.n)
	var among column.Bitmap
	if live != nil {
		among = column.NewBitmap(f.n)
		kernel.SetBits(among, live)
	}
	if err := p.Filter(f.s.op.inp.Ctx, &f.in, among, sel); err != nil {
		return nil, err
	}
	return sel.Positions(0, []uint32{}), nil
}

// topN reduces rows, in place, to a superset of the top N groups, comparing only the first sort
// key.
func (f *finalizer) topN(rows []uint32) ([]uint32, error) {
	key := &f.pushdown.OrderBy[0]
	p, err := eval.Compile(key.Expr, nil)
	if err != nil {
		return nil, err
	}
	if err := f.materialize(key.Expr); err != nil {
		return nil, err
	}
	if err := f.reserve(12 * int64(len(rows))); err != nil {
		return nil, err
	}
	among := column.NewBitmap(f.n)
	kernel.SetBits(among, rows)
	v, err := p.Eval(f.s.op.inp.Ctx, &f.in, among)
	if err != nil {
		return nil, err
	}
	if exactOrder(f.pushdown) && !v.HasNulls() {
		words, _ := kernel.OrderWords(nil, v, rows)
		if key.Desc {
			for i, w := range words {
				words[i] = ^w
			}
		}
		return f.exactTopN(rows, words), nil
	}
	prefix, enc := kernel.OrderPrefixes(nil, v, rows, key.Desc, key.NullsFirst)
	front := f.s.op.threshold.forEncoding(enc)
	rows, prefix = front.filter(rows, prefix, true)
	if int64(len(rows)) <= f.pushdown.Limit {
		front.add(prefix)
		return rows, nil
	}
	last := kernel.SelectUint64([][]uint64{prefix}, int(f.pushdown.Limit)-1)
	out, behind := rows[:0], prefix[:0]
	for i, g := range rows {
		if prefix[i] <= last {
			out, behind = append(out, g), append(behind, prefix[i])
		}
	}
	front.add(behind)
	return out, nil
}

// exactOrder reports whether ORDER BY is a single integer key, so that its 64-bit sort keys decide
// the order exactly. Groups that tie at the limit, which is common for counts, can then be dropped
// arbitrarily.
func exactOrder(pushdown *plan.GroupPushdown) bool {
	k := pushdown.OrderBy[0].Expr.Type().Kind()
	return len(pushdown.OrderBy) == 1 && (k == schema.KindInt32 || k == schema.KindInt64)
}

// exactTopN returns up to Limit groups with the smallest 64-bit sort keys.
func (f *finalizer) exactTopN(rows []uint32, words []uint64) []uint32 {
	front := f.s.op.threshold
	rows, words = front.filter(rows, words, false)
	limit := int(f.pushdown.Limit)
	if len(rows) > limit {
		last := kernel.SelectUint64([][]uint64{words}, limit-1)
		// Groups that sort before the Nth key are all kept. equal counts the places that remain for
		// groups that tie with it.
		equal := limit
		for _, w := range words {
			if w < last {
				equal--
			}
		}
		n := 0
		for i, w := range words {
			if w < last || w == last && equal > 0 {
				if w == last {
					equal--
				}
				rows[n], words[n] = rows[i], w
				n++
			}
		}
		rows, words = rows[:n], words[:n]
	}
	front.add(words)
	return rows
}

// materialize materializes the columns that e reads.
func (f *finalizer) materialize(e plan.Expr) error {
	for _, i := range scan.ColumnsOf(e) {
		if err := f.makeColumn(i); err != nil {
			return err
		}
	}
	return nil
}

// makeColumn materializes key or result column i for all groups.
func (f *finalizer) makeColumn(i int) (err error) {
	if f.in.Cols[i] != nil {
		return nil
	}
	if err := f.reserve(f.s.columnBytes(i)); err != nil {
		return err
	}
	switch keys := len(f.s.op.Outs); {
	case i < keys:
		f.in.Cols[i], err = f.s.keyVector(i, groupRange(0, f.n))
	default:
		a := f.s.aggs[i-keys]
		v := column.New(a.call.Call.Spec.ResultType(), f.n)
		err = a.final(f.n, v)
		f.in.Cols[i] = v
	}
	return err
}

// reserve reserves n bytes in addition to the groups and materialized columns.
func (f *finalizer) reserve(n int64) error {
	for _, v := range f.in.Cols {
		if v != nil {
			n += v.MemoryBytes()
		}
	}
	return f.s.reserve(n)
}

// emitAll emits all groups in batches.
func (f *finalizer) emitAll(emit func(*column.Batch) error) error {
	if f.n == 0 {
		return nil
	}
	for i := range f.in.Cols {
		if i >= len(f.s.op.Outs) || f.n <= emitGroups {
			if err := f.makeColumn(i); err != nil {
				return err
			}
		}
	}
	if f.n <= emitGroups {
		return emit(&f.in)
	}
	for from := 0; from < f.n; from += emitGroups {
		if err := f.emitRows(groupRange(from, min(from+emitGroups, f.n)), emit); err != nil {
			return err
		}
	}
	return nil
}

// fewRows is the largest selection that is finalized group by group instead of in bulk.
const fewRows = 1024

// emitRows emits the given groups.
func (f *finalizer) emitRows(rows []uint32, emit func(*column.Batch) error) error {
	if len(rows) > fewRows {
		for i := len(f.s.op.Outs); i < len(f.in.Cols); i++ {
			if err := f.makeColumn(i); err != nil {
				return err
			}
		}
	}
	for len(rows) > 0 {
		if err := f.s.op.inp.Ctx.Canceled(); err != nil {
			return err
		}
		part := rows[:min(len(rows), emitGroups)]
		rows = rows[len(part):]
		b := &column.Batch{N: len(part)}
		for k := range f.in.Cols {
			v, err := f.column(k, part)
			if err != nil {
				return err
			}
			b.Cols = append(b.Cols, v)
		}
		if err := emit(b); err != nil {
			return err
		}
	}
	return nil
}

// column returns output column k, a key or an aggregate result, for the groups in rows.
func (f *finalizer) column(k int, rows []uint32) (*column.Vector, error) {
	if v := f.in.Cols[k]; v != nil {
		dst := &column.Vector{}
		kernel.Gather(v, rows, dst)
		return dst, nil
	}
	if k < len(f.s.op.Outs) {
		return f.s.keyVector(k, rows)
	}
	a := f.s.aggs[k-len(f.s.op.Outs)]
	if a.codes != nil {
		// This aggregate collects distinct values in a codeCollector, which cannot finalize
		// individual groups. Compute the column for all groups, then pick the requested ones.
		if err := f.makeColumn(k); err != nil {
			return nil, err
		}
		return f.column(k, rows)
	}
	dst := column.New(a.call.Call.Spec.ResultType(), len(rows))
	for _, g := range rows {
		if err := a.finalRange(int(g), int(g)+1, dst); err != nil {
			return nil, err
		}
	}
	return dst, nil
}
