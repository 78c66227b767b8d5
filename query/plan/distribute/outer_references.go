package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
)

// reference identifies a column as an operator sees it. Depth 0 is the operator's input, and depth 1 the outer row.
type reference struct{ depth, index int }

// referenceMap renumbers the columns that an expression reads, including those that its subqueries read. It does not
// change CTEs.
type referenceMap func(reference) reference

// deeper moves an expression or a plan into one more subplan.
var deeper referenceMap = func(r reference) reference { return reference{r.depth + 1, r.index} }

// expr returns a renumbered copy of e, which is nested in level subqueries or lateral joins of the operator.
func (m referenceMap) expr(e plan.Expr, level int) plan.Expr {
	return plan.RewriteUp(e, func(x plan.Expr) plan.Expr {
		from := reference{depth: -1}
		switch x := x.(type) {
		case *plan.Subquery:
			if !x.RunsOnce() {
				q := *x
				q.Plan, q.Correlated = m.node(x.Plan, level+1), x.Correlated || level == 0
				return &q
			}
		case *plan.ColRef:
			from = reference{-level, x.Index}
		case *plan.OuterRef:
			from = reference{x.Depth - level, x.Index}
		}
		if from.depth < 0 {
			return x
		}
		switch to := m(from); {
		case to == from:
			return x
		case to.depth+level == 0:
			return &plan.ColRef{Index: to.index, Name: nameOf(x), Typ: x.Type()}
		default:
			return &plan.OuterRef{Depth: to.depth + level, Index: to.index, Typ: x.Type()}
		}
	})
}

// node is like expr for the plan of a subquery, or for the right side of a lateral join. level is at least 1.
func (m referenceMap) node(n plan.Node, level int) plan.Node {
	if !plan.IsCorrelated(n) {
		return n
	}
	out := plan.CopyNode(n)
	plan.ReplaceExprs(out, func(e plan.Expr) plan.Expr { return m.expr(e, level) })
	if j, ok := out.(*plan.Join); ok && j.Lateral {
		j.Right = m.node(j.Right, level+1)
	}
	replaceInputs(out, func(in plan.Node) plan.Node { return m.node(in, level) })
	return out
}

// outerColumns returns the columns of the outer row that n reads.
func outerColumns(n plan.Node) (columns []int) {
	referenceMap(func(r reference) reference {
		if r.depth == 0 && !slices.Contains(columns, r.index) {
			columns = append(columns, r.index)
		}
		return r
	}).node(n, 1)
	return columns
}

// readsOuterRow reports whether e may read an outer row. It assumes that any correlated subquery does.
func readsOuterRow(e plan.Expr) bool {
	return plan.Contains(e, func(x plan.Expr) bool {
		_, isOuter := x.(*plan.OuterRef)
		return isOuter || isSubquery(x) && variesByRow(x)
	})
}
