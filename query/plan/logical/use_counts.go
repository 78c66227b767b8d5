package logical

import "github.com/alluviumdb/alluvium/query/plan"

// UseCounts counts the references to each column of each relation.
type UseCounts map[*Relation][]int

// CountUses counts the column references in q and all nested queries.
func CountUses(q *Query) UseCounts {
	u := UseCounts{}
	EachQueryExpr(q, func(e plan.Expr) { u.Add(e, 1) })
	return u
}

// Add adds n to the count of the column e, or of the columns of an outer aggregate e. It ignores
// other nodes.
func (u UseCounts) Add(e plan.Expr, n int) {
	if o, ok := e.(*OuterAgg); ok {
		WalkDeep(o.Agg, func(x plan.Expr) { u.Add(x, n) })
	}
	v, ok := e.(*ColumnVar)
	if !ok {
		return
	}
	for len(u[v.Rel]) <= v.Col {
		u[v.Rel] = append(u[v.Rel], 0)
	}
	u[v.Rel][v.Col] += n
}

// Count returns the number of references to a column.
func (u UseCounts) Count(r *Relation, col int) int {
	if c := u[r]; col < len(c) {
		return c[col]
	}
	return 0
}

// Drop decrements the counts for an expression that was removed.
func (u UseCounts) Drop(e plan.Expr) {
	WalkDeep(e, func(x plan.Expr) { u.Add(x, -1) })
}

// Hold increments the counts for an expression that was added.
func (u UseCounts) Hold(e plan.Expr) { WalkDeep(e, func(x plan.Expr) { u.Add(x, 1) }) }

// Release decrements the use counts of the columns in an expression that has been planned. It affects
// only the relations in left and right, because subqueries inside the expression still need the
// columns of their own relations.
func (u UseCounts) Release(e plan.Expr, left, right RelSet) {
	WalkDeep(e, func(x plan.Expr) {
		if v, ok := x.(*ColumnVar); ok && (left[v.Rel] || right[v.Rel]) {
			u.Add(v, -1)
		}
	})
}
