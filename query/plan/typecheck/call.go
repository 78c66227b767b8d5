package typecheck

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// Call resolves a function or operator and converts its arguments.
func (tc *Checker) Call(name string, args []plan.Expr, loc int) (plan.Expr, error) {
	if args = logical.AsValues(args); name == "||" || name == "array_cat" {
		args = withCommonDimensions(args)
	}
	f, castTo, err := builtins.Resolve(name, plan.ExprTypes(args), tc.Dialect)
	if err != nil {
		return nil, ErrorAt(err, loc)
	}
	out := make([]plan.Expr, len(args))
	types := make([]schema.Type, len(args))
	for i, a := range args {
		x, err := tc.ConvertArg(a, castTo[i], loc)
		if err != nil {
			return nil, err
		}
		if x.Type().More != castTo[i].More && !slices.Contains(anyDimensionOperators, name) {
			if a.Type().ID != schema.TypeUnknown {
				return nil, sqlerr.Unsupported("a multidimensional array as an argument of " + name).At(loc)
			}
			// The untyped literal turned out to be an array with more dimensions than overload
			// resolution assumed. Reject it if the parameter type is fixed, and otherwise resolve
			// the call again with the literal's real type.
			if len(args) > 1 && i < len(f.Args) && f.Args[i] == castTo[i] {
				return nil, sqlerr.New(codeArraySubscript, "wrong number of array subscripts").At(loc)
			}
			typed := slices.Clone(args)
			typed[i] = x
			return tc.Call(name, typed, loc)
		}
		out[i], types[i] = x, x.Type()
	}
	call := &plan.Call{Fn: f, Args: out, Typ: f.ResultType(types)}
	if err := checkDimensions(call.Typ, loc); err != nil {
		return nil, err
	}
	return call, tc.authorize(call)
}

// ConvertArg converts an argument to the parameter type of an already resolved overload.
func (tc *Checker) ConvertArg(a plan.Expr, t schema.Type, loc int) (plan.Expr, error) {
	if a.Type() == t {
		return a, nil
	}
	if a.Type().ID == schema.TypeUnknown {
		return tc.Coerce(a, t, false, loc)
	}
	return &plan.Cast{Arg: a, Typ: t}, nil
}

// TypeCall binds the function-style cast type(x). It applies to an untyped literal, and to an
// argument that no function of that name accepts. It returns nil for other calls.
func (tc *Checker) TypeCall(name string, args []plan.Expr, loc int) (plan.Expr, error) {
	t, ok := pgtype.CalledType(name)
	if !ok || len(args) != 1 || tc.Pinot() {
		return nil, nil
	}
	if from := logical.AsValue(args[0]).Type(); from.ID != schema.TypeUnknown {
		if _, _, err := builtins.Resolve(name, []schema.Type{from}, tc.Dialect); err == nil || !pgtype.CanCast(from, t, true) {
			return nil, nil
		}
	}
	return tc.Coerce(args[0], t, true, loc)
}

// Variadic binds f(…, VARIADIC array).
func (tc *Checker) Variadic(name string, args []plan.Expr, loc int) (plan.Expr, error) {
	args = logical.AsValues(args)
	for i := range args {
		a, err := tc.ResolveUnknown(args[i], loc)
		if err != nil {
			return nil, err
		}
		args[i] = a
	}
	args[len(args)-1] = flattenArray(args[len(args)-1])
	f := plan.Intrinsic(plan.VariadicPrefix+name, plan.ExprTypes(args), tc.Dialect)
	if f == nil {
		if args[len(args)-1].Type().Kind() != schema.KindList {
			return nil, sqlerr.New(sqlerr.DatatypeMismatch, "VARIADIC argument must be an array").At(loc)
		}
		return tc.Call(name, args, loc) // no variadic form exists, so try an overload with an array parameter
	}
	return &plan.Call{Fn: f, Args: args, Typ: f.Ret}, nil
}

// Overlaps binds (a, b) OVERLAPS (c, d), where b and d may be intervals.
func (tc *Checker) Overlaps(args []plan.Expr, loc int) (plan.Expr, error) {
	var operands logical.SharedOperands
	for i := 1; i < len(args); i += 2 {
		if args[i].Type().ID != schema.TypeInterval {
			continue
		}
		args[i-1] = operands.Share(args[i-1])
		sum, err := tc.Call("+", []plan.Expr{args[i-1], operands.Share(args[i])}, loc)
		if err != nil {
			return nil, err
		}
		args[i] = sum
	}
	out, err := tc.Call("overlaps", args, loc)
	return operands.Bind(out), err
}

// NotAggregate returns the error for a scalar function that is called with aggregate syntax.
func (tc *Checker) NotAggregate(f *pg.FuncCall, name string) error {
	what := "DISTINCT specified"
	switch {
	case f.AggStar:
		what = name + "(*) specified"
	case f.AggWithinGroup:
		what = "WITHIN GROUP specified"
	case f.AggFilter != nil:
		what = "FILTER specified"
	case len(f.AggOrder) > 0:
		what = "ORDER BY specified"
	}
	if !builtins.Exists(name, tc.Dialect) {
		if err := builtins.UnsupportedName(name); err != nil {
			return ErrorAt(err, int(f.Location))
		}
		e := sqlerr.New(sqlerr.UndefinedFunction, "function %s does not exist", name).At(int(f.Location))
		if near, ok := sqlerr.Nearest(name, agg.Names()); ok {
			return e.WithHint("Did you mean %q?", near)
		}
		return e
	}
	return sqlerr.New(sqlerr.WrongObjectType, "%s, but %s is not an aggregate function", what, name).At(int(f.Location))
}

// NotWindowFunc returns the error for OVER on a scalar or unknown function.
func (tc *Checker) NotWindowFunc(f *pg.FuncCall, name string) error {
	if !builtins.Exists(name, tc.Dialect) {
		return tc.NotAggregate(f, name)
	}
	return sqlerr.New(sqlerr.WrongObjectType, "OVER specified, but %s is not a window function nor an aggregate function", name).At(int(f.Location))
}

// ValueFunction resolves a function that is written as a keyword, such as CURRENT_DATE.
func (tc *Checker) ValueFunction(f *pg.SQLValueFunction) (plan.Expr, error) {
	loc := int(f.Location)
	v, ok := sqltree.ValueFunctions[f.Op]
	if !ok {
		return nil, sqlerr.Unsupported("using this keyword as a function").At(loc)
	}
	e, err := tc.Call(v.Call, nil, loc)
	if err != nil || v.Cast == "" {
		return e, err
	}
	t, _ := pgtype.ParseTypeName(v.Cast)
	if e, err = tc.Coerce(e, t, true, loc); err != nil || f.Typmod < 0 {
		return e, err
	}
	return tc.Call(v.Cast, []plan.Expr{e, &plan.Const{Value: column.IntValue(schema.Int32, int64(f.Typmod))}}, loc)
}
