package plan

import (
	"errors"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// SQLSTATEs of the binder.
const (
	codeWindowing        = "42P20"
	codeInvalidRecursion = "42P19"
)

// SQLSTATEs of the type checker.
const (
	codeArraySubscript     = "2202E"
	codeCannotCoerce       = "42846"
	codeAmbiguousParameter = "42P08"
)

// checker types the expressions of one statement. It is not safe for concurrent use. In its methods,
// loc is the byte offset in the query text to report in errors, or -1.
type checker struct {
	// The binder overrides these fields while it binds a view, function or policy.
	ctx        *fn.Context
	dialect    fn.Dialect
	pinotRules PinotRules
	fixedZone  bool // timestamptz literals do not depend on the session's time zone

	params []schema.Type // types of the parameters seen so far; TypeUnknown until inferred

	declared  []schema.Type
	authorize func(*Call) error
	literals  map[*Const]int // source position of each untyped literal
	sizes     map[Expr]int   // memoized node counts of large expressions
	steps     int            // calls of CheckCanceled
}

// New returns a Checker for the dialect and parameter types in opt. authorize is called for
// each resolved function call, and can reject it.
func New(ctx *fn.Context, opt *Options, authorize func(*Call) error) *checker {
	return &checker{
		ctx: ctx, dialect: opt.Dialect, pinotRules: opt.Pinot, declared: opt.ParamTypes, authorize: authorize,
		literals: map[*Const]int{}, sizes: map[Expr]int{},
	}
}

// binder resolves the names in one statement and builds its logical query.
type binder struct {
	*checker
	opt  Options // the current dialect and Pinot options are those of the Checker
	stmt *sql.Statement

	chained        int           // operator depth that the enclosing ADD and MULT calls expand to
	repeats        int           // how often the enclosing aggregates bind the current expression; 0 means once
	args           []Expr        // arguments of the SQL function being inlined, or nil
	nested         int           // depth of enclosing views and functions
	asOf           string        // default snapshot for tables without AS OF SNAPSHOT
	readsSnapshot  bool          // some table is read as of a snapshot
	timePredicates []Expr        // predicates that a per-row FOR SYSTEM_TIME adds to the current join
	horizonCheck   *horizonCheck // check on the left rows of the current join, or nil
	uncacheable    bool          // the plan must not be cached
	periodScans    int           // counts the scans of temporal tables that are not AS OF one valid time
	times          *timeDefaults // default time clauses for temporal tables, or nil
	securityState

	nestedLocking bool // a subquery, CTE or view has a locking clause
}

// checkCanceled returns an error if the statement was canceled or timed out. It polls on every
// 256th call.
func (tc *checker) checkCanceled() error {
	if tc.steps++; tc.steps&0xff != 0 {
		return nil
	}
	return tc.ctx.Canceled()
}

func (tc *checker) pinot() bool { return tc.dialect == fn.Pinot }

// errorAt sets the source position of a SQL error that has none.
func errorAt(err error, loc int) error {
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
	return b.statementParam(n, loc)
}

// statementParam returns a reference to the statement's parameter $n, with its declared or inferred type.
func (tc *checker) statementParam(n, loc int) (Expr, error) {
	const most = 65535
	if n < 1 || n > most {
		return nil, sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $%d", n).At(loc)
	}
	for len(tc.params) < n {
		t := schema.Unknown
		if i := len(tc.params); i < len(tc.declared) && tc.declared[i].ID > schema.TypeUnknown {
			t = tc.declared[i]
		}
		tc.params = append(tc.params, t)
	}
	return &Param{N: n, Typ: tc.params[n-1]}, nil
}

// coerce converts e to type t. It parses an untyped literal, infers the type of an untyped
// parameter, and casts anything else. Unless explicit is set, only implicit casts are allowed.
func (tc *checker) coerce(e Expr, t schema.Type, explicit bool, loc int) (Expr, error) {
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
			return tc.parseLiteral(x, t, loc)
		}
	case *Param:
		if from.ID == schema.TypeUnknown {
			return tc.inferParam(x, t, loc)
		}
	case *Array:
		if t.List && explicit {
			return tc.coerceArray(x, t, loc)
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
func (tc *checker) coerceArray(a *Array, t schema.Type, loc int) (Expr, error) {
	out := &Array{Typ: t, Elems: make([]Expr, len(a.Elems))}
	for i, e := range a.Elems {
		x, err := tc.coerce(e, t.Elem(), true, loc)
		if err != nil {
			return nil, err
		}
		out.Elems[i] = x
	}
	return out, nil
}

// parseLiteral parses an untyped literal as type t. A value that depends on the session or the
// clock stays a cast, but malformed input is rejected immediately.
func (tc *checker) parseLiteral(c *Const, t schema.Type, loc int) (Expr, error) {
	if c.Value.Null {
		return &Const{Value: column.NullValue(t)}, nil
	}
	text := c.Value
	text.Type = schema.Text
	if isReg(t.ID) {
		return &Cast{Arg: &Const{Value: text}, Typ: t}, nil
	}
	t = fn.LiteralType(c.Value.B, t)
	v, err := fn.ParseText(tc.ctx, c.Value.B, t)
	if err != nil {
		if l, ok := tc.literals[c]; ok {
			loc = l
		}
		return nil, errorAt(err, loc)
	}
	if t.ID == schema.TypeTimestampTZ && !tc.fixedZone || hasClock(t) && relativeTime(c.Value.B) {
		return &Cast{Arg: &Const{Value: text}, Typ: t}, nil
	}
	v.Type = t
	return &Const{Value: v}, nil
}

// inferParam infers the type of an untyped parameter from its use.
func (tc *checker) inferParam(p *Param, t schema.Type, loc int) (Expr, error) {
	want := plainType(t)
	known := tc.params[p.N-1]
	switch {
	case known.ID == schema.TypeUnknown:
		tc.params[p.N-1] = want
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
func (tc *checker) coerceBool(e Expr, clause string, loc int) (Expr, error) {
	t := e.Type()
	if t == schema.Bool {
		return e, nil
	}
	if t.ID == schema.TypeUnknown {
		return tc.coerce(e, schema.Bool, false, loc)
	}
	return nil, sqlerr.New(sqlerr.DatatypeMismatch, "argument of %s must be type boolean, not type %s", clause, plainType(t)).At(loc)
}

// resolveUnknown converts an expression that is still untyped to text.
func (tc *checker) resolveUnknown(e Expr, loc int) (Expr, error) {
	if e.Type().ID == schema.TypeUnknown {
		return tc.coerce(e, schema.Text, false, loc)
	}
	return e, nil
}

// commonType converts expressions to one type; what names the construct.
func (tc *checker) commonType(list []Expr, what string, locs func(int) int) ([]Expr, schema.Type, error) {
	list = asValues(list)
	t, ok := fn.CommonType(exprTypes(list))
	if !ok && tc.pinot() {
		list = tc.pinotCommon(list)
		t, ok = fn.CommonType(exprTypes(list))
	}
	if !ok && differInDimensions(exprTypes(list)) {
		return nil, t, errorAt(fn.ErrMixedDimensions(), locs(0))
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
		x, err := tc.coerceExactly(e, t, false, locs(i))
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
func (tc *checker) call(name string, args []Expr, loc int) (Expr, error) {
	args = asValues(args)
	f, castTo, err := fn.Resolve(name, exprTypes(args), tc.dialect)
	if err != nil {
		return nil, errorAt(err, loc)
	}
	out := make([]Expr, len(args))
	types := make([]schema.Type, len(args))
	for i, a := range args {
		x, err := tc.convertArg(a, castTo[i], loc)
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
			return tc.call(name, typed, loc)
		}
		out[i], types[i] = x, x.Type()
	}
	call := &Call{Fn: f, Args: out, Typ: f.ResultType(types)}
	return call, tc.authorize(call)
}

// convertArg converts an argument to the parameter type of an already resolved overload.
func (tc *checker) convertArg(a Expr, t schema.Type, loc int) (Expr, error) {
	if a.Type() == t {
		return a, nil
	}
	if a.Type().ID == schema.TypeUnknown {
		return tc.coerce(a, t, false, loc)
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
func nameParts(list []*pg.Node) []string {
	out := make([]string, 0, len(list))
	for _, n := range list {
		if s := n.GetString_(); s != nil {
			out = append(out, s.Sval)
		}
	}
	return out
}

func newBinder(ctx *fn.Context, stmt *sql.Statement, opt Options) *binder {
	b := &binder{opt: opt, stmt: stmt}
	b.checker = New(ctx, &opt, b.allowCall)
	return b
}
