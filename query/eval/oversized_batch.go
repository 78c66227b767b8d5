package eval

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// batchSlicer holds the state for evaluating a batch a few rows at a time. This is needed when a function
// returns fn.ErrWide because its results for a full batch would be too large.
type batchSlicer struct {
	rows int // number of rows to evaluate at a time; 0 means the whole batch
	out  column.Vector
}

// evalInSlices evaluates a batch in slices and concatenates the results. The slice size shrinks on
// fn.ErrWide and doubles on success.
func (p *Program) evalInSlices(ctx *fn.Context, in *column.Batch, sel column.Bitmap) (*column.Vector, error) {
	s := &p.wide
	s.out.ChargeTo(ctx.Account())
	s.out.Reset(p.typ)
	err := s.each(in, sel, func(part *column.Batch, sel column.Bitmap, _ int) error {
		p.fr = frame{ctx: ctx, in: part, n: part.N, sel: sel}
		v, err := p.root.eval(&p.fr)
		if err != nil {
			return err
		}
		kernel.Concat(&s.out, v)
		return nil
	})
	return &s.out, err
}

// filterInSlices is like Filter, but evaluates the batch a few rows at a time.
func (p *Program) filterInSlices(ctx *fn.Context, in *column.Batch, sel, dst column.Bitmap) error {
	out := make(column.Bitmap, len(dst))
	err := p.wide.each(in, sel, func(part *column.Batch, sel column.Bitmap, from int) error {
		p.fr = frame{ctx: ctx, in: part, n: part.N, sel: sel}
		t, null := column.NewBitmap(part.N), column.NewBitmap(part.N)
		if err := trueRows(p.root, &p.fr, t, null); err != nil {
			return err
		}
		for i := kernel.FirstSet(t, 0); i >= 0 && i < part.N; i = kernel.FirstSet(t, i+1) {
			out.Set(from + i)
		}
		return nil
	})
	copy(dst, out)
	return err
}

// each calls f with each slice of in and its starting row.
func (s *batchSlicer) each(in *column.Batch, sel column.Bitmap, f func(part *column.Batch, sel column.Bitmap, from int) error) error {
	for from := 0; from < in.N; {
		to := min(from+s.rows, in.N)
		err := f(rowsOf(in, from, to), bitsOf(sel, from, to), from)
		switch {
		case err == nil:
			from = to
			s.rows *= 2
		case errors.Is(err, fn.ErrWide) && to-from > 1:
			s.rows = max((to-from)/8, 1)
		default:
			return err
		}
	}
	return nil
}

// rowsOf returns rows from..to of a batch, which share its memory.
func rowsOf(in *column.Batch, from, to int) *column.Batch {
	out := &column.Batch{N: to - from, Cols: make([]*column.Vector, len(in.Cols))}
	for i, v := range in.Cols {
		if v != nil {
			out.Cols[i] = v.Slice(from, to)
		}
	}
	return out
}

// bitsOf returns bits from..to of a selection; nil stays nil.
func bitsOf(sel column.Bitmap, from, to int) column.Bitmap {
	if sel == nil {
		return nil
	}
	out := column.NewBitmap(to - from)
	for i := kernel.FirstSet(sel, from); i >= 0 && i < to; i = kernel.FirstSet(sel, i+1) {
		out.Set(i - from)
	}
	return out
}

// repeatsWideConstant reports whether the result may contain a copy of a constant argument for each
// of n rows, and these copies would be too large for one batch.
func (x *call) repeatsWideConstant(n int) bool {
	return n > 1 && kernel.IsVariable(x.typ) && n*fn.ConstantBytes(x.vecs) > fn.WideBytes
}
