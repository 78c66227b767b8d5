package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// withInLists rewrites the small, uncorrelated IN subqueries of c, a WHERE conjunct that cannot
// become a semi join, so that the table scan evaluates c instead of the broker:
//
//	a IN (SELECT …) OR b IN (SELECT …)
//	a = ANY (ARRAY(SELECT …)) OR b = ANY (ARRAY(SELECT …))
//
// It returns c unless the result is certain to reach the scan, because the broker would search the
// array from its start for each row. A correlated query keeps c too, because it would send the list again
// for each outer row.
func (j *subJoins) withInLists(c plan.Expr) plan.Expr {
	if !logical.HasSubquery(c) || norm.CanFail(c) || !j.filtersOneTable(c) || !logical.IsClosed(j.owner) {
		return c
	}
	lists := map[plan.Expr]plan.Expr{}
	rest := plan.Rewrite(c, func(e plan.Expr) plan.Expr {
		s, ok := e.(*logical.SubqueryExpr)
		if !ok {
			return e
		}
		if lists[e] = j.inList(s); lists[e] == nil {
			return e
		}
		return &plan.Const{Value: column.NullValue(schema.Bool)}
	})
	if !norm.LeafSafe(rest, j.dialect) {
		return c
	}
	return plan.Rewrite(c, func(e plan.Expr) plan.Expr {
		if s, ok := e.(*logical.SubqueryExpr); ok {
			return lists[s]
		}
		return e
	})
}

// filtersOneTable reports whether c reads only the columns of one table, which no outer join can NULL-extend.
func (j *subJoins) filtersOneTable(c plan.Expr) bool {
	used := norm.RelationsOf(c)
	items, _ := logical.Flatten(j.body.From.Items, nil, j.rules)
	return len(used) == 1 && slices.ContainsFunc(items, func(it logical.FromItem) bool {
		r, ok := it.(*logical.RelItem)
		return ok && used[r.Rel] && isPlainTable(r.Rel)
	})
}

// inList returns x = ANY (ARRAY(q)) if s is x IN (q) and q is small. Otherwise it returns nil.
func (j *subJoins) inList(s *logical.SubqueryExpr) plan.Expr {
	if s.Kind != plan.SubqueryAny || s.Op.Fn.Name != "=" || len(s.Query.Cols) != 1 || !norm.LeafSafe(s.Arg, j.dialect) {
		return nil
	}
	t := s.Query.Cols[0].Typ
	if t != s.Arg.Type() || !logical.IsClosed(s.Query) || logical.IsVolatile(s.Query) {
		return nil
	}
	if !j.returnsAtMost(s.Query, plan.MaxKeyListTableRows(t)) {
		return nil
	}
	if rows := j.estimator.Rows(s.Query); rows == 0 || rows > plan.MaxKeyListRows {
		return nil
	}
	return plan.InKeyList(s.Arg, &logical.SubqueryExpr{Kind: plan.SubqueryArray, Query: s.Query, Typ: t.AsList()}, j.dialect)
}

// returnsAtMost reports whether q reads a single table of at most limit rows, and does not multiply them.
func (j *subJoins) returnsAtMost(q *logical.Query, limit float64) bool {
	b, ok := q.Body.(*logical.SelectBody)
	if !ok || len(b.From.Items) != 1 || j.statistics == nil || plan.Contains(b.Targets[0].Expr, logical.Immovable) {
		return false
	}
	item, ok := b.From.Items[0].(*logical.RelItem)
	if !ok || item.Rel.Table == nil || item.Rel.Table.Table == nil || item.Rel.Table.Offline != nil {
		return false
	}
	s := j.statistics(item.Rel.Table.Table.ID)
	return s != nil && s.Rows() > 0 && s.Rows() <= limit
}
