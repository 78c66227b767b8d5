package sqlbind

import (
	"cmp"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// quotedExpr parses a string argument as an expression and passes it to bind.
func (x *exprBinder) quotedExpr(arg *pg.Node, bind func(n *pg.Node) (plan.Expr, error)) (e plan.Expr, err error) {
	text := arg.GetAConst().GetSval().GetSval()
	query := "SELECT " + text
	// The statement has been charged for the string only as one token.
	if err := x.Ctx.Memory.Reserve(sql.ParseBytes(query)); err != nil {
		return nil, err
	}
	stmts, err := sql.ParseQuick(query, true, x.Ctx.Canceled)
	if err != nil && sqlerr.Code(err) != sqlerr.SyntaxError {
		return nil, typecheck.ErrorAt(err, sql.NodeLoc(arg))
	}
	if err != nil || len(stmts) != 1 || len(stmts[0].Node.GetSelectStmt().GetTargetList()) != 1 || stmts[0].Node.GetSelectStmt().FromClause != nil {
		return nil, sqlerr.New(sqlerr.SyntaxError, "the argument must be a string constant that contains an expression").At(sql.NodeLoc(arg))
	}
	// The check of whether a statement is read-only does not look inside string literals, so the
	// expression must have no side effects.
	if !sqltree.StatementsReadOnly(stmts) {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "side effects are not supported in an expression that is passed as a string").At(sql.NodeLoc(arg))
	}
	rules := x.PinotRules
	err = x.within(&stmts[0], x.opt.Catalog, "'"+text+"'", func(sel *pg.SelectStmt) (err error) {
		x.PinotRules = rules
		e, err = bind(sel.TargetList[0].GetResTarget().Val)
		return err
	})
	return e, typecheck.ErrorAt(err, sql.NodeLoc(arg))
}

// thetaOfSets binds DISTINCTCOUNTTHETASKETCH(x, 'parameters', 'condition 1', …, 'SET_INTERSECT($1,
// $2)'). It builds sketch $0 from all rows and sketch $n from the rows that satisfy condition n,
// and combines them as the last argument specifies. If raw is set, the result is the sketch instead
// of its estimate.
func (x *exprBinder) thetaOfSets(f *pg.FuncCall, raw bool) (plan.Expr, error) {
	loc, last := int(f.Location), len(f.Args)-1
	if f.Over != nil {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "OVER is not supported for a theta sketch aggregate that has predicates").At(loc)
	}
	own := f.Args[:2]
	if own[1].GetAConst().GetSval().GetSval() == "" {
		own = own[:1]
	}
	all, t, err := x.aggCall(sqltree.CallOf(f, "distinctcountrawthetasketch", own...), "distinctcountrawthetasketch")
	if err != nil {
		return nil, err
	}
	in := *x
	in.inAgg, in.sets, in.windows, in.outputs, in.clause = true, false, false, false, "an aggregate function"
	sketches := make([]plan.Expr, last-1)
	for i := range sketches {
		call := *all
		if i > 0 {
			cond, err := in.quotedExpr(f.Args[1+i], func(n *pg.Node) (plan.Expr, error) { return in.condition(n, "FILTER") })
			if err != nil {
				return nil, err
			}
			call.Filter = plan.Conjoin(append(plan.Conjuncts(all.Filter), cond))
		}
		if sketches[i], err = x.assignAggregate(&logical.AggExpr{Call: call, Typ: t, Loc: loc}); err != nil {
			return nil, err
		}
	}
	e, err := x.quotedExpr(f.Args[last], func(n *pg.Node) (plan.Expr, error) { return x.thetaSet(n, sketches) })
	switch {
	case err != nil:
		return nil, err
	case !raw:
		return x.Call("getthetasketchestimate", []plan.Expr{e}, loc)
	case e.Type() == t:
		return e, nil
	}
	return x.Call("tobase64", []plan.Expr{e}, loc)
}

var thetaOperations = map[string]string{"set_union": "thetasketchunion", "set_intersect": "thetasketchintersect", "set_diff": "thetasketchdiff"}

// thetaSet binds a theta sketch set expression: either $n, which stands for sketches[n], or a
// union, intersection or difference of such expressions.
func (x *exprBinder) thetaSet(n *pg.Node, sketches []plan.Expr) (plan.Expr, error) {
	if p := n.GetParamRef(); p != nil && p.Number >= 0 && int(p.Number) < len(sketches) {
		return sketches[p.Number], nil
	}
	name := thetaOperations[cmp.Or(sqltree.NameParts(n.GetFuncCall().GetFuncname())...)]
	if name == "" {
		return nil, sqlerr.New(sqlerr.InvalidParameter,
			"a theta sketch set expression can only use $0 to $%d, SET_UNION, SET_INTERSECT and SET_DIFF", len(sketches)-1)
	}
	var args []plan.Expr
	for _, a := range n.GetFuncCall().Args {
		e, err := x.thetaSet(a, sketches)
		if err != nil {
			return nil, err
		}
		args = append(args, e)
	}
	return x.Call(name, args, -1)
}
