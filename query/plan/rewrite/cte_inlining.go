package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// maxCTECopies is the maximum number of references that a CTE may have to be inlined by
// InlineSharedCTEs. It bounds the growth of the statement.
const maxCTECopies = 8

// InlineSharedCTEs replaces the references to large, cheap CTEs with copies of their queries, so
// that filters, joins and aggregations reach the scans. The copies return the same rows, because
// all scans of a table in one statement read one snapshot.
func InlineSharedCTEs(q *logical.Query, est Estimator) {
	for _, c := range q.CTEs {
		if c.Refs > maxCTECopies || !isRewritableShared(c) || copyScans(c.Query) == nil || !c.IsClosed() || !est.CheaperToRepeat(c.Query, c.Refs) {
			continue
		}
		eachReference(q, c, func(ref *logical.Relation, _ *logical.FromGroup) {
			ref.Query, ref.CTE = copyScans(c.Query), nil
			c.Refs--
		})
	}
	q.EachNested(func(nested *logical.Query) { InlineSharedCTEs(nested, est) })
}

// copyScans copies an inner join of stored tables with cheap expressions, or a UNION ALL of such
// queries. It returns nil for any other query.
func copyScans(q *logical.Query) *logical.Query {
	if !q.Only(0) {
		return nil
	}
	out := &logical.Query{Cols: slices.Clone(q.Cols)}
	switch b := q.Body.(type) {
	case *logical.SetBody:
		left, right := copyScans(b.Left), copyScans(b.Right)
		if b.Kind == plan.SetUnion && b.All && left != nil && right != nil {
			out.Body = &logical.SetBody{Kind: b.Kind, All: true, Left: left, Right: right}
			return out
		}
	case *logical.SelectBody:
		items, where := logical.Flatten(b.From.Items, b.From.Where, optrule.Config{})
		copies := map[*logical.Relation]*logical.Relation{}
		for i, it := range items {
			r, ok := it.(*logical.RelItem)
			if !ok || !isPlainTable(r.Rel) {
				return nil
			}
			copies[r.Rel] = r.Rel.CloneTable()
			items[i] = &logical.RelItem{Rel: copies[r.Rel]}
		}
		out.Body = &logical.SelectBody{From: &logical.FromGroup{Items: items, Where: where}, Targets: slices.Clone(b.Targets)}
		cheap := true
		out.EachSlot(func(e *plan.Expr) {
			cheap = cheap && isCheap(*e)
			*e = logical.ReplaceRelations(*e, copies)
		})
		if cheap {
			return out
		}
	}
	return nil
}

// isPlainTable reports whether r is a stored table without sampling, policies or time clauses.
func isPlainTable(r *logical.Relation) bool {
	return r.Table != nil && r.Table.Table != nil && r.Sample == nil && r.Temporal == nil && !r.Restricted && !r.HasPolicy
}

// isCheap reports whether e consists of comparisons, arithmetic and similar operations, whose cost
// the estimates can ignore.
func isCheap(e plan.Expr) bool {
	return rls.Leakproof(e, func(x plan.Expr) bool {
		switch x := x.(type) {
		case *plan.Cast:
			if x.Arg.Type().IsNumeric() {
				return isCheap(x.Arg)
			}
		case *plan.Call:
			if len(x.Args) == 2 && slices.Contains([]string{"+", "-", "*"}, x.Fn.Name) {
				return isCheap(x.Args[0]) && isCheap(x.Args[1])
			}
			if len(x.Args) == 2 && slices.Contains([]string{"date_trunc", "date_part", "extract"}, x.Fn.Name) {
				return norm.FoldsAtBind(x.Args[0]) && isCheap(x.Args[1])
			}
		}
		return norm.FoldsAtBind(x)
	})
}

// inlineCTEs turns CTEs with a single reference into derived tables.
func inlineCTEs(it logical.FromItem) {
	logical.EachRelation(it, func(r *logical.Relation) {
		if c := r.CTE; c != nil && c.Refs == 1 && !c.Recursive && !c.Materialized && !logical.IsVolatile(c.Query) {
			r.Query, r.CTE = c.Query, nil
			c.Query = emptyQuery()
		}
	})
}
