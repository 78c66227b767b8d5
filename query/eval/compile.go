package eval

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// scope is what an expression can refer to besides its input columns.
type scope struct {
	// hooks evaluates subqueries and references to an enclosing query's row. It may be nil if the
	// expression has neither.
	hooks Hooks
	// variables is a linked list of the values bound by the enclosing plan.Let expressions,
	// innermost first. It is nil outside any Let.
	variables *variable
	program   *Program // the program that is being compiled
	bucketed  bool     // the expression is part of a timeBucketed
}

func compile(e plan.Expr, h scope) (node, error) {
	switch e.(type) {
	case *plan.ColRef, *plan.Const, *plan.Variable, *plan.Let:
		return compileNode(e, h)
	}
	h.program.results = append(h.program.results, e.Type())
	if !h.bucketed {
		if x := matchTimeBucketed(e); x != nil {
			var err error
			h.bucketed = true
			x.expr, err = compile(e, h)
			return x, err
		}
	}
	x, err := compileNode(e, h)
	return h.program.chargeOutput(x, e.Type()), err
}

func compileNode(e plan.Expr, h scope) (node, error) {
	switch e := e.(type) {
	case *plan.ColRef:
		return &colRef{index: e.Index}, nil
	case *plan.Const:
		return newConstant(e.Value), nil
	case *plan.Param:
		return nil, sqlerr.New(sqlerr.UndefinedParameter, "no value found for parameter $%d", e.N)
	case *plan.Call:
		return compileCall(e, h)
	case *plan.Cast:
		arg, err := compile(e.Arg, h)
		if from := e.Arg.Type(); e.Typ == schema.Numeric && (from.IsInteger() || from.IsScaled()) {
			return foldable(&scaledCast{cast: cast{arg: arg, typ: e.Typ}}, fn.Stable, arg), err
		}
		return foldable(&cast{arg: arg, typ: e.Typ}, fn.Stable, arg), err
	case *plan.And:
		args, err := compileAll(e.Args, h)
		return &and{logic{args: args}}, err
	case *plan.Or:
		args, err := compileAll(e.Args, h)
		return &or{logic{args: args}}, err
	case *plan.Not:
		arg, err := compile(e.Arg, h)
		return &not{logic{args: []node{arg}}}, err
	case *plan.IsNull:
		arg, err := compile(e.Arg, h)
		return &isNull{logic: logic{args: []node{arg}}, negated: e.Negated}, err
	case *plan.In:
		return compileIn(e, h)
	case *plan.Case:
		return compileCase(e, h)
	case *plan.Array:
		elems, err := compileAll(e.Elems, h)
		return &array{elems: elems, typ: e.Typ}, err
	case *plan.Let:
		return compileLet(e, h)
	case *plan.Variable:
		return compileVariable(e, h)
	case *plan.OuterRef:
		return compileOuter(e, h)
	case *plan.Subquery:
		return compileSubquery(e, h)
	}
	return nil, fmt.Errorf("eval: unknown expression %T", e)
}

func compileAll(exprs []plan.Expr, h scope) ([]node, error) {
	out := make([]node, len(exprs))
	for i, e := range exprs {
		x, err := compile(e, h)
		if err != nil {
			return nil, err
		}
		out[i] = x
	}
	return out, nil
}

// colRef is an input column.
type colRef struct{ index int }

func (x *colRef) eval(fr *frame) (*column.Vector, error) {
	if x.index >= len(fr.in.Cols) {
		return nil, fmt.Errorf("eval: column %d out of range (%d columns)", x.index, len(fr.in.Cols))
	}
	return fr.in.Cols[x.index], nil
}

type constant struct {
	v *column.Vector
	// whole caches a numeric constant as an int64 with a decimal scale, for example 1.25 as 125
	// with scale 2 (see scaledConst).
	whole *column.Vector
}

func newConstant(x column.Value) *constant { return &constant{v: column.NewConst(x, 1)} }

func (x *constant) eval(fr *frame) (*column.Vector, error) {
	x.v.N = fr.n
	x.v.SetAccount(fr.ctx.Account())
	return x.v, nil
}

func (x *constant) scaled(fr *frame) (*column.Vector, error) {
	if x.whole == nil {
		x.whole = scaledConst(x.v)
	}
	x.whole.N = fr.n
	return x.whole, nil
}

// folded is a lazily folded constant expression. It is evaluated for the first selected row and
// cached for the statement, so it cannot fail if no row reaches it.
type folded struct {
	x   node
	ctx *fn.Context
	*constant
}

// foldable applies lazy constant folding. If x is not volatile and all its inputs are constant,
// foldable returns a node that evaluates x once per statement. Otherwise it returns x.
func foldable(x node, vol fn.Volatility, inputs ...node) node {
	if vol == fn.Volatile {
		return x
	}
	for _, in := range inputs {
		switch in.(type) {
		case *constant, *folded:
		default:
			return x
		}
	}
	return &folded{x: x}
}

func (x *folded) eval(fr *frame) (*column.Vector, error) {
	if v, err := x.compute(fr); v != nil || err != nil {
		return v, err
	}
	return x.constant.eval(fr)
}

func (x *folded) scaled(fr *frame) (*column.Vector, error) {
	if v, err := x.compute(fr); v != nil || err != nil {
		return v, err
	}
	return x.constant.scaled(fr)
}

// compute evaluates the expression once per statement, caches the value in x.constant and returns a
// nil vector. If nothing is cached and no row is selected, the expression must not raise an error
// yet. compute then evaluates it for the empty selection and returns that vector without caching
// it.
func (x *folded) compute(fr *frame) (*column.Vector, error) {
	if x.constant != nil && x.ctx == fr.ctx {
		return nil, nil
	}
	if fr.none() {
		return x.x.eval(fr)
	}
	one := frame{ctx: fr.ctx, in: fr.in, n: 1}
	v, err := x.x.eval(&one)
	if err != nil {
		return nil, err
	}
	x.ctx, x.constant = fr.ctx, &constant{v: fr.ctx.NewConst(v.Value(0), 1)}
	return nil, nil
}

// outer is a column of the enclosing query's row.
type outer struct {
	ref *plan.OuterRef
	h   Hooks
}

func compileOuter(e *plan.OuterRef, h scope) (node, error) {
	if h.hooks == nil {
		return nil, sqlerr.Unsupported("a reference to an outer query in this context")
	}
	return &outer{ref: e, h: h.hooks}, nil
}

func (x *outer) eval(fr *frame) (*column.Vector, error) {
	v, err := x.h.OuterRef(x.ref)
	if err != nil {
		return nil, err
	}
	return fr.ctx.NewConst(v, fr.n), nil
}

type subquery struct {
	sq  *plan.Subquery
	arg node
	h   Hooks
}

func compileSubquery(e *plan.Subquery, h scope) (node, error) {
	if h.hooks == nil {
		return nil, sqlerr.Unsupported("a subquery in this context")
	}
	x := &subquery{sq: e, h: h.hooks}
	if e.Arg == nil {
		return x, nil
	}
	var err error
	x.arg, err = compile(e.Arg, h)
	return x, err
}

func (x *subquery) eval(fr *frame) (*column.Vector, error) {
	if fr.none() {
		return nullConst(x.sq.Typ, fr.n), nil
	}
	var arg *column.Vector
	if x.arg != nil {
		var err error
		if arg, err = x.arg.eval(fr); err != nil {
			return nil, err
		}
	}
	return x.h.Subquery(fr.ctx, x.sq, arg, fr.in, fr.sel)
}
