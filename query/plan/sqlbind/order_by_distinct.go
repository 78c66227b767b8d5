package sqlbind

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

func (sb *selectBinder) distinct() error {
	d := sb.stmt.DistinctClause
	if len(d) == 0 {
		return nil
	}
	if d[0].GetNode() == nil {
		sb.body.Distinct = true
		return nil
	}
	for _, n := range d {
		e, err := sb.outputExpr(n, "DISTINCT ON")
		if err != nil {
			return err
		}
		sb.body.DistinctOn = append(sb.body.DistinctOn, logical.RecordFields(e)...)
	}
	return nil
}

func (sb *selectBinder) order() error {
	// ORDER BY must start with the DISTINCT ON expressions, in any order. Both lists can repeat an expression.
	unsorted := slices.Clone(sb.body.DistinctOn)
	for _, n := range sb.stmt.SortClause {
		s := n.GetSortBy()
		keys, err := sb.exprs("ORDER BY").SortKeys(s, sb.sortExpr)
		if err != nil {
			return err
		}
		for _, k := range keys {
			isKey := func(e plan.Expr) bool { return plan.SameExpr(e, k.Expr) }
			if unsorted = slices.DeleteFunc(unsorted, isKey); len(unsorted) > 0 && !slices.ContainsFunc(sb.body.DistinctOn, isKey) {
				return sqlerr.New(sqlerr.InvalidColumnReference, "SELECT DISTINCT ON expressions must match initial ORDER BY expressions").
					At(sql.NodeLoc(s.Node))
			}
		}
		if !sb.body.Distinct && len(sb.body.DistinctOn) == 0 {
			keys = sb.exprs("ORDER BY").OrderedKeys(keys)
		}
		sb.body.Order = append(sb.body.Order, keys...)
	}
	return nil
}

// sortExpr binds the expression of an ORDER BY item.
func (sb *selectBinder) sortExpr(n *pg.Node) (plan.Expr, error) {
	e, err := sb.outputExpr(n, "ORDER BY")
	if err == nil && sb.body.Distinct && !sb.isTarget(e) {
		return nil, sqlerr.New(sqlerr.InvalidColumnReference, "for SELECT DISTINCT, ORDER BY expressions must appear in select list").At(sql.NodeLoc(n))
	}
	return e, err
}

func (sb *selectBinder) isTarget(e plan.Expr) bool {
	e = logical.AsValue(e)
	return slices.ContainsFunc(sb.body.Targets, func(t logical.Target) bool { return plan.SameExpr(logical.AsValue(t.Expr), e) })
}

// outputExpr binds an item of ORDER BY or DISTINCT ON. The item is tried as the position of an
// output column, then as the name of one, and finally as an expression over the input.
func (sb *selectBinder) outputExpr(n *pg.Node, clause string) (plan.Expr, error) {
	if e, err := sb.ordinal(n, clause); e != nil || err != nil {
		return e, err
	}
	if c := n.GetColumnRef(); c != nil && len(c.Fields) == 1 && c.Fields[0].GetAStar() == nil {
		e, err := sb.targetNamed(sb.source().Idents(c)[0], sql.NodeLoc(n), clause)
		if e != nil || err != nil {
			return e, err
		}
	}
	x := sb.exprs(clause)
	x.aggs, x.windows, x.sets, x.outputs = true, true, true, sb.Pinot()
	e, err := x.expr(n)
	if err != nil || !logical.HasVolatile(e) && !logical.HasSubquery(e) {
		return e, err
	}
	// If the key has the same syntax as an output column, reuse that column, so that a volatile
	// call or subquery is not evaluated twice.
	for i, output := range sb.nodes {
		if output != nil && sb.source().SameExpr(output, n) {
			return sb.typedTarget(i)
		}
	}
	return e, nil
}
