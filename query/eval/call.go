package eval

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// call applies a function to argument vectors.
type call struct {
	fn   *fn.Func
	typ  schema.Type
	args []node
	vecs []*column.Vector
	out  column.Vector
	sel  column.Bitmap
}

func compileCall(e *plan.Call, h scope) (node, error) {
	if e.Fn.Set {
		return nil, sqlerr.Unsupported("set-returning function " + e.Fn.Name + " in this context")
	}
	if plan.CatchesErrors(e) {
		return compileCatch(e, h)
	}
	if e.Fn.Fused != nil {
		if inner, ok := e.Args[0].(*plan.Call); ok && e.Fn.Fused[inner.Fn] != nil {
			e = &plan.Call{Fn: e.Fn.Fused[inner.Fn], Args: inner.Args, Typ: e.Typ}
		}
	}
	args, err := compileAll(e.Args, h)
	if err != nil {
		return nil, err
	}
	x := call{fn: e.Fn, typ: e.Typ, args: args, vecs: make([]*column.Vector, len(args))}
	if e.Fn.Scaled != nil {
		return foldable(&scaledCall{call: x, wide: make([]column.Vector, len(args))}, e.Fn.Volatility, args...), nil
	}
	return foldable(&x, e.Fn.Volatility, args...), nil
}

func (x *call) eval(fr *frame) (*column.Vector, error) {
	if fr.none() {
		return nullConst(x.typ, fr.n), nil
	}
	for i, a := range x.args {
		v, err := a.eval(fr)
		if err != nil {
			return nil, err
		}
		if !x.fn.NullCall && v.Const && v.IsNull(0) {
			return nullConst(x.typ, fr.n), nil
		}
		x.vecs[i] = v
	}
	return x.result(fr)
}

// result applies the function to the arguments in vecs.
func (x *call) result(fr *frame) (*column.Vector, error) {
	// An expression can have so many calls that one batch takes minutes.
	if err := fr.ctx.Canceled(); err != nil {
		return nil, err
	}
	n := fr.n
	if x.constant() {
		n = 1
	}
	if err := x.apply(fr, n); err != nil {
		return nil, err
	}
	if n != fr.n || x.constant() {
		x.out.Const = true
	}
	x.out.N = fr.n
	return &x.out, nil
}

// constant reports whether one evaluation serves all rows: the arguments are constant and the
// function is not volatile.
func (x *call) constant() bool {
	if x.fn.Volatility == fn.Volatile {
		return false
	}
	for _, v := range x.vecs {
		if !v.Const {
			return false
		}
	}
	return true
}

// apply calls the function for n rows. If the function is strict, rows with a NULL argument become
// NULL.
func (x *call) apply(fr *frame, n int) error {
	sel := fr.sel
	if x.constant() {
		sel = nil
		for _, v := range x.vecs {
			v.N = 1
		}
	} else if !x.fn.NullCall {
		sel = liveRows(fr, x.vecs, &x.sel)
	}
	if x.repeatsWideConstant(n) {
		return fn.ErrWide
	}
	x.out.ChargeTo(fr.ctx.Account())
	among := sel
	if x.fn.Volatility == fn.Volatile {
		// Given a selection bitmap, evalSelected retries a failed call with only the selected rows.
		// Pass nil to disable the retry, which would repeat a volatile function's side effects.
		among = nil
	}
	err := evalSelected(x.vecs, n, among, x.typ, &x.out, func(args []*column.Vector) error { return x.fn.Eval(fr.ctx, args, n, sel, &x.out) })
	if x.constant() {
		// Restore the arguments even after an error, because the caller may catch it.
		for _, v := range x.vecs {
			v.N = fr.n
		}
	}
	if err != nil {
		return err
	}
	if err := x.out.Settle(); err != nil {
		return err
	}
	x.out.Type = x.typ
	if !x.fn.NullCall {
		strictNulls(x.vecs, &x.out, n)
	}
	return nil
}

// liveRows returns fr.sel without the rows in which an argument is NULL, so that a strict function
// cannot fail on them. buf is a reusable buffer.
func liveRows(fr *frame, args []*column.Vector, buf *column.Bitmap) column.Bitmap {
	sel := fr.sel
	for _, v := range args {
		if v.Const || !v.HasNulls() {
			continue
		}
		if len(sel) == 0 || len(*buf) == 0 || &sel[0] != &(*buf)[0] {
			*buf = resizeBitmap(*buf, fr.n)
			setSelected(*buf, fr)
			sel = *buf
		}
		kernel.AndNot(sel, v.Nulls)
	}
	return sel
}

// strictNulls sets each row of out to NULL if any argument is NULL in that row.
func strictNulls(args []*column.Vector, out *column.Vector, n int) {
	if out.Const {
		return
	}
	for _, v := range args {
		if v.Const || !v.HasNulls() {
			continue
		}
		orNulls(out, v.Nulls, n)
	}
}

func orNulls(out *column.Vector, nulls column.Bitmap, n int) {
	for len(out.Nulls) < column.Words(n) {
		out.Nulls = append(out.Nulls, 0)
	}
	kernel.Or(out.Nulls, nulls[:min(len(nulls), len(out.Nulls))])
}

// cast converts its argument to another type.
type cast struct {
	arg node
	typ schema.Type
	out column.Vector
	sel column.Bitmap
	vec [1]*column.Vector
}

func (x *cast) eval(fr *frame) (*column.Vector, error) {
	v, err := scaled(x.arg, fr)
	if err != nil {
		return nil, err
	}
	if fr.none() || v.Const && v.IsNull(0) {
		return nullConst(x.typ, fr.n), nil
	}
	x.vec[0] = v
	x.out.ChargeTo(fr.ctx.Account())
	if v.Const {
		one, err := castfn.CastValue(fr.ctx, v.Value(0), x.typ)
		if err != nil {
			return nil, err
		}
		x.out.Reset(x.typ)
		x.out.Append(one)
		x.out.N, x.out.Const = fr.n, true
		return &x.out, nil
	}
	sel := liveRows(fr, x.vec[:], &x.sel)
	if err := evalSelected(x.vec[:], fr.n, sel, x.typ, &x.out, func(args []*column.Vector) error {
		return castfn.Cast(fr.ctx, args[0], x.typ, sel, &x.out)
	}); err != nil {
		return nil, err
	}
	x.out.Type = x.typ
	strictNulls(x.vec[:], &x.out, fr.n)
	return &x.out, x.out.Settle()
}

// nullConst returns n NULLs of a type.
func nullConst(t schema.Type, n int) *column.Vector {
	return column.NewConst(column.NullValue(t), n)
}
