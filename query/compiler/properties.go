package compiler

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// rescannedTables returns the IDs of the tables that the plan may scan more than once, either in
// several scan nodes (leaves) or by re-executing one.
func rescannedTables(root plan.Node) (out []uint32) {
	var once []uint32
	plan.EachLeafIn(root, map[*plan.CTE]bool{}, false, func(l *plan.Leaf, again bool) {
		ids := []uint32{l.Table.ID}
		if l.Offline != nil {
			ids = append(ids, l.Offline.ID)
		}
		for _, id := range ids {
			if (again || slices.Contains(once, id)) && !slices.Contains(out, id) {
				out = append(out, id)
			}
			once = append(once, id)
		}
	})
	return out
}

// ReadsTables reports whether the query reads a stored table, including in subqueries.
func (q *Query) ReadsTables() (reads bool) {
	plan.EachLeafIn(q.Root, map[*plan.CTE]bool{}, false, func(*plan.Leaf, bool) { reads = true })
	return reads
}

// tablesOf returns the distinct definitions of the tables that a plan reads.
func tablesOf(root plan.Node) (out []*schema.Table) {
	plan.EachLeafIn(root, map[*plan.CTE]bool{}, false, func(l *plan.Leaf, _ bool) {
		for _, t := range []*schema.Table{l.Table, l.Offline} {
			if t != nil && !slices.Contains(out, t) {
				out = append(out, t)
			}
		}
	})
	return out
}

// readsWritableTable reports whether a plan reads a table that accepts SQL writes.
func readsWritableTable(root plan.Node) (yes bool) {
	plan.EachLeafIn(root, map[*plan.CTE]bool{}, false, func(l *plan.Leaf, _ bool) {
		yes = yes || l.Table.Source().AcceptsSQL()
	})
	return yes
}

// staleFactor is the factor by which a table can grow or shrink before its plans are stale.
const staleFactor = 2

// Stale reports whether the query should be re-planned. That is the case if a table has grown or
// shrunk, if a sample that was unavailable during planning shows skew, or if an execution had to
// restart. A plan that does not depend on statistics is never stale.
func (q *Query) Stale(of plan.StatisticsOf) bool {
	for id, was := range q.sizes {
		now := costmodel.TableRows(of, id)
		if now > was*staleFactor || now < was/staleFactor {
			return true
		}
	}
	return q.missing.ShowSkew(of) || q.restart != nil && q.restart.cause.Load() != 0
}

// largestTable returns the row count of the largest table of q, or 0 if q reads only one relation
// and so has no joins to plan.
func largestTable(q *logical.Query, of plan.StatisticsOf) (rows float64) {
	relations := logical.DefinedIn(q)
	for r := range relations {
		if len(relations) == 1 || r.Table == nil {
			continue
		}
		for _, t := range []*schema.Table{r.Table.Table, r.Table.Offline} {
			if t != nil {
				rows = max(rows, costmodel.TableRows(of, t.ID))
			}
		}
	}
	return rows
}

// isDynamic reports whether a plan has parameters, or expressions that are
// constant only within one execution.
func isDynamic(n plan.Node, seen map[*plan.CTE]bool) bool {
	if hasUnboundAggregate(n) {
		return true
	}
	for _, e := range plan.NodeExprs(n) {
		if plan.Contains(e, func(x plan.Expr) bool {
			switch x := x.(type) {
			case *plan.Param:
				return true
			case *plan.Call:
				return (x.Fn.Volatility == fn.Stable || x.Fn.NeedsSession) && norm.FoldsAtBind(x)
			case *plan.Cast:
				return norm.FoldsAtBind(x)
			case *plan.Subquery:
				return isDynamic(x.Plan, seen)
			}
			return false
		}) {
			return true
		}
	}
	for _, i := range n.Inputs() {
		if isDynamic(i, seen) {
			return true
		}
	}
	if s, ok := n.(*plan.CTEScan); ok && !seen[s.CTE] {
		seen[s.CTE] = true
		return isDynamic(s.CTE, seen)
	}
	return false
}

// hasUnboundAggregate reports whether an aggregate of n has a direct argument without a value, such as a constant that
// is too large to fold. Unless the plan is bound, the aggregate runs with NULL in its place.
func hasUnboundAggregate(n plan.Node) bool {
	unbound := func(c plan.AggCall) bool { return c.Params != nil }
	switch n := n.(type) {
	case *plan.Leaf:
		return slices.ContainsFunc(n.Aggs, unbound)
	case *plan.Aggregate:
		return slices.ContainsFunc(n.Aggs, unbound)
	case *plan.Window:
		return slices.ContainsFunc(n.Calls, func(c plan.WindowCall) bool { return c.Agg != nil && unbound(*c.Agg) })
	}
	return false
}

// joinTables returns the sorted IDs of the tables whose scans (plan leaves) have joins pushed down
// into them.
func joinTables(root plan.Node) []uint32 {
	ids := map[uint32]bool{}
	plan.EachLeaf(root, map[*plan.CTE]bool{}, func(l *plan.Leaf) {
		if len(l.Joins) == 0 {
			return
		}
		ids[l.Table.ID] = true
		if l.Offline != nil {
			ids[l.Offline.ID] = true
		}
	})
	return slices.Sorted(maps.Keys(ids))
}

// DependsOnlyOnRows reports whether the query's result stays the same until the rows of its tables change.
func (q *Query) DependsOnlyOnRows() bool {
	return !q.Volatile && !q.Uncacheable && !q.dynamic && !readsEnvironment(q.Root, map[*plan.CTE]bool{})
}

// readsEnvironment reports whether a plan depends on the time, the session, chance or a system table.
func readsEnvironment(n plan.Node, seen map[*plan.CTE]bool) bool {
	switch n := n.(type) {
	case *plan.VirtualScan, *plan.FunctionScan:
		return true
	case *plan.Leaf:
		if n.Temporal != nil || n.Sample != nil {
			return true
		}
	case *plan.CTEScan:
		if !seen[n.CTE] {
			seen[n.CTE] = true
			return readsEnvironment(n.CTE, seen)
		}
	}
	inSubquery := func(e plan.Expr) bool {
		q, ok := e.(*plan.Subquery)
		return ok && readsEnvironment(q.Plan, seen)
	}
	return slices.ContainsFunc(plan.NodeExprs(n), func(e plan.Expr) bool { return !norm.Reproducible(e) || plan.Contains(e, inSubquery) }) ||
		slices.ContainsFunc(n.Inputs(), func(in plan.Node) bool { return readsEnvironment(in, seen) })
}
