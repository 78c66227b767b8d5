package sqlbind

import (
	"cmp"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/window"
)

const codeInvalidFunction = "42P13"

// userFunctions returns the user-defined candidates for a call, or nil if the name is built in.
func (x *exprBinder) userFunctions(f *pg.FuncCall) []*plan.Function {
	c := x.opt.Catalog
	if c == nil {
		return nil
	}
	parts := sqltree.NameParts(f.Funcname)
	name, space := parts[len(parts)-1], ""
	if len(parts) > 1 {
		space = parts[len(parts)-2]
	} else if low := strings.ToLower(name); builtins.Exists(low, fn.Postgres) || agg.Exists(low) || window.Exists(low) {
		return nil
	}
	list := c.Functions(space, name)
	for _, overload := range list { // the catalog converts every overload for each call
		const parameterBytes = 96
		plan.Charge(x.Ctx, plan.NodeBytes+parameterBytes*(len(overload.Args)+len(overload.Cols)))
	}
	return list
}

// functionArgs binds the arguments of a call and picks the function.
func (x *exprBinder) functionArgs(list []*plan.Function, f *pg.FuncCall) (*plan.Function, []plan.Expr, error) {
	loc := int(f.Location)
	name := list[0].Name
	if f.AggStar || f.AggDistinct || f.AggFilter != nil || len(f.AggOrder) > 0 || f.Over != nil || f.FuncVariadic {
		return nil, nil, sqlerr.New(sqlerr.WrongObjectType, "%s is not an aggregate function", name).At(loc)
	}
	given, names, err := x.namedArgs(f.Args)
	if err != nil {
		return nil, nil, err
	}
	fun, args := typecheck.PickFunction(list, given, names)
	if fun == nil {
		e := sqlerr.New(sqlerr.UndefinedFunction, "function %s does not exist with these %d arguments", name, len(given)).At(loc)
		return nil, nil, e.WithHint("No function matches the given name and argument types. You might need to add explicit type casts.")
	}
	if len(x.definitions) == 0 {
		x.binder.calls = append(x.binder.calls, fun.OID)
	}
	for i := range args {
		if args[i] == nil {
			if args[i], err = x.defaultArg(fun, i); err != nil {
				return nil, nil, err
			}
		}
		if args[i], err = x.Coerce(args[i], fun.Args[i].Type, false, loc); err != nil {
			return nil, nil, err
		}
		if logical.HasVolatile(args[i]) {
			return nil, nil, sqlerr.New(sqlerr.FeatureNotSupported,
				"a volatile argument is not supported here because the SQL function would evaluate it more than once").At(loc)
		}
	}
	return fun, args, nil
}

// namedArgs binds the arguments of a call and returns their names. A positional argument has the
// name "".
func (x *exprBinder) namedArgs(list []*pg.Node) (args []plan.Expr, names []string, err error) {
	for i, n := range list {
		name := ""
		if named := n.GetNamedArgExpr(); named != nil {
			name, n = named.Name, named.Arg
		} else if i > 0 && names[i-1] != "" {
			return nil, nil, sqlerr.New(sqlerr.SyntaxError, "positional argument cannot follow named argument").At(sql.NodeLoc(n))
		}
		a, err := x.expr(n)
		if err != nil {
			return nil, nil, err
		}
		args, names = append(args, a), append(names, name)
	}
	return args, names, nil
}

// defaultArg binds the default of a parameter.
func (x *exprBinder) defaultArg(f *plan.Function, i int) (out plan.Expr, err error) {
	err = x.withinFunction(f, f.Args[i].Default, func(sel *pg.SelectStmt) error {
		value := exprBinder{binder: x.binder, sc: &scope{}, clause: "a parameter default"}
		out, err = value.expr(sel.TargetList[0].GetResTarget().Val)
		return err
	})
	return out, err
}

// inline expands a call of a scalar SQL function.
func (x *exprBinder) inline(list []*plan.Function, call *pg.FuncCall) (plan.Expr, error) {
	f, args, err := x.functionArgs(list, call)
	if err != nil {
		return nil, err
	}
	if f.Set {
		return nil, sqlerr.Unsupported("calling a set-returning SQL function outside of FROM").At(int(call.Location))
	}
	var out plan.Expr
	err = x.withinFunction(f, f.Body, func(sel *pg.SelectStmt) error {
		x.binder.args = args
		sc := argScope(f, args)
		if e := sqltree.LoneExpr(sel); e != nil {
			body := exprBinder{binder: x.binder, sc: sc, clause: "a function"}
			if out, err = body.expr(e); err != nil {
				return err
			}
		}
		// A volatile subquery in a lone expression would run only once, so it needs the query around it.
		if out == nil || plan.Contains(out, isCachedVolatile) {
			q, err := x.binder.query(sel, sc)
			if err != nil {
				return err
			}
			if err := x.ResolveUnknownColumns(q, -1); err != nil {
				return err
			}
			// CREATE FUNCTION rejects extra columns, but an older stored function may have them.
			if len(q.VisibleCols()) == 0 {
				return sqlerr.New(codeInvalidFunction, "the body returns no columns")
			}
			if logical.HasVolatileCTE(q) {
				return sqlerr.Unsupported("a volatile function in a WITH query of a scalar SQL function")
			}
			out = &logical.SubqueryExpr{Kind: plan.SubqueryScalar, Query: q, Typ: q.VisibleCols()[0].Typ, PerCall: logical.IsVolatile(q)}
		}
		if out, err = x.Coerce(out, f.Returns, true, -1); err != nil {
			return err
		}
		// Check the size of the inlined expression, because the body may repeat an argument many
		// times.
		return x.CheckRepeat(out, 1, -1)
	})
	return out, err
}

// isCachedVolatile reports whether e is a volatile subquery whose result may serve several rows.
func isCachedVolatile(e plan.Expr) bool {
	s, ok := e.(*logical.SubqueryExpr)
	return ok && !s.PerCall && logical.IsVolatile(s.Query)
}

// userRelation expands a SQL function in FROM to a derived table. alias, which may be empty, names the table. As in
// PostgreSQL, it also names the column of a function that returns a base type.
func (x *exprBinder) userRelation(list []*plan.Function, call *pg.FuncCall, alias string) (*logical.Relation, error) {
	f, args, err := x.functionArgs(list, call)
	if err != nil {
		return nil, err
	}
	var q *logical.Query
	err = x.withinFunction(f, f.Body, func(sel *pg.SelectStmt) (err error) {
		x.binder.args = args
		if q, err = x.binder.query(sel, argScope(f, args)); err == nil {
			err = x.ResolveUnknownColumns(q, -1)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	name := cmp.Or(alias, f.Name)
	types, names := []schema.Type{f.Returns}, []string{name}
	if len(f.Cols) > 0 {
		types, names = nil, nil
		for _, c := range f.Cols {
			types, names = append(types, c.Type), append(names, c.Name)
		}
	}
	if len(types) != len(q.VisibleCols()) {
		return nil, sqlerr.New(codeInvalidFunction, "the body of function %s returns %d columns, but its return type declares %d",
			f.Name, len(q.VisibleCols()), len(types))
	}
	if err := x.CastColumns(q, types, -1); err != nil {
		return nil, err
	}
	rel := logical.NewQueryRelation(name, q)
	return rel, rel.Rename(names)
}
