// Package typecheck implements the typing rules of both dialects: casts, literal and parameter
// inference, overload resolution, and the expansion of comparisons. It works on operands that
// package sqlbind has already resolved, and knows nothing of scopes or the catalog.
package typecheck

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// SQLSTATEs of the type checker.
const (
	codeArraySubscript     = "2202E"
	CodeCannotCoerce       = "42846"
	codeAmbiguousParameter = "42P08"
)

// Checker types the expressions of one statement. It is not safe for concurrent use. In its methods,
// loc is the byte offset in the query text to report in errors, or -1.
type Checker struct {
	// The binder overrides these fields while it binds a view, function or policy.
	Ctx        *fn.Context
	Dialect    fn.Dialect
	PinotRules plan.PinotRules
	FixedZone  bool                 // parse timestamptz literals during binding, not in each execution's time zone
	Observer   plan.LiteralObserver // may be nil

	Params []schema.Type // types of the parameters seen so far; TypeUnknown until inferred

	declared  []schema.Type
	authorize func(*plan.Call) error
	literals  map[*plan.Const]int // source position of each untyped literal
	sizes     map[plan.Expr]int   // memoized node counts of large expressions
}

// New returns a Checker for the dialect and parameter types in opt. authorize is called for
// each resolved function call, and can reject it.
func New(ctx *fn.Context, opt *plan.Options, authorize func(*plan.Call) error) *Checker {
	return &Checker{
		Ctx: ctx, Dialect: opt.Dialect, PinotRules: opt.Pinot, Observer: opt.Literals, declared: opt.ParamTypes, authorize: authorize,
		literals: map[*plan.Const]int{}, sizes: map[plan.Expr]int{},
	}
}

// Pinot reports whether Pinot's dialect applies.
func (tc *Checker) Pinot() bool { return tc.Dialect == fn.Pinot }

// ErrorAt sets the source position of a SQL error that has none.
func ErrorAt(err error, loc int) error {
	var e *sqlerr.Error
	if errors.As(err, &e) {
		return e.At(loc)
	}
	return err
}

// PlainType strips the modifiers of t. An untyped literal or parameter that is compared with a t
// gets this type.
func PlainType(t schema.Type) schema.Type {
	if t.ID == schema.TypeSymbol {
		t.ID = schema.TypeText
	}
	return schema.Type{ID: t.ID, List: t.List, More: t.More}
}

// CheckParamNumber fails with 42P02 if no statement can have a parameter $n. The parser accepts any
// number, so this check must precede the use of n as an index or a length.
func CheckParamNumber(n, loc int) error {
	const most = 65535
	if n < 1 || n > most {
		return sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $%d", n).At(loc)
	}
	return nil
}

// StatementParam returns a reference to the statement's parameter $n, with its declared or inferred type.
func (tc *Checker) StatementParam(n, loc int) (plan.Expr, error) {
	if err := CheckParamNumber(n, loc); err != nil {
		return nil, err
	}
	for len(tc.Params) < n {
		t := schema.Unknown
		if i := len(tc.Params); i < len(tc.declared) && tc.declared[i].ID > schema.TypeUnknown {
			t = tc.declared[i]
		}
		tc.Params = append(tc.Params, t)
	}
	return &plan.Param{N: n, Typ: tc.Params[n-1]}, nil
}

// Coerce converts e to type t. It parses an untyped literal, infers the type of an untyped
// parameter, and casts anything else. Unless explicit is set, only implicit casts are allowed.
func (tc *Checker) Coerce(e plan.Expr, t schema.Type, explicit bool, loc int) (plan.Expr, error) {
	e = logical.AsValue(e)
	from := e.Type()
	if from.List && t.List && t.More == 0 {
		t.More = from.More // an array type accepts any number of dimensions
	}
	if from == t || t.ID == schema.TypeUnknown {
		return e, nil
	}
	switch x := e.(type) {
	case *plan.Const:
		if from.ID == schema.TypeUnknown && !from.List {
			return tc.ParseLiteral(x, t, loc)
		}
	case *plan.Param:
		if from.ID == schema.TypeUnknown {
			return tc.inferParam(x, t, loc)
		}
	case *plan.Array:
		if t.List && explicit {
			return tc.coerceArray(x, t, loc)
		}
	}
	if !pgtype.CanCast(from, t, explicit) {
		if explicit {
			return nil, sqlerr.New(CodeCannotCoerce, "cannot cast type %s to %s", PlainType(from), PlainType(t)).At(loc)
		}
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "%s cannot be converted to type %s", PlainType(from), PlainType(t)).At(loc)
	}
	return &plan.Cast{Arg: e, Typ: t}, nil
}

// ExplicitCast binds CAST(e AS t). As in PostgreSQL, a cast from json to jsonb uses the input function
// of jsonb, which rejects some values. The implicit conversion accepts every value.
func (tc *Checker) ExplicitCast(e plan.Expr, t schema.Type, loc int) (plan.Expr, error) {
	if from := e.Type(); from.ID == schema.TypeJSON && t.ID == schema.TypeJSONB && from.List == t.List {
		text := from
		text.ID = schema.TypeText
		e = &plan.Cast{Arg: logical.AsValue(e), Typ: text}
	}
	if e.Type() == t && logical.HasUndeclaredModifier(e) {
		return &plan.Cast{Arg: e, Typ: t}, nil // the cast declares the modifier
	}
	return tc.Coerce(e, t, true, loc)
}

// coerceArray casts the elements of ARRAY[…].
func (tc *Checker) coerceArray(a *plan.Array, t schema.Type, loc int) (plan.Expr, error) {
	out := &plan.Array{Typ: t, Elems: make([]plan.Expr, len(a.Elems))}
	for i, e := range a.Elems {
		x, err := tc.Coerce(e, t.Elem(), true, loc)
		if err != nil {
			return nil, err
		}
		out.Elems[i] = x
	}
	return out, nil
}

// ParseLiteral parses an untyped literal as type t. A value that depends on the session or the
// clock stays a cast, but malformed input is rejected immediately.
func (tc *Checker) ParseLiteral(c *plan.Const, t schema.Type, loc int) (plan.Expr, error) {
	if c.Value.Null {
		return &plan.Const{Value: column.NullValue(t)}, nil
	}
	text := c.Value
	text.Type = schema.Text
	if norm.IsReg(t.ID) {
		return &plan.Cast{Arg: &plan.Const{Value: text}, Typ: t}, tc.observe(c, t)
	}
	t = textio.LiteralType(c.Value.B, t)
	v, err := textio.ParseText(tc.Ctx, c.Value.B, t)
	if err == nil {
		err = tc.observe(c, t)
	}
	if err != nil {
		if l, ok := tc.literals[c]; ok {
			loc = l
		}
		return nil, ErrorAt(err, loc)
	}
	if t.ID == schema.TypeTimestampTZ && !tc.FixedZone || norm.HasClock(t) && norm.RelativeTime(c.Value.B) {
		return &plan.Cast{Arg: &plan.Const{Value: text}, Typ: t}, nil
	}
	v.Type = t
	return &plan.Const{Value: v}, nil
}

// observe reports to the Observer that the literal c is read as type t.
func (tc *Checker) observe(c *plan.Const, t schema.Type) error {
	if tc.Observer == nil {
		return nil
	}
	location, ok := tc.literals[c]
	if !ok {
		location = -1
	}
	return tc.Observer(tc.Ctx, string(c.Value.B), t, location)
}

// inferParam infers the type of an untyped parameter from its use.
func (tc *Checker) inferParam(p *plan.Param, t schema.Type, loc int) (plan.Expr, error) {
	want := PlainType(t)
	known := tc.Params[p.N-1]
	switch {
	case known.ID == schema.TypeUnknown:
		tc.Params[p.N-1] = want
		known = want
	case known != want && !pgtype.CanCast(known, want, false):
		return nil, sqlerr.New(codeAmbiguousParameter, "inconsistent types deduced for parameter $%d", p.N).At(loc).
			WithDetail("%s versus %s", known, want)
	}
	e := plan.Expr(&plan.Param{N: p.N, Typ: known})
	if known != want || want != t && t.ID != schema.TypeSymbol {
		e = &plan.Cast{Arg: e, Typ: t}
	}
	return e, nil
}

// CoerceBool converts a condition to boolean. clause names the enclosing clause, such as WHERE, in
// the error message.
func (tc *Checker) CoerceBool(e plan.Expr, clause string, loc int) (plan.Expr, error) {
	t := e.Type()
	if t == schema.Bool {
		return e, nil
	}
	if t.ID == schema.TypeUnknown {
		return tc.Coerce(e, schema.Bool, false, loc)
	}
	return nil, sqlerr.New(sqlerr.DatatypeMismatch, "argument of %s must be type boolean, not type %s", clause, PlainType(t)).At(loc)
}

// ResolveUnknown converts an expression that is still untyped to text.
func (tc *Checker) ResolveUnknown(e plan.Expr, loc int) (plan.Expr, error) {
	if e.Type().ID == schema.TypeUnknown {
		return tc.Coerce(e, schema.Text, false, loc)
	}
	return e, nil
}

// CommonType converts the expressions to their common type, which it also returns. The parameter
// what names the construct, such as CASE, in errors, and locs(i) is the source position of list[i].
func (tc *Checker) CommonType(list []plan.Expr, what string, locs func(int) int) ([]plan.Expr, schema.Type, error) {
	list = withCommonDimensions(logical.AsValues(list))
	t, ok := pgtype.CommonType(plan.ExprTypes(list))
	if !ok && tc.Pinot() {
		list = tc.pinotCommon(list)
		t, ok = pgtype.CommonType(plan.ExprTypes(list))
	}
	if !ok && DifferInDimensions(plan.ExprTypes(list)) {
		return nil, t, ErrorAt(pgtype.ErrMixedDimensions(), locs(0))
	}
	if !ok {
		return nil, t, mismatch(list, what, locs)
	}
	if t.List {
		t.More = commonDimensions(list)
	}
	out := make([]plan.Expr, len(list))
	for i, e := range list {
		if plan.IsText(e.Type()) && plan.IsText(t) {
			out[i] = e // text types share a representation, so no cast is needed
			continue
		}
		x, err := tc.coerceExactly(e, t, false, locs(i))
		if err != nil {
			return nil, t, err
		}
		out[i] = x
	}
	return out, t, nil
}

// mismatch is the error for expressions without a common type.
func mismatch(list []plan.Expr, what string, locs func(int) int) error {
	var first schema.Type
	for i, e := range list {
		t := e.Type()
		switch {
		case t.ID == schema.TypeUnknown:
		case first.ID == schema.TypeInvalid:
			first = t
		default:
			if _, ok := pgtype.CommonType([]schema.Type{first, t}); !ok {
				return sqlerr.New(sqlerr.DatatypeMismatch, "%s types %s and %s cannot be matched", what, PlainType(first), PlainType(t)).At(locs(i))
			}
		}
	}
	return sqlerr.New(sqlerr.DatatypeMismatch, "%s types cannot be matched", what)
}

// SingleStage reports whether the semantics of Pinot's single-stage engine apply.
func (tc *Checker) SingleStage() bool { return tc.Pinot() && !tc.PinotRules.Multistage }

// ShowsDefaults reports whether NULLs are read as the column's default value, as in Pinot without
// null handling.
func (tc *Checker) ShowsDefaults() bool { return tc.Pinot() && tc.PinotRules.Defaults }
