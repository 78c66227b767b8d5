package rewrite

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// countBeforeUnnest counts equal JSON arrays in the scan, so that each distinct array is expanded
// once:
//
//	SELECT e, count(*) FROM t, jsonb_array_elements(t.a) e GROUP BY e
//	SELECT e, sum(d.count) FROM (SELECT a::text, count(*) FROM t GROUP BY 1) d, jsonb_array_elements(d.a::jsonb) e GROUP BY e
//
// Arrays are grouped by their text, because [1] and [1.0] are equal as jsonb.
func (u *unnester) countBeforeUnnest(q *logical.Query) {
	b := q.SelectWith(logical.RewritableOutput)
	if b == nil || !b.Grouped || logical.IsVolatile(q) {
		return
	}
	aggs := b.Aggregates()
	if len(aggs) != 1 || aggs[0].Call.Spec.Name != "count" || len(aggs[0].Call.Args) > 0 || aggs[0].Call.Filter != nil || len(aggs[0].Call.OrderBy) > 0 {
		return
	}
	items, where := logical.Flatten(b.From.Items, b.From.Where, u.rules)
	table := unnestedTable(items)
	if table == nil || readsElementMembers(q) {
		return
	}
	c := correlation{items: items[:1], inside: logical.RelSet{table: true}}
	out := *b
	out.From = &logical.FromGroup{Items: slices.Clone(items)}
	for _, w := range where {
		if c.inside.Covers(w) && !logical.HasSubquery(w) {
			c.own = append(c.own, w)
		} else {
			out.From.Where = append(out.From.Where, w)
		}
	}
	columns, ok := groupableColumns(&logical.Query{Body: &out}, table)
	if !ok {
		return
	}
	for _, key := range columns {
		if key.Type() == schema.JSONB {
			key = &plan.Cast{Arg: key, Typ: schema.Text}
		}
		c.groupBy = append(c.groupBy, key)
	}
	if array, ok := items[1].(*logical.RelItem).Rel.Call.Args[0].(*logical.ColumnVar); ok && array.Rel == table {
		// A NULL array expands to no rows, and the scan can skip NULLs cheaply with the column's
		// NULL bitmap.
		c.own = append(c.own, &plan.IsNull{Arg: array, Negated: true})
	}
	counted, _ := u.preAggregate(&out, &c, []partialAgg{{aggs[0], "sum"}})
	out.From.Items[0] = &logical.RelItem{Rel: counted}
	*b = out
	for _, item := range items[1:] {
		rel := item.(*logical.RelItem).Rel
		if v, ok := rel.Call.Args[0].(*logical.ColumnVar); ok && v.Rel == table && v.Typ == schema.JSONB {
			call, text := *rel.Call, counted.Ref(slices.IndexFunc(columns, v.Equal), -1)
			call.Args, rel.Call = []plan.Expr{&plan.Call{Fn: plan.RelabelJSONB, Args: []plan.Expr{text}, Typ: schema.JSONB}}, &call
		}
	}
	replace := func(e plan.Expr) plan.Expr {
		v, ok := e.(*logical.ColumnVar)
		if !ok || v.Rel != table {
			return e
		}
		i := slices.IndexFunc(columns, v.Equal)
		if v.Typ == schema.JSONB {
			// Cast through json. A direct cast from text to jsonb would validate the text again,
			// and could reject a value that is already stored.
			return &plan.Cast{Arg: &plan.Cast{Arg: counted.Ref(i, -1), Typ: schema.JSON}, Typ: schema.JSONB}
		}
		counted.Cols[i].TableOID, counted.Cols[i].AttNum = table.Cols[v.Col].TableOID, table.Cols[v.Col].AttNum
		return counted.Ref(i, -1)
	}
	q.EachSlot(func(e *plan.Expr) { *e = plan.Rewrite(*e, replace) })
}

// unnestedTable returns the first item if it is a stored table and all other items expand JSON
// arrays. Otherwise it returns nil.
func unnestedTable(items []logical.FromItem) *logical.Relation {
	if len(items) < 2 {
		return nil
	}
	for _, it := range items[1:] {
		if r, ok := it.(*logical.RelItem); !ok || r.Rel.Call == nil || !strings.HasPrefix(r.Rel.Call.Fn.Name, "jsonb_array_elements") {
			return nil
		}
	}
	if r, ok := items[0].(*logical.RelItem); ok && isPlainTable(r.Rel) {
		return r.Rel
	}
	return nil
}

// readsElementMembers reports whether q applies a path operator to an expanded element. Unlike arrays
// of scalars, arrays of objects are usually distinct, and grouping them costs as much as expanding them.
func readsElementMembers(q *logical.Query) (found bool) {
	logical.EachQueryExpr(q, func(e plan.Expr) {
		if call, ok := e.(*plan.Call); ok && slices.Contains(pathOperators, call.Fn.Name) {
			v, ok := call.Args[0].(*logical.ColumnVar)
			found = found || ok && v.Rel.Call != nil
		}
	})
	return found
}

// groupableColumns returns the columns of table that q reads. ok is false if there are none, if q
// has a subquery, or if grouping could merge distinguishable values of a column.
func groupableColumns(q *logical.Query, table *logical.Relation) (columns []plan.Expr, ok bool) {
	ok = true
	logical.EachQueryExpr(q, func(e plan.Expr) {
		switch e := e.(type) {
		case *logical.SubqueryExpr:
			ok = false
		case *logical.ColumnVar:
			if e.Rel == table {
				columns = appendDistinct(columns, e)
				ok = ok && slices.Contains([]schema.Type{schema.JSONB, schema.Text, schema.Bool, schema.Int16, schema.Int32, schema.Int64, schema.Date}, e.Typ)
			}
		}
	})
	return columns, ok && len(columns) > 0
}
