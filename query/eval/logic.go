package eval

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// logic holds the arguments and bitmaps common to all boolean nodes.
type logic struct {
	args           []node
	t, null        column.Bitmap // TRUE and NULL rows, from which the result vector is built
	t2, null2, sel column.Bitmap // for the current operand: its TRUE rows, NULL rows and rows to evaluate
	out            column.Vector
}

// vector converts the TRUE and NULL bitmaps that tr computes to a boolean vector.
func (l *logic) vector(tr predicateNode, fr *frame) (*column.Vector, error) {
	l.t, l.null = resizeBitmap(l.t, fr.n), resizeBitmap(l.null, fr.n)
	if err := tr.truth(fr, l.t, l.null); err != nil {
		return nil, err
	}
	l.out.Reset(schema.Bool)
	l.out.Resize(fr.n)
	kernel.UnpackBools(l.t, l.out.Bools)
	if l.null.Any() {
		l.out.Nulls = append(l.out.Nulls[:0], l.null...)
	}
	return &l.out, nil
}

// and evaluates AND. Each argument is evaluated only for the rows in which no earlier argument was
// FALSE.
type and struct{ logic }

func (x *and) eval(fr *frame) (*column.Vector, error) { return x.vector(x, fr) }

func (x *and) truth(fr *frame, t, null column.Bitmap) error { return x.conjoin(fr, t, null, true) }

// conjoin implements truth. Unless needNulls is set, it also skips the rows in which an earlier
// argument was NULL, and leaves null undefined.
func (x *and) conjoin(fr *frame, t, null column.Bitmap, needNulls bool) error {
	if err := truth(x.args[0], fr, t, null); err != nil {
		return err
	}
	x.t2, x.null2, x.sel = resizeBitmap(x.t2, fr.n), resizeBitmap(x.null2, fr.n), resizeBitmap(x.sel, fr.n)
	for _, a := range x.args[1:] {
		if copy(x.sel, t); needNulls {
			kernel.Or(x.sel, null)
		}
		if !x.sel.Any() {
			return nil
		}
		sub := frame{ctx: fr.ctx, in: fr.in, n: fr.n, sel: x.sel}
		if err := truth(a, &sub, x.t2, x.null2); err != nil {
			return err
		}
		kernel.AndTruth(t, null, x.t2, x.null2)
	}
	return nil
}

// or evaluates OR. Each argument is evaluated only for the rows in which no earlier argument was
// TRUE.
type or struct{ logic }

func (x *or) eval(fr *frame) (*column.Vector, error) { return x.vector(x, fr) }

func (x *or) truth(fr *frame, t, null column.Bitmap) error {
	if err := truth(x.args[0], fr, t, null); err != nil {
		return err
	}
	x.t2, x.null2, x.sel = resizeBitmap(x.t2, fr.n), resizeBitmap(x.null2, fr.n), resizeBitmap(x.sel, fr.n)
	for _, a := range x.args[1:] {
		setSelected(x.sel, fr)
		kernel.AndNot(x.sel, t)
		if !x.sel.Any() {
			return nil
		}
		sub := frame{ctx: fr.ctx, in: fr.in, n: fr.n, sel: x.sel}
		if err := truth(a, &sub, x.t2, x.null2); err != nil {
			return err
		}
		kernel.OrTruth(t, null, x.t2, x.null2)
	}
	return nil
}

// not evaluates NOT with three-valued logic.
type not struct{ logic }

func (x *not) eval(fr *frame) (*column.Vector, error) { return x.vector(x, fr) }

func (x *not) truth(fr *frame, t, null column.Bitmap) error {
	if err := truth(x.args[0], fr, t, null); err != nil {
		return err
	}
	kernel.NotTruth(t, null, fr.n)
	if fr.sel != nil {
		kernel.And(t, fr.sel)
	}
	return nil
}

// isNull is IS [NOT] NULL; it is never NULL itself.
type isNull struct {
	logic
	negated bool
}

func (x *isNull) eval(fr *frame) (*column.Vector, error) { return x.vector(x, fr) }

func (x *isNull) truth(fr *frame, t, null column.Bitmap) error {
	v, err := scaled(x.args[0], fr)
	if err != nil {
		return err
	}
	clear(t)
	clear(null)
	switch {
	case v.Const:
		if v.IsNull(0) {
			t.SetAll(fr.n)
		}
	default:
		copy(t, v.Nulls)
	}
	if x.negated {
		kernel.Not(t, fr.n)
	}
	if fr.sel != nil {
		kernel.And(t, fr.sel)
	}
	return nil
}
