package logical

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// KeepElementOrder makes the query of ARRAY(SELECT … FROM unnest(a)) return its rows in the order of the function, if it has
// subqueries. SQL guarantees no order, but PostgreSQL's users rely on it to map arrays, and a subquery may become a join.
func (q *Query) KeepElementOrder() {
	b, ok := q.Body.(*SelectBody)
	if !ok || b.Grouped || b.Distinct || len(b.DistinctOn)+len(b.Order) > 0 || b.From == nil || len(b.From.Items) != 1 {
		return
	}
	item, ok := b.From.Items[0].(*RelItem)
	if !ok || item.Rel.Call == nil || item.Rel.scalar {
		return
	}
	nested, expands := false, false
	q.EachSlot(func(e *plan.Expr) { nested = nested || *e != nil && HasSubquery(*e) })
	b.EachOutput(func(e plan.Expr) { expands = expands || plan.Contains(e, plan.IsSetCall) })
	if !nested || expands { // a sort could reorder the rows of one element
		return
	}
	rel := item.Rel
	if !rel.Ordinal {
		rel.Ordinal, rel.Cols = true, append(rel.Cols, relationColumn{Name: "ordinality", Typ: schema.Int64})
	}
	b.Order = []plan.SortKey{{Expr: rel.Ref(len(rel.Cols)-1, -1)}}
}
