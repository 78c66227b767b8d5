package physical

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// Clients often join a dozen system catalog relations, such as pg_class, to describe one table
// among thousands. Fetching the few matching rows by key is cheaper than generating each relation
// in full. A join without stored tables is therefore planned as a left-deep chain of lookup joins.

// maxLookupKeys is the largest number of keys for which a lookup join is used.
const maxLookupKeys = 4096

// lookupRows estimates the rows that a lookup of one key in column col returns. ok is false if the
// lookup needs a full scan. It must agree with the operators of query/rel that pass keys down.
func lookupRows(n plan.Node, col int) (rows float64, ok bool) {
	switch n := n.(type) {
	case *plan.VirtualScan:
		if r := n.Rel; r.Finds != nil && col < len(r.Cols) && r.Finds(col) {
			return max(float64(r.Rows())/max(float64(r.Distinct(col)), 1), 1), true
		}
	case *plan.Filter:
		return lookupRows(n.Input, col)
	case *plan.Project:
		return lookupRowsOfExpr(n.Input, n.Exprs[col])
	case *plan.Aggregate:
		if n.GroupingSets == nil && col < len(n.GroupBy) {
			return lookupRowsOfExpr(n.Input, n.GroupBy[col])
		}
	case *plan.Join:
		left := len(n.Left.Columns())
		inner := n.Kind == plan.JoinInner || n.Kind == plan.JoinCross
		switch {
		case n.Lateral || n.Kind == plan.JoinFull:
		case col < left && n.Kind != plan.JoinRight:
			return lookupRows(n.Left, col)
		case col >= left && n.Asof == nil && (inner || n.Kind == plan.JoinRight):
			return lookupRows(n.Right, col-left)
		}
	}
	return 0, false
}

func lookupRowsOfExpr(n plan.Node, e plan.Expr) (rows float64, ok bool) {
	if c, isCol := e.(*plan.ColRef); isCol {
		return lookupRows(n, c.Index)
	}
	return 0, false
}

func supportsLookup(n plan.Node, keys []plan.Expr) bool {
	return slices.ContainsFunc(keys, func(k plan.Expr) bool { _, ok := lookupRowsOfExpr(n, k); return ok })
}

// lookupSide chooses the side of a join that is read by key lookup, after the other side has been
// read.
func (p *planner) lookupSide(j *plan.Join) plan.JoinSide {
	if j.Lateral || j.NullAware || j.Asof != nil || len(j.LeftKeys) == 0 {
		return plan.NoSide
	}
	right := j.Kind != plan.JoinRight && j.Kind != plan.JoinFull && supportsLookup(j.Right, j.RightKeys)
	left := (j.Kind == plan.JoinInner || j.Kind == plan.JoinRight || j.Kind == plan.JoinSemi) && supportsLookup(j.Left, j.LeftKeys)
	l, r := p.est.Cardinality(j.Left).Rows, p.est.Cardinality(j.Right).Rows
	switch {
	case right && (!left || l <= r):
		return plan.RightSide
	case left && r <= maxLookupKeys:
		return plan.LeftSide
	}
	return plan.NoSide
}

// scanRows estimates the rows that an operator produces internally when it gets no lookup keys.
func (p *planner) scanRows(n plan.Node) float64 {
	switch n := n.(type) {
	case *plan.VirtualScan:
		all, least := p.est.Virtual(n.Rel), 1.0
		for _, c := range plan.Conjuncts(n.Filter) {
			if isLookupPredicate(n.Rel, c) {
				least = min(least, p.est.Selectivity(all, c))
			}
		}
		return max(all.Rows*least, 1)
	case *plan.Join:
		switch rows := p.est.Cardinality(n).Rows; n.Lookup {
		case plan.RightSide:
			return p.scanRows(n.Left) + rows
		case plan.LeftSide:
			return p.scanRows(n.Right) + rows
		}
	}
	sum := p.est.Cardinality(n).Rows
	for _, in := range n.Inputs() {
		sum += p.scanRows(in)
	}
	return sum
}

// isLookupPredicate reports whether a predicate on a virtual table can be evaluated by key lookup.
func isLookupPredicate(r *plan.Virtual, cond plan.Expr) bool {
	col, single := -1, true
	plan.Walk(cond, func(x plan.Expr) bool {
		if c, ok := x.(*plan.ColRef); ok {
			single = single && (col < 0 || col == c.Index)
			col = c.Index
		}
		return true
	})
	if r.Finds == nil || col < 0 || !single || col >= len(r.Cols) || !r.Finds(col) {
		return false
	}
	if r.Cols[col].Type.IsText() {
		return true
	}
	switch c := cond.(type) {
	case *plan.In:
		return !c.Negated
	case *plan.Call:
		return c.Fn.Name == "=" || c.Fn.Name == plan.AnyPrefix+"="
	}
	return false
}

// inCatalog reports whether the inputs include a relation with key lookups, and no stored table.
func inCatalog(parts []subplan) bool {
	finds, stored := false, false
	var look func(n plan.Node)
	look = func(n plan.Node) {
		switch n := n.(type) {
		case *plan.Leaf:
			stored = true
		case *plan.VirtualScan:
			finds = finds || n.Rel.Finds != nil
		}
		for _, in := range n.Inputs() {
			look(in)
		}
	}
	for _, p := range parts {
		look(p.node)
	}
	return finds && !stored
}

// maxLookupStarts is the maximum number of join inputs for which lookupOrder tries every input as the
// first one. For larger joins it tries only the inputs that are cheapest to scan.
const maxLookupStarts = 12

// lookupOrder returns the cheapest chain of lookup joins that it finds.
func (o *orderer) lookupOrder() *joinTree {
	starts := make([]int, len(o.rows))
	for i := range starts {
		starts[i] = i
	}
	if len(starts) > maxLookupStarts {
		slices.SortStableFunc(starts, func(a, b int) int { return int(min(o.reads[a]-o.reads[b], 1e9)) })
		starts = starts[:maxLookupStarts/3]
	}
	var best *joinTree
	for _, i := range starts {
		if t := o.lookupChain(i); best == nil || t.cost < best.cost {
			best = t
		}
	}
	return best
}

// lookupChain greedily builds a chain that starts with the given item.
func (o *orderer) lookupChain(first int) *joinTree {
	tree := &joinTree{set: 1 << first, cost: o.reads[first]}
	rows := o.rows[first]
	for range len(o.rows) - 1 {
		next, least, becomes := -1, math.Inf(1), 0.0
		for i := range o.rows {
			if tree.set&(1<<i) != 0 {
				continue
			}
			if cost, out := o.lookupCost(tree.set, rows, i); next < 0 || cost < least {
				next, least, becomes = i, cost, out
			}
		}
		tree = &joinTree{set: tree.set | 1<<next, probe: tree, build: &joinTree{set: 1 << next}, cost: tree.cost + least}
		rows = becomes
	}
	return tree
}

// lookupCost returns the cost and the output row count of joining item i to the items in have.
func (o *orderer) lookupCost(have itemSet, rows float64, i int) (cost, out float64) {
	left, right, share, read := 1.0, 1.0, 1.0, o.reads[i]
	keyed := false
	for k := range o.edges {
		e := &o.edges[k]
		if e.set&have == 0 || e.set&(1<<i) == 0 {
			continue
		}
		if l, r, ok := e.sides(have, 1<<i); ok {
			left, right, keyed = left*l, right*r, true
			if each := e.rowsPerKey(1 << i); each > 0 && min(rows, l) <= maxLookupKeys {
				read = min(read, min(rows, l)*each)
			}
		} else if e.set&^(have|1<<i) == 0 {
			share *= e.filterSelectivity()
		}
	}
	out = max(rows*o.rows[i]*costmodel.JoinSelectivity(min(left, rows), min(right, o.rows[i]))*share, 1)
	if cost = read + out; !keyed {
		cost += costBroker
	}
	return cost, out
}

// rowsPerKey returns the rows that a lookup in side returns per key, or 0 if it needs a full scan.
func (e *joinEdge) rowsPerKey(side itemSet) float64 {
	for _, k := range e.keys {
		if k.set == side && k.lookupRows > 0 {
			return k.lookupRows
		}
	}
	return 0
}

// filterSelectivity returns the selectivity of the edge when it is applied as a residual filter.
func (e *joinEdge) filterSelectivity() float64 {
	if e.selectivity > 0 {
		return e.selectivity
	}
	most := 1.0
	for _, k := range e.keys {
		most = max(most, k.distinct)
	}
	return 1 / most
}
