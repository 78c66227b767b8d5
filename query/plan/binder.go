package plan

import (
	"errors"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// SQLSTATEs that only the planner uses.
const (
	codeArraySubscript     = "2202E"
	codeWindowing          = "42P20"
	codeCannotCoerce       = "42846"
	codeInvalidRecursion   = "42P19"
	codeAmbiguousParameter = "42P08"
)

// binder resolves the names in one statement and builds its logical query.
type binder struct {
	ctx    *fn.Context
	opt    Options
	stmt   *sql.Statement
	params []schema.Type // TypeUnknown until inferred
	// literals holds the source position of each untyped literal, for error messages.
	literals    map[*Const]int
	sizes       map[Expr]int // memoized node counts of large expressions
	steps       int          // expressions bound so far
	chained     int          // operator depth that the enclosing ADD and MULT calls expand to
	repeats     int          // how often the enclosing aggregates bind the current expression; 0 means once
	args        []Expr       // arguments of the SQL function being inlined, or nil
	nested      int          // depth of enclosing views and functions
	asOf        string       // default snapshot for tables without AS OF SNAPSHOT
	past        bool         // some table is read as of a snapshot
	known       []Expr       // predicates that a per-row FOR SYSTEM_TIME adds to the current join
	demanded    *demanded    // check on the left rows of the current join, or nil
	moving      bool         // the plan must not be cached
	periodScans int          // counts the scans of temporal tables that are not AS OF one valid time
	times       *times       // default time clauses for temporal tables, or nil
	guarded

	nestedLocking bool // a subquery, CTE or view has a locking clause
}

// checkCanceled returns an error if the statement was canceled or timed out. It polls on every
// 256th call.
func (b *binder) goesOn() error {
	if b.steps++; b.steps&0xff != 0 {
		return nil
	}
	return b.ctx.Canceled()
}

func lower(s string) string { return strings.ToLower(s) }

func (b *binder) pinot() bool { return b.opt.Dialect == fn.Pinot }

// errorAt sets the source position of a SQL error that has none.
func at(err error, loc int) error {
	var e *sqlerr.Error
	if errors.As(err, &e) {
		return e.At(loc)
	}
	return err
}

// plainType strips the modifiers of t. An untyped literal or parameter that is compared with a t
// gets this type.
func plainType(t schema.Type) schema.Type {
	if t.ID == schema.TypeSymbol {
		t.ID = schema.TypeText
	}
	return schema.Type{ID: t.ID, List: t.List, More: t.More}
}

// param binds a reference to parameter $n.
func (b *binder) param(n int, loc int) (Expr, error) {
	if b.args != nil {
		if n < 1 || n > len(b.args) {
			return nil, sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $%d", n).At(loc)
		}
		return b.args[n-1], nil
	}
	const most = 65535
	if n < 1 || n > most {
		return nil, sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $%d", n).At(loc)
	}
	for len(b.params) < n {
		t := schema.Unknown
		if i := len(b.params); i < len(b.opt.ParamTypes) && b.opt.ParamTypes[i].ID > schema.TypeUnknown {
			t = b.opt.ParamTypes[i]
		}
		b.params = append(b.params, t)
	}
	return &Param{N: n, Typ: b.params[n-1]}, nil
}

// coerce converts e to type t. It parses an untyped literal, infers the type of an untyped
// parameter, and casts anything else. Unless explicit is set, only implicit casts are allowed.
func (b *binder) coerce(e Expr, t schema.Type, explicit bool, loc int) (Expr, error) {
	e = asValue(e)
	from := e.Type()
	if from.List && t.List && t.More == 0 {
		t.More = from.More // an array type accepts any number of dimensions
	}
	if from == t || t.ID == schema.TypeUnknown {
		return e, nil
	}
	switch x := e.(type) {
	case *Const:
		if from.ID == schema.TypeUnknown && !from.List {
			return b.readLiteral(x, t, loc)
		}
	case *Param:
		if from.ID == schema.TypeUnknown {
			return b.typeParam(x, t, loc)
		}
	case *Array:
		if t.List && explicit {
			return b.coerceArray(x, t, loc)
		}
	}
	if !fn.CanCast(from, t, explicit) {
		if explicit {
			return nil, sqlerr.New(codeCannotCoerce, "cannot cast type %s to %s", plainType(from), plainType(t)).At(loc)
		}
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "%s cannot be converted to type %s", plainType(from), plainType(t)).At(loc)
	}
	return &Cast{Arg: e, Typ: t}, nil
}

// coerceArray casts the elements of ARRAY[…].
func (b *binder) coerceArray(a *Array, t schema.Type, loc int) (Expr, error) {
	out := &Array{Typ: t, Elems: make([]Expr, len(a.Elems))}
	for i, e := range a.Elems {
		x, err := b.coerce(e, t.Elem(), true, loc)
		if err != nil {
			return nil, err
		}
		out.Elems[i] = x
	}
	return out, nil
}

// parseLiteral parses an untyped literal as type t. A value that depends on the session or the
// clock stays a cast, but malformed input is rejected immediately.
func (b *binder) readLiteral(c *Const, t schema.Type, loc int) (Expr, error) {
	if c.Value.Null {
		return &Const{Value: column.NullValue(t)}, nil
	}
	text := c.Value
	text.Type = schema.Text
	if isReg(t.ID) {
		return &Cast{Arg: &Const{Value: text}, Typ: t}, nil
	}
	t = fn.LiteralType(c.Value.B, t)
	v, err := fn.ParseText(b.ctx, c.Value.B, t)
	if err != nil {
		if l, ok := b.literals[c]; ok {
			loc = l
		}
		return nil, at(err, loc)
	}
	if t.ID == schema.TypeTimestampTZ && !b.inRule || hasClock(t) && relativeTime(c.Value.B) {
		return &Cast{Arg: &Const{Value: text}, Typ: t}, nil
	}
	v.Type = t
	return &Const{Value: v}, nil
}

// inferParam infers the type of an untyped parameter from its use.
func (b *binder) typeParam(p *Param, t schema.Type, loc int) (Expr, error) {
	want := plainType(t)
	known := b.params[p.N-1]
	switch {
	case known.ID == schema.TypeUnknown:
		b.params[p.N-1] = want
		known = want
	case known != want && !fn.CanCast(known, want, false):
		return nil, sqlerr.New(codeAmbiguousParameter, "inconsistent types deduced for parameter $%d", p.N).At(loc).
			WithDetail("%s versus %s", known, want)
	}
	e := Expr(&Param{N: p.N, Typ: known})
	if known != want || want != t && t.ID != schema.TypeSymbol {
		e = &Cast{Arg: e, Typ: t}
	}
	return e, nil
}

// coerceBool converts a condition; clause names it in the error.
func (b *binder) coerceBool(e Expr, clause string, loc int) (Expr, error) {
	t := e.Type()
	if t == schema.Bool {
		return e, nil
	}
	if t.ID == schema.TypeUnknown {
		return b.coerce(e, schema.Bool, false, loc)
	}
	return nil, sqlerr.New(sqlerr.DatatypeMismatch, "argument of %s must be type boolean, not type %s", clause, plainType(t)).At(loc)
}

// resolveUnknown converts an expression that is still untyped to text.
func (b *binder) settle(e Expr, loc int) (Expr, error) {
	if e.Type().ID == schema.TypeUnknown {
		return b.coerce(e, schema.Text, false, loc)
	}
	return e, nil
}

// commonType converts expressions to one type; what names the construct.
func (b *binder) commonType(list []Expr, what string, locs func(int) int) ([]Expr, schema.Type, error) {
	list = asValues(list)
	t, ok := fn.CommonType(exprTypes(list))
	if !ok && b.pinot() {
		list = b.pinotCommon(list)
		t, ok = fn.CommonType(exprTypes(list))
	}
	if !ok && differInDimensions(exprTypes(list)) {
		return nil, t, at(fn.ErrMixedDimensions(), locs(0))
	}
	if !ok {
		return nil, t, mismatch(list, what, locs)
	}
	if t.List {
		t.More = commonDimensions(list)
	}
	out := make([]Expr, len(list))
	for i, e := range list {
		if isText(e.Type()) && isText(t) {
			out[i] = e // same representation
			continue
		}
		x, err := b.coerceExactly(e, t, false, locs(i))
		if err != nil {
			return nil, t, err
		}
		out[i] = x
	}
	return out, t, nil
}

// isText reports whether t is a string type without modifiers. Such types need no cast between
// them.
func isText(t schema.Type) bool {
	return t == schema.Text || t == schema.Symbol || t == schema.Varchar
}

// mismatch is the error for expressions without a common type.
func mismatch(list []Expr, what string, locs func(int) int) error {
	var first schema.Type
	for i, e := range list {
		t := e.Type()
		switch {
		case t.ID == schema.TypeUnknown:
		case first.ID == schema.TypeInvalid:
			first = t
		default:
			if _, ok := fn.CommonType([]schema.Type{first, t}); !ok {
				return sqlerr.New(sqlerr.DatatypeMismatch, "%s types %s and %s cannot be matched", what, plainType(first), plainType(t)).At(locs(i))
			}
		}
	}
	return sqlerr.New(sqlerr.DatatypeMismatch, "%s types cannot be matched", what)
}

// call resolves a function or operator and converts its arguments.
func (b *binder) call(name string, args []Expr, loc int) (Expr, error) {
	args = asValues(args)
	f, castTo, err := fn.Resolve(name, exprTypes(args), b.opt.Dialect)
	if err != nil {
		return nil, at(err, loc)
	}
	out := make([]Expr, len(args))
	types := make([]schema.Type, len(args))
	for i, a := range args {
		x, err := b.convertArg(a, castTo[i], loc)
		if err != nil {
			return nil, err
		}
		if x.Type().More != castTo[i].More && !slices.Contains(anyDimensionOperators, name) {
			if a.Type().ID != schema.TypeUnknown {
				return nil, sqlerr.Unsupported("a multidimensional array as an argument of " + name).At(loc)
			}
			// The literal has more dimensions than the overload was chosen for.
			if len(args) > 1 && i < len(f.Args) && f.Args[i] == castTo[i] {
				return nil, sqlerr.New(codeArraySubscript, "wrong number of array subscripts").At(loc)
			}
			typed := slices.Clone(args)
			typed[i] = x
			return b.call(name, typed, loc)
		}
		out[i], types[i] = x, x.Type()
	}
	call := &Call{Fn: f, Args: out, Typ: f.ResultType(types)}
	return call, b.allowCall(call)
}

// convertArg converts an argument to the parameter type of an already resolved overload.
func (b *binder) convertArg(a Expr, t schema.Type, loc int) (Expr, error) {
	if a.Type() == t {
		return a, nil
	}
	if a.Type().ID == schema.TypeUnknown {
		return b.coerce(a, t, false, loc)
	}
	return &Cast{Arg: a, Typ: t}, nil
}

// nodeLoc returns the byte offset of a syntax node, -1 if it has none.
func nodeLoc(n *pg.Node) int {
	if n == nil {
		return -1
	}
	switch x := n.Node.(type) {
	case *pg.Node_AConst:
		return int(x.AConst.Location)
	case *pg.Node_ColumnRef:
		return int(x.ColumnRef.Location)
	case *pg.Node_AExpr:
		if x.AExpr.Lexpr != nil {
			if l := nodeLoc(x.AExpr.Lexpr); l >= 0 {
				return l
			}
		}
		return int(x.AExpr.Location)
	case *pg.Node_FuncCall:
		return int(x.FuncCall.Location)
	case *pg.Node_TypeCast:
		if l := nodeLoc(x.TypeCast.Arg); l >= 0 && l < int(x.TypeCast.Location) {
			return l
		}
		return int(x.TypeCast.Location)
	case *pg.Node_ParamRef:
		return int(x.ParamRef.Location)
	case *pg.Node_SubLink:
		return int(x.SubLink.Location)
	case *pg.Node_CaseExpr:
		return int(x.CaseExpr.Location)
	case *pg.Node_BoolExpr:
		return int(x.BoolExpr.Location)
	case *pg.Node_NullTest:
		return nodeLoc(x.NullTest.Arg)
	case *pg.Node_CoalesceExpr:
		return int(x.CoalesceExpr.Location)
	case *pg.Node_MinMaxExpr:
		return int(x.MinMaxExpr.Location)
	case *pg.Node_RowExpr:
		return int(x.RowExpr.Location)
	case *pg.Node_AArrayExpr:
		return int(x.AArrayExpr.Location)
	case *pg.Node_SqlvalueFunction:
		return int(x.SqlvalueFunction.Location)
	case *pg.Node_AIndirection:
		return nodeLoc(x.AIndirection.Arg)
	case *pg.Node_CollateClause:
		return nodeLoc(x.CollateClause.Arg)
	case *pg.Node_ResTarget:
		return int(x.ResTarget.Location)
	}
	return -1
}

// nameParts returns the parts of a qualified name.
func names(list []*pg.Node) []string {
	out := make([]string, 0, len(list))
	for _, n := range list {
		if s := n.GetString_(); s != nil {
			out = append(out, s.Sval)
		}
	}
	return out
}
