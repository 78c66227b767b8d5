package plan

import (
	"math"
	"slices"
)

// Relations of the catalog have rows of all tables, and find those that have a key in some of
// their columns. Clients ask for one table among thousands by joining a dozen of them. So where
// no stored table is among the items of a product they are joined one after the other, in an
// order in which each is asked for the partners of the rows that are there.

// askedKeys is up to how many keys such a relation is asked for.
const askedKeys = 4096

// findsBy returns about how many rows an operator finds for a key in a column; ok is false
// where it reads all to find them. The operators of query/rel pass keys on where this says so.
func findsBy(n Node, col int) (rows float64, ok bool) {
	switch n := n.(type) {
	case *VirtualScan:
		if r := n.Rel; r.Finds != nil && col < len(r.Cols) && r.Finds(col) {
			return max(float64(r.Rows())/max(float64(r.Distinct(col)), 1), 1), true
		}
	case *Filter:
		return findsBy(n.Input, col)
	case *Project:
		return findsByExpr(n.Input, n.Exprs[col])
	case *Aggregate:
		if n.GroupingSets == nil && col < len(n.GroupBy) {
			return findsByExpr(n.Input, n.GroupBy[col])
		}
	case *Join:
		left := len(n.Left.Columns())
		inner := n.Kind == JoinInner || n.Kind == JoinCross
		switch {
		case n.Lateral || n.Kind == JoinFull:
		case col < left && n.Kind != JoinRight:
			return findsBy(n.Left, col)
		case col >= left && n.Asof == nil && (inner || n.Kind == JoinRight):
			return findsBy(n.Right, col-left)
		}
	}
	return 0, false
}

func findsByExpr(n Node, e Expr) (rows float64, ok bool) {
	if c, isCol := e.(*ColRef); isCol {
		return findsBy(n, c.Index)
	}
	return 0, false
}

func findsByAny(n Node, keys []Expr) bool {
	return slices.ContainsFunc(keys, func(k Expr) bool { _, ok := findsByExpr(n, k); return ok })
}

// asked decides which side of a join is asked for the partners of the other one's rows, which
// are read first.
func (p *planner) asked(j *Join) JoinSide {
	if j.Lateral || j.NullAware || j.Asof != nil || len(j.LeftKeys) == 0 {
		return NoSide
	}
	right := j.Kind != JoinRight && j.Kind != JoinFull && findsByAny(j.Right, j.RightKeys)
	left := (j.Kind == JoinInner || j.Kind == JoinRight || j.Kind == JoinSemi) && findsByAny(j.Left, j.LeftKeys)
	l, r := p.est.profile(j.Left).rows, p.est.profile(j.Right).rows
	switch {
	case right && (!left || l <= r):
		return RightSide
	case left && r <= askedKeys:
		return LeftSide
	}
	return NoSide
}

// reads is about how many rows are made to read an operator that nobody gives keys.
func (p *planner) reads(n Node) float64 {
	switch n := n.(type) {
	case *VirtualScan:
		all, least := p.est.virtual(n.Rel), 1.0
		for _, c := range Conjuncts(n.Filter) {
			if picksKeys(n.Rel, c) {
				least = min(least, p.est.share(all, c))
			}
		}
		return max(all.rows*least, 1)
	case *Join:
		switch rows := p.est.profile(n).rows; n.Ask {
		case RightSide:
			return p.reads(n.Left) + rows
		case LeftSide:
			return p.reads(n.Right) + rows
		}
	}
	sum := p.est.profile(n).rows
	for _, in := range n.Inputs() {
		sum += p.reads(in)
	}
	return sum
}

// picksKeys tells whether a condition says by which keys the rows of a relation are found.
func picksKeys(r *Virtual, cond Expr) bool {
	col, single := -1, true
	walk(cond, func(x Expr) bool {
		if c, ok := x.(*ColRef); ok {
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
	case *In:
		return !c.Negated
	case *Call:
		return c.Fn.Name == "=" || c.Fn.Name == AnyPrefix+"="
	}
	return false
}

// inCatalog tells that relations that find rows are among what is joined, and no stored table.
func inCatalog(parts []planned) bool {
	finds, stored := false, false
	var look func(n Node)
	look = func(n Node) {
		switch n := n.(type) {
		case *Leaf:
			stored = true
		case *VirtualScan:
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

// countCalls tells an orderer how many rows functions in FROM give, where that is known.
func (o *orderer) countCalls(parts []planned) {
	for i, p := range parts {
		if f, ok := p.node.(*FunctionScan); ok {
			o.rows[i] = rowsOfCall(f.Call)
			o.reads[i] = o.rows[i]
		}
	}
}

// rowsOfCall is how many rows are expected of a function in FROM.
func rowsOfCall(c *Call) float64 {
	if !c.Fn.Set {
		return 1
	}
	if c.Fn.Name == "generate_series" && len(c.Args) == 2 {
		from, ok := constInt(c.Args[0])
		to, ok2 := constInt(c.Args[1])
		if ok && ok2 && c.Args[0].Type().IsNumeric() {
			return max(float64(to-from)+1, 1)
		}
	}
	return catalogRows
}

// manyStarts is up to how many items each is tried as the first one.
const manyStarts = 12

// found returns the cheapest order in which each item but the first is asked for partners.
func (o *orderer) found() *joinTree {
	starts := make([]int, len(o.rows))
	for i := range starts {
		starts[i] = i
	}
	if len(starts) > manyStarts {
		slices.SortStableFunc(starts, func(a, b int) int { return int(min(o.reads[a]-o.reads[b], 1e9)) })
		starts = starts[:manyStarts/3]
	}
	var best *joinTree
	for _, i := range starts {
		if t := o.foundFrom(i); best == nil || t.cost < best.cost {
			best = t
		}
	}
	return best
}

// foundFrom joins the item that costs least with those that are there until none is left.
func (o *orderer) foundFrom(first int) *joinTree {
	tree := &joinTree{set: 1 << first, cost: o.reads[first]}
	rows := o.rows[first]
	for range len(o.rows) - 1 {
		next, least, becomes := -1, math.Inf(1), 0.0
		for i := range o.rows {
			if tree.set&(1<<i) != 0 {
				continue
			}
			if cost, out := o.ask(tree.set, rows, i); cost < least {
				next, least, becomes = i, cost, out
			}
		}
		tree = &joinTree{set: tree.set | 1<<next, probe: tree, build: &joinTree{set: 1 << next}, cost: tree.cost + least}
		rows = becomes
	}
	return tree
}

// ask returns what it costs to join item i with rows that are there, and how many they become.
func (o *orderer) ask(have items, rows float64, i int) (cost, out float64) {
	left, right, share, read := 1.0, 1.0, 1.0, o.reads[i]
	keyed := false
	for k := range o.edges {
		e := &o.edges[k]
		if e.set&have == 0 || e.set&(1<<i) == 0 {
			continue
		}
		if l, r, ok := e.sides(have, 1<<i); ok {
			left, right, keyed = left*l, right*r, true
			if each := e.each(1 << i); each > 0 && min(rows, l) <= askedKeys {
				read = min(read, min(rows, l)*each)
			}
		} else if e.set&^(have|1<<i) == 0 {
			share *= e.rest()
		}
	}
	out = max(rows*o.rows[i]*keysMatch(min(left, rows), min(right, o.rows[i]))*share, 1)
	if cost = read + out; !keyed {
		cost += costBroker
	}
	return cost, out
}

// each returns how many rows a side finds for a key, 0 if it reads all.
func (e *joinEdge) each(side items) float64 {
	for _, k := range e.keys {
		if k.set == side && k.each > 0 {
			return k.each
		}
	}
	return 0
}

// rest is the share of the rows that pass a condition that is no key of the last join.
func (e *joinEdge) rest() float64 {
	if e.share > 0 {
		return e.share
	}
	most := 1.0
	for _, k := range e.keys {
		most = max(most, k.distinct)
	}
	return 1 / most
}
