package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// isRewritableShared reports whether c has several references and rules may change how it is
// computed.
func isRewritableShared(c *logical.CTEDef) bool {
	return c.Refs > 1 && !c.Recursive && !c.Materialized && !logical.IsVolatile(c.Query)
}

// eachReference calls f once for each reference to c in q and its nested queries, with the FROM
// clause that contains the reference.
func eachReference(q *logical.Query, c *logical.CTEDef, f func(*logical.Relation, *logical.FromGroup)) {
	seen := map[*logical.Query]bool{}
	var visit func(*logical.Query)
	visit = func(q *logical.Query) {
		if seen[q] {
			return
		}
		seen[q] = true
		if b, ok := q.Body.(*logical.SelectBody); ok {
			logical.EachRelation(b.From, func(r *logical.Relation) {
				if r.CTE == c {
					f(r, b.From)
				}
			})
		}
		q.EachNested(visit)
		q.EachSlot(func(e *plan.Expr) {
			plan.Walk(*e, func(x plan.Expr) bool {
				if s, ok := x.(*logical.SubqueryExpr); ok {
					visit(s.Query)
				}
				return true
			})
		})
	}
	visit(q)
}

// filterSharedCTE restricts a CTE of q to the rows that at least one reference needs (El-Helw et
// al., "Optimization of Common Table Expressions in MPP Database Systems", 2015). The references
// keep their own filters.
func filterSharedCTE(q *logical.Query, c *logical.CTEDef) {
	if !isRewritableShared(c) {
		return
	}
	output := logical.NewQueryRelation(c.Name, c.Query)
	filters, filtered := impliedFilters{}, 0
	var arms []plan.Expr
	eachReference(q, c, func(ref *logical.Relation, from *logical.FromGroup) {
		if _, ok := filters[ref]; !ok {
			filters.collect(from, nil)
		}
		var conds []plan.Expr
		for _, cond := range filters[ref] {
			if canCopyInto(c.Query, ref, cond) && !mayFailAtBind(cond) {
				conds = append(conds, logical.ReplaceRelations(cond, map[*logical.Relation]*logical.Relation{ref: output}))
			}
		}
		if len(conds) > 0 {
			arms = appendDistinct(arms, plan.Conjoin(conds))
			filtered++
		}
	})
	// A reference without a filter needs all rows of the CTE. The same is assumed for references
	// outside q, such as one in a recursive term, which c.Refs counts but the loop above does not
	// visit.
	if filtered != c.Refs {
		return
	}
	conds := []plan.Expr{&plan.Or{Args: arms}}
	if len(arms) == 1 {
		conds = plan.Conjuncts(arms[0])
	}
	for _, cond := range conds {
		if canPush(c.Query, output, cond) {
			push(c.Query, output, cond)
		}
	}
}

// mayFailAtBind reports whether a parameter or session value can make cond fail, as in $1::int.
// Such a filter must stay with its reference, which may be in a CASE arm that never runs.
func mayFailAtBind(cond plan.Expr) bool {
	return !rls.Leakproof(cond, func(fallible plan.Expr) bool {
		return !plan.Contains(fallible, func(e plan.Expr) bool {
			call, isCall := e.(*plan.Call)
			_, isParam := e.(*plan.Param)
			return isParam || isCall && call.Fn.NeedsSession
		})
	})
}

// maxCTECopies is the maximum number of references that a CTE may have to be inlined by
// InlineSharedCTEs. It bounds the growth of the statement.
const maxCTECopies = 8

// InlineSharedCTEs replaces the references to large, cheap CTEs with copies of their queries, so
// that filters, joins and aggregations reach the scans. The copies return the same rows, because
// all scans of a table in one statement read one snapshot. It reports whether anything changed.
func InlineSharedCTEs(q *logical.Query, est Estimator) (changed bool) {
	for _, c := range q.CTEs {
		if c.Refs > maxCTECopies || !isRewritableShared(c) || copyScans(c.Query) == nil || !c.IsClosed() || !est.CheaperToRepeat(c.Query, c.Refs) {
			continue
		}
		eachReference(q, c, func(ref *logical.Relation, _ *logical.FromGroup) {
			ref.Query, ref.CTE = copyScans(c.Query), nil
			c.Refs--
			changed = true
		})
	}
	q.EachNested(func(nested *logical.Query) { changed = InlineSharedCTEs(nested, est) || changed })
	return changed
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
		}
		return cannotFail(x)
	})
}
