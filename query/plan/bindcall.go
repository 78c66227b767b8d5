package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// callArgs binds the arguments of a function, in the order of its parameters if some are
// given by name.
func (x *exprBinder) callArgs(f *pg.FuncCall, name string) ([]Expr, error) {
	if !slices.ContainsFunc(f.Args, func(n *pg.Node) bool { return n.GetNamedArgExpr() != nil }) {
		return x.exprs(f.Args)
	}
	names, defaults := builtins.Params(name)
	if names == nil && builtins.UnsupportedName(name) != nil {
		return nil, sqlerr.Unsupported("calling " + name + " with named arguments").At(int(f.Location))
	}
	out := make([]Expr, len(names))
	last := -1
	for i, n := range f.Args {
		at, value := i, n
		if named := n.GetNamedArgExpr(); named != nil {
			at, value = slices.Index(names, named.Name), named.Arg
		}
		if at < 0 || at >= len(names) || out[at] != nil {
			return nil, sqlerr.New(sqlerr.UndefinedFunction, "function %s does not exist with these argument names", name).At(nodeLoc(n))
		}
		e, err := x.expr(value)
		if err != nil {
			return nil, err
		}
		out[at], last = e, max(last, at)
	}
	for i := range out[:last+1] {
		if out[i] != nil {
			continue
		}
		if defaults[i] == "" {
			return nil, sqlerr.New(sqlerr.UndefinedFunction, "function %s requires argument %s", name, names[i]).At(int(f.Location))
		}
		out[i] = &Const{Value: column.BytesValue(schema.Unknown, []byte(defaults[i]))}
	}
	return out[:last+1], nil
}

// typeCall is type(x), which casts: an untyped literal, and what no function of that name
// takes. It returns nil for other calls.
func (x *exprBinder) typeCall(name string, args []Expr, loc int) (Expr, error) {
	t, ok := pgtype.CalledType(name)
	if !ok || len(args) != 1 || x.pinot() {
		return nil, nil
	}
	if from := asValue(args[0]).Type(); from.ID != schema.TypeUnknown {
		if _, _, err := builtins.Resolve(name, []schema.Type{from}, x.opt.Dialect); err == nil || !pgtype.CanCast(from, t, true) {
			return nil, nil
		}
	}
	return x.coerce(args[0], t, true, loc)
}

// variadicPrefix begins the names of functions that are called with VARIADIC.
const variadicPrefix = "variadic "

// variadic is f(…, VARIADIC array).
func (x *exprBinder) variadic(name string, args []Expr, loc int) (Expr, error) {
	args = asValues(args)
	for i := range args {
		a, err := x.settle(args[i], loc)
		if err != nil {
			return nil, err
		}
		args[i] = a
	}
	args[len(args)-1] = oneDimension(args[len(args)-1])
	f := builtin(variadicPrefix+name, exprTypes(args), x.opt.Dialect)
	if f == nil {
		if args[len(args)-1].Type().Kind() != schema.KindList {
			return nil, sqlerr.New(sqlerr.DatatypeMismatch, "VARIADIC argument must be an array").At(loc)
		}
		return x.call(name, args, loc) // one that takes an array as it is
	}
	return &Call{Fn: f, Args: args, Typ: f.Ret}, nil
}

// overlaps is (a, b) OVERLAPS (c, d), where b and d may be how long the periods are.
func (x *exprBinder) overlaps(args []Expr, loc int) (Expr, error) {
	for i := 1; i < len(args); i += 2 {
		if args[i].Type().ID != schema.TypeInterval {
			continue
		}
		sum, err := x.call("+", []Expr{args[i-1], args[i]}, loc)
		if err != nil {
			return nil, err
		}
		args[i] = sum
	}
	return x.call("overlaps", args, loc)
}

// rowsFrom binds ROWS FROM (f(…), g(…)).
func (x *exprBinder) rowsFrom(functions []*pg.Node) (*Call, string, error) {
	var calls []*Call
	for _, n := range functions {
		items := n.GetList().GetItems()
		if len(items) > 1 && len(items[1].GetList().GetItems()) > 0 {
			return nil, "", sqlerr.Unsupported("a column definition list in ROWS FROM").At(nodeLoc(items[0]))
		}
		c, _, err := x.tableFunction(items[0])
		if err != nil {
			return nil, "", err
		}
		calls = append(calls, c)
	}
	return lockstep(calls), calls[0].Fn.Name, nil
}

// lockstep returns a call that yields the rows of several calls side by side.
func lockstep(calls []*Call) *Call {
	var fns []*fn.Func
	var types [][]schema.Type
	var args []Expr
	for _, c := range calls {
		fns, types, args = append(fns, c.Fn), append(types, exprTypes(c.Args)), append(args, c.Args...)
	}
	f := builtins.RowsFrom(fns, types)
	return &Call{Fn: f, Args: args, Typ: f.Ret}
}
