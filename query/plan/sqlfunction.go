package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/window"
)

// userFunctions returns the functions of users that a call may mean, nil when it means one
// that is built in.
func (x *exprBinder) userFunctions(f *pg.FuncCall) []*Function {
	c := x.opt.Catalog
	if c == nil {
		return nil
	}
	parts := names(f.Funcname)
	name, space := parts[len(parts)-1], ""
	if len(parts) > 1 {
		space = parts[len(parts)-2]
	} else if low := lower(name); builtins.Exists(low, fn.Postgres) || agg.Exists(low) || window.Exists(low) {
		return nil
	}
	return c.Functions(space, name)
}

// pickFunction returns the function whose parameters take some arguments, and these in the
// order of its parameters: those with equal types first, then those that need no default.
func pickFunction(list []*Function, args []Expr, names []string) (*Function, []Expr) {
	for _, exact := range []bool{true, false} {
		for _, whole := range []bool{true, false} {
			for _, f := range list {
				if whole != (len(f.Args) == len(args)) {
					continue
				}
				if out := f.arrange(args, names); out != nil && takes(f, out, exact) {
					return f, out
				}
			}
		}
	}
	return nil, nil
}

// arrange puts arguments, of which some may be named, in the order of the parameters. Those
// that are left to their defaults are nil. It returns nil if the function cannot be called so.
func (f *Function) arrange(args []Expr, names []string) []Expr {
	if len(args) > len(f.Args) {
		return nil
	}
	out := make([]Expr, len(f.Args))
	for i, a := range args {
		at := i
		if names[i] != "" {
			at = slices.IndexFunc(f.Args, func(p FunctionArg) bool { return p.Name == names[i] })
		}
		if at < 0 || out[at] != nil {
			return nil
		}
		out[at] = a
	}
	for i, a := range out {
		if a == nil && f.Args[i].Default == nil {
			return nil
		}
	}
	return out
}

func takes(f *Function, args []Expr, exact bool) bool {
	for i, a := range args {
		if a == nil {
			continue
		}
		from, to := a.Type(), f.Args[i].Type
		if from.OID() != to.OID() && from.ID != schema.TypeUnknown && (exact || !pgtype.CanCast(from, to, false)) {
			return false
		}
	}
	return true
}

// functionArgs binds the arguments of a call and picks the function.
func (x *exprBinder) functionArgs(list []*Function, f *pg.FuncCall) (*Function, []Expr, error) {
	loc := int(f.Location)
	name := list[0].Name
	if f.AggStar || f.AggDistinct || f.AggFilter != nil || len(f.AggOrder) > 0 || f.Over != nil || f.FuncVariadic {
		return nil, nil, sqlerr.New(sqlerr.WrongObjectType, "%s is not an aggregate function", name).At(loc)
	}
	given, names, err := x.namedArgs(f.Args)
	if err != nil {
		return nil, nil, err
	}
	fun, args := pickFunction(list, given, names)
	if fun == nil {
		e := sqlerr.New(sqlerr.UndefinedFunction, "function %s does not exist for the given %d arguments", name, len(given)).At(loc)
		return nil, nil, e.WithHint("No function matches the given name and argument types. You might need to add explicit type casts.")
	}
	for i := range args {
		if args[i] == nil {
			if args[i], err = x.defaultArg(fun, i); err != nil {
				return nil, nil, err
			}
		}
		if args[i], err = x.coerce(args[i], fun.Args[i].Type, false, loc); err != nil {
			return nil, nil, err
		}
		if hasVolatile(args[i]) {
			return nil, nil, sqlerr.Unsupported("passing a volatile argument to a SQL function that would evaluate it more than once").At(loc)
		}
	}
	return fun, args, nil
}

// namedArgs binds arguments and returns their names, "" for those without one.
func (x *exprBinder) namedArgs(list []*pg.Node) (args []Expr, names []string, err error) {
	for i, n := range list {
		name := ""
		if named := n.GetNamedArgExpr(); named != nil {
			name, n = named.Name, named.Arg
		} else if i > 0 && names[i-1] != "" {
			return nil, nil, sqlerr.New(sqlerr.SyntaxError, "positional argument cannot follow named argument").At(nodeLoc(n))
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
func (x *exprBinder) defaultArg(f *Function, i int) (out Expr, err error) {
	err = x.withinFunction(f, f.Args[i].Default, func(sel *pg.SelectStmt) error {
		value := exprBinder{binder: x.binder, sc: &scope{}, clause: "a parameter default"}
		out, err = value.expr(sel.TargetList[0].GetResTarget().Val)
		return err
	})
	return out, err
}

// argScope is where the names of parameters mean arguments.
func (f *Function) argScope(args []Expr) *scope {
	it := &nsItem{name: f.Name, relVisible: true, colsVisible: true}
	for i, a := range f.Args {
		if a.Name != "" {
			it.cols = append(it.cols, nsCol{a.Name, args[i]})
		}
	}
	return &scope{items: []*nsItem{it}}
}

// inline binds the call of a function that is a query with one value.
func (x *exprBinder) inline(list []*Function, call *pg.FuncCall) (Expr, error) {
	f, args, err := x.functionArgs(list, call)
	if err != nil {
		return nil, err
	}
	if f.Set {
		return nil, sqlerr.Unsupported("calling a set-returning SQL function outside of FROM").At(int(call.Location))
	}
	var out Expr
	err = x.withinFunction(f, f.Stmt, func(sel *pg.SelectStmt) error {
		x.binder.args = args
		sc := f.argScope(args)
		if e := loneExpr(sel); e != nil {
			body := exprBinder{binder: x.binder, sc: sc, clause: "a function"}
			if out, err = body.expr(e); err != nil {
				return err
			}
		} else {
			q, err := x.binder.query(sel, sc)
			if err != nil {
				return err
			}
			if err := x.settleQuery(q, -1); err != nil {
				return err
			}
			out = &subExpr{kind: SubqueryScalar, query: q, typ: q.visibleCols()[0].typ}
		}
		if out, err = x.coerce(out, f.Returns, true, -1); err != nil {
			return err
		}
		return x.repeat(out, 1, -1) // the body may use an argument many times
	})
	return out, err
}

// loneExpr returns the expression of SELECT expression, nil for any other query.
func loneExpr(s *pg.SelectStmt) *pg.Node {
	if s.Op > pg.SetOperation_SETOP_NONE || len(s.TargetList) != 1 || len(s.FromClause)+len(s.ValuesLists)+len(s.GroupClause)+len(s.DistinctClause) > 0 ||
		s.WhereClause != nil || s.HavingClause != nil || s.LimitCount != nil || s.LimitOffset != nil || s.WithClause != nil {
		return nil
	}
	e := s.TargetList[0].GetResTarget().GetVal()
	plain := true
	walkSyntax(e.ProtoReflect(), func(m protoreflect.Message) {
		switch n := m.Interface().(type) {
		case *pg.A_Star:
			plain = false
		case *pg.FuncCall:
			name := lower(n.Funcname[len(n.Funcname)-1].GetString_().GetSval())
			plain = plain && !agg.Exists(name) && !window.Exists(name) && !slices.ContainsFunc(builtins.Overloads(name), func(f *fn.Func) bool { return f.Set })
		}
	})
	if !plain {
		return nil
	}
	return e
}

// userRelation makes the call of a function of users in FROM a relation.
func (x *exprBinder) userRelation(list []*Function, call *pg.FuncCall) (*relation, error) {
	f, args, err := x.functionArgs(list, call)
	if err != nil {
		return nil, err
	}
	var q *query
	err = x.withinFunction(f, f.Stmt, func(sel *pg.SelectStmt) (err error) {
		x.binder.args = args
		if q, err = x.binder.query(sel, f.argScope(args)); err == nil {
			err = x.settleQuery(q, -1)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	types, names := []schema.Type{f.Returns}, []string{f.Name}
	if len(f.Cols) > 0 {
		types, names = nil, nil
		for _, c := range f.Cols {
			types, names = append(types, c.Type), append(names, c.Name)
		}
	}
	if len(types) != len(q.visibleCols()) {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "the body of function %s returns %d columns, but its return type declares %d", f.Name, len(q.visibleCols()), len(types))
	}
	if err := x.castColumns(q, types, -1); err != nil {
		return nil, err
	}
	rel := newQueryRelation(f.Name, q)
	return rel, rel.rename(names)
}
