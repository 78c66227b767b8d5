package typecheck

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// Call resolves a function or operator and converts its arguments.
func (tc *Checker) Call(name string, args []plan.Expr, loc int) (plan.Expr, error) {
	args = logical.AsValues(args)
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
			// The literal has more dimensions than the overload was chosen for.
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
		return tc.Call(name, args, loc) // the function may accept the array itself
	}
	return &plan.Call{Fn: f, Args: args, Typ: f.Ret}, nil
}

// Overlaps binds (a, b) OVERLAPS (c, d), where b and d may be intervals.
func (tc *Checker) Overlaps(args []plan.Expr, loc int) (plan.Expr, error) {
	for i := 1; i < len(args); i += 2 {
		if args[i].Type().ID != schema.TypeInterval {
			continue
		}
		sum, err := tc.Call("+", []plan.Expr{args[i-1], args[i]}, loc)
		if err != nil {
			return nil, err
		}
		args[i] = sum
	}
	return tc.Call("overlaps", args, loc)
}
