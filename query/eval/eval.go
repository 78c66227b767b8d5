// Package eval compiles typed plan expressions into vectorized programs with SQL NULL semantics. It
// is independent of storage, and reaches subqueries and outer rows only through Hooks.
//
// A program evaluates the rows of a batch that are marked in a selection bitmap. The results of
// other rows are undefined, and these rows never cause an error. Intermediate numerics may be
// scaled integers: int64 values that share one decimal scale.
package eval

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Hooks evaluates subqueries and outer references. Package rel implements it.
type Hooks interface {
	// Subquery computes sq for the rows of in that sel marks (nil: all). arg
	// is the value of sq.Arg for SubqueryAny and SubqueryAll, nil otherwise;
	// its rows outside sel are undefined. The result has in.N rows, or is
	// Const; it stays valid until the next call for the same sq.
	Subquery(ctx *fn.Context, sq *plan.Subquery, arg *column.Vector, in *column.Batch, sel column.Bitmap) (*column.Vector, error)
	// OuterRef returns the value of a column of an enclosing query's current row.
	OuterRef(ref *plan.OuterRef) (column.Value, error)
}

// Program is a compiled expression. It reuses buffers and is not safe for concurrent use, so
// compile one per goroutine.
type Program struct {
	root node
	typ  schema.Type
	fr   frame
	nul  column.Bitmap
	wide batchSlicer
	// results lists the type of each node that has an output vector. buffers is the charge for those
	// vectors, at the largest batch size so far.
	results []schema.Type
	buffers resource.Buffers
	largest int
	// outputs is the charge for outputBytes, the sum of what each chargedOutput has found.
	outputs     resource.Buffers
	outputBytes int64
}

// reserve charges for the vectors that evaluating a batch of the given size allocates.
func (p *Program) reserve(ctx *fn.Context, rows int) error {
	const maxRows = 8192 // the allocator charges for longer vectors
	if rows = min(rows, maxRows); rows <= p.largest {
		return nil
	}
	var bytes int64
	for _, t := range p.results {
		bytes += column.BufferBytes(t, rows)
	}
	err := p.buffers.Cover(ctx.Account(), bytes)
	if err == nil {
		p.largest = rows
	}
	return err
}

// frame is the input batch and selection of one evaluation.
type frame struct {
	ctx *fn.Context
	in  *column.Batch
	n   int
	sel column.Bitmap // rows to evaluate; nil means all rows
}

// none reports whether the selection is empty.
func (fr *frame) none() bool { return fr.n == 0 || fr.sel != nil && !fr.sel.Any() }

// node computes one expression. The result has fr.n rows, or is Const, and is
// valid until the node's next evaluation; rows outside fr.sel are undefined.
type node interface {
	eval(fr *frame) (*column.Vector, error)
}

// predicateNode evaluates a boolean directly into bitmaps of the TRUE and NULL rows, both limited
// to fr.sel.
type predicateNode interface {
	truth(fr *frame, t, null column.Bitmap) error
}

// Compile compiles e. If h is nil and e contains a subquery or an outer reference, it returns an
// error.
func Compile(e plan.Expr, h Hooks) (*Program, error) {
	p := &Program{typ: e.Type()}
	var err error
	if p.root, err = compile(e, scope{hooks: h, program: p}); err != nil {
		return nil, err
	}
	return p, nil
}

// CompileAll compiles a list of expressions.
func CompileAll(exprs []plan.Expr, h Hooks) ([]*Program, error) {
	out := make([]*Program, len(exprs))
	for i, e := range exprs {
		p, err := Compile(e, h)
		if err != nil {
			return nil, err
		}
		out[i] = p
	}
	return out, nil
}

// Type returns the type of the program's result.
func (p *Program) Type() schema.Type { return p.typ }

// Eval computes the expression for the rows of in that sel marks (nil: all).
// The result has in.N rows and may be Const or one of in's own columns; it is
// read-only and valid until p's next use. Rows outside sel are undefined.
// Errors such as division by zero are raised only for rows of sel.
func (p *Program) Eval(ctx *fn.Context, in *column.Batch, sel column.Bitmap) (*column.Vector, error) {
	if err := p.reserve(ctx, in.N); err != nil {
		return nil, err
	}
	if p.wide.rows > 0 && p.wide.rows < in.N {
		return p.evalInSlices(ctx, in, sel)
	}
	p.fr = frame{ctx: ctx, in: in, n: in.N, sel: sel}
	v, err := p.root.eval(&p.fr)
	if in.N > 1 && errors.Is(err, fn.ErrWide) {
		p.wide.rows = in.N
		return p.evalInSlices(ctx, in, sel)
	}
	return v, err
}

// EvalScaled is like Eval but may return numerics as scaled integers (schema.ScaledNumeric).
func (p *Program) EvalScaled(ctx *fn.Context, in *column.Batch, sel column.Bitmap) (*column.Vector, error) {
	x, ok := p.root.(scaledNode)
	if !ok || p.wide.rows > 0 {
		return p.Eval(ctx, in, sel)
	}
	if err := p.reserve(ctx, in.N); err != nil {
		return nil, err
	}
	p.fr = frame{ctx: ctx, in: in, n: in.N, sel: sel}
	v, err := x.scaled(&p.fr)
	if in.N > 1 && errors.Is(err, fn.ErrWide) {
		p.wide.rows = in.N
		return p.evalInSlices(ctx, in, sel)
	}
	return v, err
}

// Filter sets in dst the rows of sel (nil: all) for which the boolean
// expression is TRUE and clears the others. dst has column.Words(in.N) words
// and may be sel itself.
func (p *Program) Filter(ctx *fn.Context, in *column.Batch, sel, dst column.Bitmap) error {
	if err := p.reserve(ctx, in.N); err != nil {
		return err
	}
	if p.wide.rows > 0 {
		return p.filterInSlices(ctx, in, sel, dst)
	}
	p.fr = frame{ctx: ctx, in: in, n: in.N, sel: sel}
	p.nul = resizeBitmap(p.nul, in.N)
	t := dst
	if len(sel) > 0 && len(dst) > 0 && &sel[0] == &dst[0] {
		t = make(column.Bitmap, len(dst))
	}
	err := trueRows(p.root, &p.fr, t, p.nul)
	if in.N > 1 && errors.Is(err, fn.ErrWide) {
		p.wide.rows = in.N
		return p.filterInSlices(ctx, in, sel, dst)
	}
	if err != nil {
		return err
	}
	copy(dst, t)
	return nil
}

// truth evaluates the boolean expression x. It marks the rows that are TRUE in t and the rows that
// are NULL in null.
func truth(x node, fr *frame, t, null column.Bitmap) error {
	if tr, ok := x.(predicateNode); ok {
		return tr.truth(fr, t, null)
	}
	v, err := x.eval(fr)
	if err != nil {
		return err
	}
	if v.Kind() != schema.KindBool {
		return sqlerr.New(sqlerr.DatatypeMismatch, "condition must be of type boolean, not %s", v.Type)
	}
	vectorTruth(v, fr, t, null)
	return nil
}

// trueRows is like truth for a context that treats NULL like FALSE, and uses scratch as a buffer. In
// x > 0 AND 1 / y > 0, the division then does not see the rows in which x is NULL.
func trueRows(x node, fr *frame, t, scratch column.Bitmap) error {
	if a, ok := x.(*and); ok {
		return a.conjoin(fr, t, scratch, false)
	}
	return truth(x, fr, t, scratch)
}

// vectorTruth splits a boolean vector into TRUE and NULL rows.
func vectorTruth(v *column.Vector, fr *frame, t, null column.Bitmap) {
	clear(t)
	clear(null)
	switch {
	case v.Const && v.IsNull(0):
		setSelected(null, fr)
		return
	case v.Const:
		if v.Bools[0] {
			setSelected(t, fr)
		}
		return
	}
	kernel.PackBools(v.Bools[:fr.n], t)
	if len(v.Nulls) > 0 {
		copy(null, v.Nulls)
		kernel.AndNot(t, null)
	}
	if fr.sel != nil {
		kernel.And(t, fr.sel)
		kernel.And(null, fr.sel)
	}
}

func setSelected(dst column.Bitmap, fr *frame) {
	if fr.sel != nil {
		copy(dst, fr.sel)
		return
	}
	dst.SetAll(fr.n)
}

// resizeBitmap resizes b to hold n bits. The contents are undefined.
func resizeBitmap(b column.Bitmap, n int) column.Bitmap {
	w := column.Words(n)
	if cap(b) < w {
		return make(column.Bitmap, w)
	}
	return b[:w]
}
