package norm

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// ErrNotConstant is returned by Evaluate for an expression whose value is not known yet.
var ErrNotConstant = errors.New("not constant")

// Evaluate computes a constant expression, and fails for any other. If stable is set, it also calls
// functions that are constant within one execution.
func Evaluate(ctx *fn.Context, e plan.Expr, stable bool) (column.Value, error) {
	if ctx != nil && ctx.Memory == nil {
		limited := *ctx
		limited.Memory = resource.NewAccount(foldBytes)
		ctx = &limited
	}
	ev := evaluator{ctx: ctx, stable: stable}
	return ev.value(e)
}

// evaluator computes constant expressions.
type evaluator struct {
	ctx    *fn.Context
	stable bool
}

func (ev *evaluator) value(e plan.Expr) (column.Value, error) {
	if c, ok := e.(*plan.Const); ok {
		return c.Value, nil
	}
	// Each node can copy a large value, and AND and OR continue after an error.
	if err := ev.ctx.Canceled(); err != nil {
		return column.Value{}, err
	}
	switch e := e.(type) {
	case *plan.Call:
		return ev.call(e)
	case *plan.Cast:
		return ev.cast(e)
	case *plan.And:
		return ev.logic(e.Args, false)
	case *plan.Or:
		return ev.logic(e.Args, true)
	case *plan.Not:
		v, err := ev.value(e.Arg)
		if err != nil || v.Null {
			return v, err
		}
		return column.BoolValue(v.I == 0), nil
	case *plan.IsNull:
		v, err := ev.value(e.Arg)
		return column.BoolValue(v.Null != e.Negated), err
	case *plan.In:
		return ev.in(e)
	case *plan.Case:
		return ev.caseOf(e)
	case *plan.Array:
		return ev.array(e)
	}
	return column.Value{}, ErrNotConstant
}

func (ev *evaluator) call(e *plan.Call) (_ column.Value, err error) {
	defer sqlerr.RecoverAbort(&err)
	if !ev.foldable(e.Fn) {
		return column.Value{}, ErrNotConstant
	}
	args := make([]*column.Vector, len(e.Args))
	null := false
	memory, reserved := ev.ctx.Account(), int64(0)
	defer func() { memory.Release(reserved) }()
	for i, a := range e.Args {
		v, err := ev.value(a)
		if err != nil {
			return v, err
		}
		size := int64(fn.ValueBytes(v))
		if err := memory.Reserve(size); err != nil {
			return column.Value{}, err
		}
		reserved += size
		null = null || v.Null
		args[i] = column.NewConst(v, 1)
	}
	if null && !e.Fn.NullCall {
		return column.NullValue(e.Typ), nil
	}
	// Kernels learn of a cancellation from the accounts of their vectors.
	args, out := (&column.Batch{N: 1, Cols: args}).Attached(memory).Cols, column.NewCharged(memory, e.Typ, 1)
	if err := e.Fn.Eval(ev.ctx, args, 1, nil, out); err != nil {
		return column.Value{}, err
	}
	if out.MemoryBytes() > maxFolded {
		return column.Value{}, ErrNotConstant
	}
	v := out.Detached().Value(0) // a cached plan outlives the statement
	v.Type = e.Typ
	return v, nil
}

const (
	// foldBytes limits the memory of one evaluation outside a statement. Larger expressions are
	// evaluated at run time.
	foldBytes = 64 << 20
	// maxFolded limits the bytes of a folded value, because the plan may be cached.
	maxFolded = 64 << 10
)

func (ev *evaluator) foldable(f *fn.Func) bool {
	if f.Set || f.Eval == nil || f.Volatility == fn.Volatile {
		return false
	}
	if f.NeedsSession {
		return ev.stable && ev.ctx.Session != nil
	}
	return ev.stable || f.Volatility == fn.Immutable
}

func (ev *evaluator) cast(e *plan.Cast) (column.Value, error) {
	v, err := ev.value(e.Arg)
	if err != nil {
		return v, err
	}
	if v.Null {
		return column.NullValue(e.Typ), nil
	}
	if !ev.stable && !immutableCast(v, e.Typ) || ev.ctx.Session == nil && sessionCast(v.Type, e.Typ) {
		return v, ErrNotConstant
	}
	out, err := castfn.CastValue(ev.ctx, v, e.Typ)
	out.Type = e.Typ
	return out, err
}

// immutableCast reports whether a conversion depends on nothing but the value.
func immutableCast(v column.Value, to schema.Type) bool {
	if v.Type.IsText() && HasClock(to) && RelativeTime(v.B) {
		return false
	}
	return !settingsCast(v.Type, to)
}

// settingsCast reports whether a conversion depends on settings of the session.
func settingsCast(from, to schema.Type) bool {
	return zoneCast(from, to) || sessionCast(from, to) || to.IsText() && styledText(from)
}

// styledText reports whether the text of a type depends on a setting such as
// DateStyle.
func styledText(t schema.Type) bool {
	switch t.ID {
	case schema.TypeDate, schema.TypeTimestamp, schema.TypeInterval, schema.TypeFloat32, schema.TypeFloat64, schema.TypeBytea:
		return true
	}
	return false
}

// HasClock reports whether type t accepts relative input such as 'now'.
func HasClock(t schema.Type) bool {
	e := t.Elem()
	return e.IsTime() || e.ID == schema.TypeTime || e.ID == schema.TypeTimeTZ
}

// DependsOnSession reports whether the value of an expression depends on session settings, such as
// the time zone.
func DependsOnSession(e plan.Expr) bool {
	return plan.Contains(e, func(x plan.Expr) bool {
		switch x := x.(type) {
		case *plan.Call:
			if x.Fn.Name == "||" { // converts its operands to text
				return slices.ContainsFunc(x.Args, func(a plan.Expr) bool { return styledText(a.Type()) || zoneCast(a.Type(), schema.Text) })
			}
			return x.Fn.Volatility != fn.Immutable || x.Fn.NeedsSession
		case *plan.Cast:
			return settingsCast(x.Arg.Type(), x.Typ)
		}
		return false
	})
}

// Reproducible reports whether an expression has the same value for a row in every session and at
// any time, so that the value can be stored.
func Reproducible(e plan.Expr) bool {
	return !plan.Contains(e, func(x plan.Expr) bool {
		switch x := x.(type) {
		case *plan.Call:
			return !reproducibleCall(x)
		case *plan.Cast:
			from := x.Arg.Type()
			return settingsCast(from, x.Typ) || from.Elem().IsText() && HasClock(x.Typ) // the text may be 'now'
		}
		return false
	})
}

// ReadsSettings reports whether the node e, apart from its arguments, may read the settings that plan.Pin fixes.
func ReadsSettings(e plan.Expr) bool {
	switch e := e.(type) {
	case *plan.Call:
		if plan.IsPinned(e) || e.Fn.NeedsSession || e.Fn.Volatility == fn.Volatile || e.Fn.ExpandsArray {
			return false
		}
		return !reproducibleCall(e) || e.Fn.Name == "st_asbinary" || // its byte order depends on the dialect
			!plan.IsComparison(e.Fn.Name) && slices.ContainsFunc(e.Args, func(a plan.Expr) bool { return a.Type().ID == schema.TypeRecord })
	case *plan.Cast:
		from, to := e.Arg.Type(), e.Typ
		return !sessionCast(from, to) && (settingsCast(from.Elem(), to.Elem()) || from.Elem().IsText() && HasClock(to) ||
			from.ID == schema.TypeRecord)
	}
	return false
}

// zoneFreeFunctions are the functions, besides comparisons, that are known to ignore the session's time
// zone for a timestamptz argument.
var zoneFreeFunctions = []string{"time_bucket", "date_bin", "timezone", "coalesce", "least", "greatest", "-"}

func reproducibleCall(c *plan.Call) bool {
	zoned := slices.ContainsFunc(c.Args, func(a plan.Expr) bool { return a.Type().ID == schema.TypeTimestampTZ })
	switch name := c.Fn.Name; {
	case name == "date_trunc" && len(c.Args) == 3:
		return true
	case name == "||":
		return !zoned && !slices.ContainsFunc(c.Args, func(a plan.Expr) bool { return styledText(a.Type()) })
	case zoned && plan.NegatedOperators[name] == "" && !slices.Contains(zoneFreeFunctions, name):
		return false
	}
	return c.Fn.Volatility == fn.Immutable && !c.Fn.NeedsSession
}

// zoneCast reports whether a conversion depends on the session's time zone.
func zoneCast(from, to schema.Type) bool {
	return (from.ID == schema.TypeTimestampTZ) != (to.ID == schema.TypeTimestampTZ) || from.ID != schema.TypeTimeTZ && to.ID == schema.TypeTimeTZ
}

// IsRelativeLiteral reports whether the node e is a literal such as 'now'::timestamp.
func IsRelativeLiteral(e plan.Expr) bool {
	cast, ok := e.(*plan.Cast)
	if !ok || !HasClock(cast.Typ) {
		return false
	}
	c, ok := cast.Arg.(*plan.Const)
	return ok && c.Type().IsText() && RelativeTime(c.Value.B)
}

// RelativeTime reports whether a literal contains now, today, tomorrow or yesterday.
func RelativeTime(b []byte) bool {
	notLetter := func(r rune) bool { return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') }
	for w := range bytes.FieldsFuncSeq(b, notLetter) {
		switch strings.ToLower(string(w)) {
		case "now", "today", "tomorrow", "yesterday":
			return true
		}
	}
	return false
}

// sessionCast reports whether a cast needs a catalog lookup.
func sessionCast(from, to schema.Type) bool {
	return IsReg(from.ID) != IsReg(to.ID) && (from.IsText() || to.IsText() || from.List || to.List)
}

// IsReg reports whether id is an OID alias type, such as regclass.
func IsReg(id schema.TypeID) bool {
	return id != schema.TypeOID && schema.Type{ID: id}.IsOID()
}

// logic evaluates AND (absorbing is false) or OR (absorbing is true).
func (ev *evaluator) logic(args []plan.Expr, absorbing bool) (column.Value, error) {
	out := column.BoolValue(!absorbing)
	var failed error
	for _, a := range args {
		v, err := ev.value(a)
		switch {
		case err != nil:
			failed = err
		case v.Null:
			out = column.NullValue(schema.Bool)
		case (v.I != 0) == absorbing:
			return column.BoolValue(absorbing), nil
		}
	}
	return out, failed
}

func (ev *evaluator) in(e *plan.In) (column.Value, error) {
	v, err := ev.value(e.Arg)
	if err != nil || v.Null {
		return column.NullValue(schema.Bool), err
	}
	for i := range e.List.N {
		if err := ev.ctx.Canceled(); err != nil { // a comparison can read all of a large value
			return column.Value{}, err
		}
		if pgtype.CompareValues(v, e.List.Value(i)) == 0 {
			return column.BoolValue(!e.Negated), nil
		}
	}
	if e.HasNull {
		return column.NullValue(schema.Bool), nil
	}
	return column.BoolValue(e.Negated), nil
}

func (ev *evaluator) caseOf(e *plan.Case) (column.Value, error) {
	for _, w := range e.Whens {
		c, err := ev.value(w.Cond)
		if err != nil {
			return c, err
		}
		if !c.Null && c.I != 0 {
			return ev.retyped(w.Then, e.Typ)
		}
	}
	if e.Else == nil {
		return column.NullValue(e.Typ), nil
	}
	return ev.retyped(e.Else, e.Typ)
}

func (ev *evaluator) retyped(e plan.Expr, t schema.Type) (column.Value, error) {
	v, err := ev.value(e)
	v.Type = t
	return v, err
}

func (ev *evaluator) array(e *plan.Array) (column.Value, error) {
	list := column.New(e.Typ.Elem(), len(e.Elems))
	memory, reserved := ev.ctx.Account(), int64(0)
	defer func() { memory.Release(reserved) }()
	for _, x := range e.Elems {
		v, err := ev.value(x)
		if err != nil {
			return v, err
		}
		size := 2 * int64(fn.ValueBytes(v)) // the list is copied as it grows
		if err := memory.Reserve(size); err != nil {
			return column.Value{}, err
		}
		reserved += size
		list.Append(v)
	}
	if e.Typ.More > 0 {
		if pgtype.Flat(list).N == 0 { // only NULL and empty arrays
			list = column.New(list.Type, 0)
		}
		if err := pgtype.CheckShape(list); err != nil {
			return column.Value{}, err
		}
	}
	return column.Value{Type: e.Typ, List: list}, nil
}

// Fold replaces the constant subexpressions of e with their values. A subexpression whose
// evaluation fails is left unchanged, so that the error is raised only if a row reaches it at run
// time.
func Fold(ctx *fn.Context, e plan.Expr, stable bool) plan.Expr {
	return plan.RewriteUp(e, func(x plan.Expr) plan.Expr { return FoldOne(ctx, x, stable) })
}

// FoldOne folds an expression whose children are already folded.
func FoldOne(ctx *fn.Context, e plan.Expr, stable bool) plan.Expr {
	switch x := e.(type) {
	case *plan.Const, *plan.ColRef, *logical.ColumnVar, *plan.Param, *plan.OuterRef:
		return e
	case *plan.And:
		return sameLogic(e, x.Args, plan.FoldLogic(x.Args, false))
	case *plan.Or:
		return sameLogic(e, x.Args, plan.FoldLogic(x.Args, true))
	case *plan.Case:
		return foldCase(x)
	case *plan.Call:
		if !x.Fn.NullCall && !x.Fn.Set && slices.ContainsFunc(x.Args, isNullConst) {
			return &plan.Const{Value: column.NullValue(x.Typ)} // a strict function of NULL is NULL
		}
	}
	// Callers fold long lists without another check, and a canceled statement must release its memory soon.
	if !constParts(e) || ctx.Canceled() != nil {
		return e
	}
	v, err := Evaluate(ctx, e, stable)
	if err != nil {
		return e
	}
	// A short text can have thousands of constants that are as large as maxFolded.
	if size := fn.ValueBytes(v); size > plan.NodeBytes && ctx != nil && ctx.Memory.Reserve(int64(size)) != nil {
		return e
	}
	return &plan.Const{Value: v}
}

func isNullConst(e plan.Expr) bool {
	c, ok := e.(*plan.Const)
	return ok && c.Value.Null
}

func constParts(e plan.Expr) bool {
	ok := true
	plan.EachChild(e, func(c plan.Expr) {
		_, isConst := c.(*plan.Const)
		ok = ok && isConst
	})
	switch e.(type) {
	case *plan.Call, *plan.Cast, *plan.Not, *plan.IsNull, *plan.In, *plan.Array:
		return ok
	}
	return false
}

// sameLogic returns the original AND or OR, e, if folding left its arguments unchanged. Otherwise
// it returns folded.
func sameLogic(e plan.Expr, args []plan.Expr, folded plan.Expr) plan.Expr {
	var now []plan.Expr
	switch x := folded.(type) {
	case *plan.And:
		now = x.Args
	case *plan.Or:
		now = x.Args
	}
	if slices.Equal(args, now) {
		return e
	}
	return folded
}

// foldCase removes the branches of a CASE whose condition is constant false or NULL. A branch whose
// condition is constant true becomes the ELSE.
func foldCase(e *plan.Case) plan.Expr {
	var whens []plan.When
	for _, w := range e.Whens {
		c, ok := w.Cond.(*plan.Const)
		if !ok {
			whens = append(whens, w)
			continue
		}
		if c.Value.Null || c.Value.I == 0 {
			continue
		}
		if len(whens) == 0 {
			return retype(w.Then, e.Typ)
		}
		return &plan.Case{Whens: whens, Else: w.Then, Typ: e.Typ}
	}
	switch {
	case len(whens) == 0 && e.Else == nil:
		return &plan.Const{Value: column.NullValue(e.Typ)}
	case len(whens) == 0:
		return retype(e.Else, e.Typ)
	case len(whens) == len(e.Whens):
		return e
	}
	return &plan.Case{Whens: whens, Else: e.Else, Typ: e.Typ}
}

// retype gives a constant the type t of the expression that it replaces. Other expressions differ
// from t by at most a modifier and are returned unchanged.
func retype(e plan.Expr, t schema.Type) plan.Expr {
	if c, ok := e.(*plan.Const); ok && c.Value.Type != t && c.Value.Type.Kind() == t.Kind() {
		v := c.Value
		v.Type = t
		return &plan.Const{Value: v}
	}
	return e
}
