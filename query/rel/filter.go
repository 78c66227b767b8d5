package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/plan"
)

// filter keeps the rows for which a condition is true.
type filter struct {
	rt    *queryRuntime
	input operator
	expr  plan.Expr
	cond  *eval.Program // expr, compiled
	bits  column.Bitmap
	pos   []uint32
	g     gatherer
}

func (b *builder) filter(n *plan.Filter) (operator, error) {
	input, err := b.Build(n.Input)
	if err != nil {
		return nil, err
	}
	return b.filterOver(input, n.Cond)
}

func (b *builder) filterOver(input operator, e plan.Expr) (operator, error) {
	cond, err := b.Compile(e)
	return &filter{rt: b.Runtime(), input: input, expr: e, cond: cond}, err
}

func (f *filter) Open() error { return f.input.Open() }
func (f *filter) Close()      { f.input.Close() }

func (f *filter) Next() (*column.Batch, error) {
	for {
		b, err := f.input.Next()
		if err != nil || b == nil {
			return nil, err
		}
		if b, err = f.apply(b); err != nil || b.N > 0 {
			return b, err
		}
		if err := f.rt.Check(); err != nil {
			return nil, err
		}
	}
}

// apply returns the rows of b that pass.
func (f *filter) apply(b *column.Batch) (*column.Batch, error) {
	w := column.Words(b.N)
	if cap(f.bits) < w {
		f.bits = make(column.Bitmap, w)
	}
	f.bits = f.bits[:w]
	if err := f.cond.Filter(f.rt.Ctx, b, nil, f.bits); err != nil {
		return nil, err
	}
	f.pos = f.bits.Positions(0, f.pos[:0])
	if len(f.pos) == b.N {
		return b, nil
	}
	if f.g.out.Cols == nil {
		f.g.out = *f.rt.newOutput(vectorTypes(b.Cols))
	}
	return f.g.Take(f.rt, b, f.pos), nil
}
