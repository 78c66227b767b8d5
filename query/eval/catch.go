package eval

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// catch evaluates plan.OnError and plan.ErrorOf. Functions fail for a whole batch, so catch finds the
// failing rows by bisection. A batch without errors costs nothing extra.
type catch struct {
	arg node
	// fallback is the result of OnError for a failing row. It is nil for ErrorOf.
	fallback node
	cols     []int // the input columns that the call reads
	typ      schema.Type
	out      column.Vector
}

func compileCatch(e *plan.Call, h scope) (node, error) {
	args, err := compileAll(e.Args, h)
	if err != nil {
		return nil, err
	}
	x := &catch{arg: args[0], typ: e.Typ}
	if len(args) > 1 {
		x.fallback = args[1]
	}
	plan.Walk(e, func(e plan.Expr) bool {
		if ref, ok := e.(*plan.ColRef); ok {
			x.cols = append(x.cols, ref.Index)
		}
		return true
	})
	return x, nil
}

func (x *catch) eval(fr *frame) (*column.Vector, error) {
	if v, err := x.attempt(fr); v != nil || err != nil {
		return v, err
	}
	// Slice only the columns that the call reads. The others may be left over from an earlier batch.
	in := &column.Batch{N: fr.n, Cols: make([]*column.Vector, len(fr.in.Cols))}
	for _, c := range x.cols {
		in.Cols[c] = fr.in.Cols[c]
	}
	x.out.ChargeTo(fr.ctx.Account())
	x.out.Reset(x.typ)
	return &x.out, x.bisect(&frame{ctx: fr.ctx, in: in, n: fr.n, sel: fr.sel})
}

// attempt returns the result for the rows of fr. It returns nil if there are several rows and one of
// them raises a data error.
func (x *catch) attempt(fr *frame) (*column.Vector, error) {
	v, err := x.arg.eval(fr)
	if err == nil {
		if x.fallback == nil {
			return nullConst(x.typ, fr.n), nil
		}
		return v, nil
	}
	switch failure, ok := plan.DeferError(err); {
	case !ok && (x.fallback == nil || !plan.IsNameError(err)):
		return nil, err
	case fr.n > 1:
		return nil, fr.ctx.Canceled()
	case x.fallback == nil:
		return column.NewConst(failure, fr.n), nil
	}
	return x.fallback.eval(fr)
}

// bisect appends the results for both halves of fr to x.out.
func (x *catch) bisect(fr *frame) error {
	for _, rows := range [][2]int{{0, fr.n / 2}, {fr.n / 2, fr.n}} {
		from, to := rows[0], rows[1]
		half := &frame{ctx: fr.ctx, in: rowsOf(fr.in, from, to), n: to - from, sel: bitsOf(fr.sel, from, to)}
		v, err := x.attempt(half)
		if v != nil {
			kernel.Concat(&x.out, v)
		} else if err == nil {
			err = x.bisect(half)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
