package sqlbind

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// Pinot groups a multi-value column by element, so a row counts once per element. Here, servers
// group by whole lists, and the broker unnests the partial groups before it merges them. No raw
// rows are sent, and each distinct list is unnested once.

// arrayToMV binds ARRAYTOMV(x), which marks an array as a multi-value column, so that GROUP BY
// groups by its elements as in Pinot's multi-stage engine. Predicates apply to the elements with or
// without ARRAYTOMV.
func (x *exprBinder) arrayToMV(n *pg.Node) (plan.Expr, error) {
	e, err := x.plainExpr(n)
	if err == nil && x.sel != nil && e.Type().List {
		x.sel.multiValues = append(x.sel.multiValues, e)
	}
	return e, err
}

// asGrouped wraps e in plan.ElementOf if e is a multi-value column that the query groups by
// element. Otherwise it returns e.
func (x *exprBinder) asGrouped(e plan.Expr) plan.Expr {
	if x.sel == nil || x.inAgg || !slices.ContainsFunc(x.sel.elements, func(l plan.Expr) bool { return plan.SameExpr(l, e) }) {
		return e
	}
	return plan.ElementOf(e)
}

// groupByElements implements Pinot's GROUP BY and DISTINCT on multi-value columns, which form one
// group per array element. If a key is such a column, it binds the select list and GROUP BY again,
// with the column's name standing for a single element.
func (sb *selectBinder) groupByElements() error {
	if !sb.Pinot() {
		return nil
	}
	keys := sb.body.GroupBy
	d := sb.stmt.DistinctClause
	distinct := len(d) > 0 && d[0].GetNode() == nil && !sb.body.Grouped && !sb.hasAggs && !sb.hasWindows && !slices.Contains(sb.nodes, nil)
	for i := 0; distinct && i < len(sb.body.Targets); i++ {
		keys = append(keys, sb.body.Targets[i].Expr)
	}
	for _, k := range keys {
		if t := k.Type(); t.List && t.More == 0 &&
			(sb.SingleStage() || slices.ContainsFunc(sb.multiValues, func(l plan.Expr) bool { return plan.SameExpr(l, k) })) {
			sb.elements = append(sb.elements, k)
		}
	}
	switch {
	case sb.elements == nil:
		return nil
	case sb.body.GroupingSets != nil || sb.setFuncs.hasCalls || sb.body.PinotGaps != nil || sb.body.AggOwner != nil:
		return sqlerr.New(sqlerr.FeatureNotSupported,
			"grouping by a multi-value column is not supported in a query that uses grouping sets, GAPFILL or set-returning functions")
	}
	sb.body.Targets, sb.cols, sb.nodes, sb.body.GroupBy, sb.groups = nil, nil, nil, nil, logical.ExprIndex{}
	if err := sb.targets(); err != nil {
		return err
	}
	for i := 0; distinct && i < len(sb.body.Targets); i++ {
		sb.body.Grouped = true
		if _, err := sb.groupColumn(sb.body.Targets[i].Expr, -1); err != nil {
			return err
		}
	}
	return sb.group()
}
