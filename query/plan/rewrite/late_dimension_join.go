package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// The minimum estimated input rows, and rows per group, for which the extra aggregation of
// joinDimensionLate pays off.
const (
	minLateJoinRows = 20_000
	minRowsPerGroup = 2
)

// joinDimensionLate aggregates before the join with a table that only supplies text group keys:
//
//	SELECT c.name, c.city, c.phone, o.year, sum(o.x) FROM c, o WHERE o.c = c.k GROUP BY 1, 2, 3, 4
//	SELECT c.name, c.city, c.phone, d.year, sum(d.sum)
//	FROM c, (SELECT year, c, sum(x) FROM o GROUP BY 1, 2) d WHERE d.c = c.k GROUP BY 1, 2, 3, 4
//
// The strings are then copied and hashed once per partial group instead of once per row.
func (u *unnester) joinDimensionLate(q *logical.Query, b *logical.SelectBody) {
	dim := widestDimension(b.GroupBy)
	if dim == nil || !q.Only(logical.RewritableOutput) || logical.IsVolatile(q) {
		return
	}
	c, ok := u.splitOffDimension(b, dim)
	if !ok {
		return
	}
	// The query must read the group keys from the pre-aggregated derived table, which has not been
	// built yet. Point the references at a placeholder relation for now, and replace it at the end.
	placeholder := &logical.Relation{}
	var replaceKeys func(plan.Expr) plan.Expr
	replaceKeys = func(e plan.Expr) plan.Expr {
		switch e := e.(type) {
		case nil, *logical.AggExpr:
			return e
		case *logical.ColumnVar:
			if i := slices.IndexFunc(c.groupBy, e.Equal); i >= 0 {
				return &logical.ColumnVar{Rel: placeholder, Col: i, Typ: e.Typ, Loc: e.Loc}
			}
		}
		return plan.RewriteChildren(e, replaceKeys)
	}
	out := *b
	out.From = &logical.FromGroup{}
	out.GroupBy, _ = plan.RewriteList(b.GroupBy, replaceKeys)
	out.RewriteOutput(replaceKeys)
	parts, ok := u.decomposeAggregates(&out, c.inside)
	if !ok || !u.groupingShrinks(&c) {
		return
	}
	rel, on := u.preAggregate(&out, &c, parts)
	for i, key := range c.groupBy {
		v := key.(*logical.ColumnVar)
		rel.Cols[i].TableOID, rel.Cols[i].AttNum = v.Rel.Cols[v.Col].TableOID, v.Rel.Cols[v.Col].AttNum
	}
	out.From = &logical.FromGroup{Items: []logical.FromItem{&logical.RelItem{Rel: dim}, &logical.RelItem{Rel: rel}}, Where: on}
	*b = out
	derived := map[*logical.Relation]*logical.Relation{placeholder: rel}
	q.EachSlot(func(e *plan.Expr) { *e = logical.ReplaceRelations(*e, derived) })
}

// widestDimension returns the relation that supplies the most string group keys, or nil if none
// supplies minStringKeys.
func widestDimension(groupBy []plan.Expr) *logical.Relation {
	var widest *logical.Relation
	counts := map[*logical.Relation]int{}
	for _, key := range groupBy {
		if v, ok := key.(*logical.ColumnVar); ok && v.Typ.Kind() == schema.KindBytes {
			if counts[v.Rel]++; counts[v.Rel] >= minStringKeys && counts[v.Rel] > counts[widest] {
				widest = v.Rel
			}
		}
	}
	return widest
}

// splitOffDimension returns the part of b that is aggregated before the join: the tables other than
// dim, with their predicates and keys. ok is false unless b is an inner join of stored tables in
// which the only predicate on dim is one equi-join.
func (u *unnester) splitOffDimension(b *logical.SelectBody, dim *logical.Relation) (c correlation, ok bool) {
	items, where := logical.Flatten(b.From.Items, b.From.Where, u.rules)
	c.inside = logical.RelSet{}
	for _, it := range items {
		r, ok := it.(*logical.RelItem)
		if !ok || !isPlainTable(r.Rel) {
			return c, false
		}
		if r.Rel != dim {
			c.items, c.inside[r.Rel] = append(c.items, it), true
		}
	}
	for _, w := range where {
		switch k, isKey := c.key(w); {
		case c.inside.Covers(w) && !logical.HasSubquery(w):
			c.own = append(c.own, w)
		case isKey && onlyRefersTo(k.out, dim):
			c.keys = append(c.keys, k)
		default:
			return c, false
		}
	}
	for _, key := range b.GroupBy {
		switch v, isColumn := key.(*logical.ColumnVar); {
		case c.inside.UnusedBy(key):
		case isColumn && !v.Typ.List:
			c.groupBy = appendDistinct(c.groupBy, key)
		default:
			return c, false
		}
	}
	return c, len(c.keys) == 1 && len(c.items) < len(items)
}

// groupingShrinks reports whether c has many rows and clearly fewer groups.
func (u *unnester) groupingShrinks(c *correlation) bool {
	rows := u.joinRows(c.items, c.own)
	groups, _, _ := c.grouped(nil)
	return rows >= minLateJoinRows && rows >= minRowsPerGroup*u.estimator.Rows(groups.Query)
}
