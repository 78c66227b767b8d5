package sqlbind

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// operator binds an operator expression of any kind.
func (x *exprBinder) operator(e *pg.A_Expr) (plan.Expr, error) {
	loc := int(e.Location)
	parts := sqltree.NameParts(e.Name)
	name := parts[len(parts)-1]
	if len(parts) > 1 && parts[0] != "pg_catalog" {
		return nil, sqlerr.New(sqlerr.UndefinedFunction, "operator does not exist: %s.%s", parts[0], name).At(loc)
	}
	if (name == "~~" || name == "!~~") && x.Pinot() && x.nested == 0 && !x.stmt.Built {
		// Pinot's LIKE ignores case. Views, functions and the stored expressions of a built statement, such as
		// CHECK constraints, must select the same rows in every session.
		name += "*"
	}
	switch e.Kind {
	case pg.A_Expr_Kind_AEXPR_IN:
		return x.in(e, name)
	case pg.A_Expr_Kind_AEXPR_BETWEEN, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN,
		pg.A_Expr_Kind_AEXPR_BETWEEN_SYM, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM:
		return x.between(e)
	}
	if s := e.Rexpr.GetSubLink(); e.Kind == pg.A_Expr_Kind_AEXPR_OP && e.Lexpr.GetRowExpr() != nil && s.GetSubLinkType() == pg.SubLinkType_EXPR_SUBLINK {
		return x.rowCompared(e.Lexpr, name, s)
	}
	right, err := x.expr(e.Rexpr)
	if err != nil {
		return nil, err
	}
	if e.Lexpr == nil {
		return x.Prefix(name, right, loc)
	}
	left, err := x.expr(e.Lexpr)
	if err != nil {
		return nil, err
	}
	var operands logical.SharedOperands
	switch e.Kind {
	case pg.A_Expr_Kind_AEXPR_OP_ANY:
		return x.Quantified(plan.AnyPrefix, name, left, right, loc)
	case pg.A_Expr_Kind_AEXPR_OP_ALL:
		return x.Quantified(plan.AllPrefix, name, left, right, loc)
	case pg.A_Expr_Kind_AEXPR_DISTINCT, pg.A_Expr_Kind_AEXPR_NOT_DISTINCT:
		left, right = operands.Share(asStored(left)), operands.Share(asStored(right))
		out, err := x.DistinctFrom(left, right, e.Kind == pg.A_Expr_Kind_AEXPR_DISTINCT, loc)
		return operands.Bind(out), err
	case pg.A_Expr_Kind_AEXPR_NULLIF:
		out, err := x.NullIf(operands.Share(left), right, loc)
		return operands.Bind(out), err
	}
	if c := x.stmt.ConstantsOf(e); c != nil {
		return x.Comparisons(name, left, c, loc)
	}
	if name == "/" && x.inAgg && x.Pinot() && x.nested == 0 {
		// Pinot's multi-stage engine truncates a quotient in a result column, but aggregates exact ones.
		// Views and functions keep the meaning that they have in PostgreSQL.
		return x.exactQuotient(left, right, loc)
	}
	return x.Binary(name, left, right, loc)
}

// in binds x IN (list), as an In node if the list is constant and as an OR of comparisons
// otherwise.
func (x *exprBinder) in(e *pg.A_Expr, name string) (plan.Expr, error) {
	left, err := x.expr(e.Lexpr)
	if err != nil {
		return nil, err
	}
	nodes := e.Rexpr.GetList().GetItems()
	if values, at := x.stmt.IntegersOf(nodes); values != nil {
		if in := typecheck.NewIntegerIn(left, values, name == "<>"); in != nil {
			return in, nil
		}
		nodes = sqltree.IntegerNodes(values, at)
	}
	list, err := x.exprs(nodes)
	if err == nil {
		err = x.PinotList(left, list, int(e.Location))
	}
	if err != nil {
		return nil, err
	}
	negated := name == "<>"
	if len(list) > 0 && x.ComparesElements(left, list[0]) {
		return x.ElementsIn(left, list, negated, int(e.Location))
	}
	var parts []plan.Expr
	var operands logical.SharedOperands
	// jsonb values cannot be compared by their stored bytes, so they skip these fast paths and are
	// compared one by one through Binary.
	if left.Type() != schema.JSONB {
		if in := x.ConstantIn(left, list, negated); in != nil {
			return in, nil
		}
	}
	if left = operands.Share(left); left.Type() != schema.JSONB {
		if list, nodes, parts, err = x.InArray(left, list, nodes, negated, x.sc.Relations()); err != nil {
			return nil, err
		}
	}
	if err := x.CheckRepeat(left, len(list), sql.NodeLoc(e.Lexpr)); err != nil {
		return nil, err
	}
	for i, v := range list {
		p, err := x.Binary(name, left, v, sql.NodeLoc(nodes[i]))
		if err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	return operands.Bind(plan.FoldLogic(parts, !negated)), nil
}

func (x *exprBinder) between(e *pg.A_Expr) (plan.Expr, error) {
	arg, err := x.expr(e.Lexpr)
	if err != nil {
		return nil, err
	}
	bounds, err := x.exprs(e.Rexpr.GetList().GetItems())
	if err == nil {
		err = x.PinotList(arg, bounds, int(e.Location))
	}
	if err != nil {
		return nil, err
	}
	loc := int(e.Location)
	multi := x.ComparesElements(arg, bounds[0])
	if err := x.CheckRepeat(arg, 4, loc); err != nil {
		return nil, err
	}
	within := func(lo, hi plan.Expr) (plan.Expr, error) {
		if multi {
			return x.ElementBetween(arg, lo, hi, loc)
		}
		a, err := x.Binary(">=", arg, lo, loc)
		if err != nil {
			return nil, err
		}
		b, err := x.Binary("<=", arg, hi, loc)
		return &plan.And{Args: []plan.Expr{a, b}}, err
	}
	out, err := within(bounds[0], bounds[1])
	if err != nil {
		return nil, err
	}
	switch e.Kind {
	case pg.A_Expr_Kind_AEXPR_BETWEEN_SYM, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM:
		swapped, err := within(bounds[1], bounds[0])
		if err != nil {
			return nil, err
		}
		out = &plan.Or{Args: []plan.Expr{out, swapped}}
	}
	switch e.Kind {
	case pg.A_Expr_Kind_AEXPR_NOT_BETWEEN, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM:
		return &plan.Not{Arg: out}, nil
	}
	return out, nil
}
