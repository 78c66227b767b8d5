package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// A subquery that became a join groups all rows of its table, though the query around
// may ask for few keys: TPC-H's q17 for 200 parts of 200,000. So the right side of a
// join is narrowed to the keys that the left side has: the leaf in which they are read
// gets a semi join with the keys, taken from where they are had at the least cost. That
// may be a side that is joined with the left one by the same key, or the left side
// itself, which is then read twice. Rows of the right side without a partner change
// nothing in inner, left, semi and anti joins.

// What operators cost, in nanoseconds for a row, roughly. Only the relations matter.
const (
	narrowScan  = 2         // to look at a row of a segment
	narrowJoin  = 15        // to join a row in a leaf
	narrowRow   = 40        // to group a row, or to return it
	narrowGroup = 150       // to merge a group, or to put it into a table
	narrowLeast = 1_000_000 // that it must save
)

// narrow narrows the right side of a join where that is expected to pay.
func (p *planner) narrow(j *Join) {
	if !leafKind(j) || refersOut(j.Left) || refersOut(j.Right) || wantsPartners(j) {
		return
	}
	var best *narrowing
	for i, k := range j.RightKeys {
		c, ok := k.(*ColRef)
		if !ok {
			continue
		}
		t, ok := p.target(j.Right, c.Index)
		if !ok {
			continue
		}
		for _, s := range p.sources(j.Left, j.LeftKeys[i]) {
			if n := p.weigh(s, t, c.Index); n != nil && (best == nil || n.gain > best.gain) && repeatable(s) {
				best = n
			}
		}
	}
	if best != nil {
		j.Right = narrowed(j.Right, best.col, p.shared(best.keys))
		p.fused = true
	}
}

// wantsPartners reports whether a row of the left side could miss its partner if the
// right one is narrowed: to NOT IN a NULL is like one, and rows that arrive between two
// readings of the left side would have none. Where those without a partner are left out
// it is as if they had come later.
func wantsPartners(j *Join) bool {
	return j.NullAware || (j.Kind == JoinLeft || j.Kind == JoinAnti) && !holdsStill(j.Left)
}

// holdsStill reports whether the tables below an operator take no rows one by one.
func holdsStill(n Node) bool {
	if l, ok := n.(*Leaf); ok && (l.Table.Type != schema.Offline || l.Offline != nil) {
		return false
	}
	return !slices.ContainsFunc(n.Inputs(), func(in Node) bool { return !holdsStill(in) })
}

// repeatable reports whether a plan returns the same rows each time it runs over the same data. A
// sample, a volatile function, and a choice among tied rows (LIMIT, DISTINCT ON, window functions)
// may not.
func repeatable(n Node) bool {
	switch n := n.(type) {
	case *Leaf:
		if n.Sample != nil {
			return false
		}
	case *Distinct:
		if n.On != nil {
			return false
		}
	case *Limit:
		if n.Count != nil || n.Offset != fence {
			return false
		}
	case *CTEScan, *Values, *FunctionScan, *Filter, *Project, *Sort, *Join, *SetOp, *Aggregate, *MergeAgg:
	default:
		return false
	}
	varies := func(e Expr) bool {
		s, ok := e.(*Subquery)
		return ok && !repeatable(s.Plan) || isVolatileCall(e)
	}
	return !slices.ContainsFunc(nodeExprs(n), func(e Expr) bool { return contains(e, varies) }) &&
		!slices.ContainsFunc(n.Inputs(), func(in Node) bool { return !repeatable(in) })
}

// narrowing is a way to narrow column col of a plan: by the keys that a leaf gives.
type narrowing struct {
	keys Node
	col  int
	gain float64
}

// narrowTarget is a leaf that reads a key: how many rows it groups or returns, how many
// values the key has, and what it costs to do more with the rows.
type narrowTarget struct{ rows, distinct, cost float64 }

// target finds the leaf in which a column of a plan is read.
func (p *planner) target(n Node, col int) (t narrowTarget, ok bool) {
	l, e := readIn(n, col)
	if l == nil || !leafSafe(e, p.dialect) {
		return t, false
	}
	in := p.est.joined(l)
	t.rows, t.distinct = in.rows, min(distinctExpr(in, e), in.rows)
	t.cost = in.rows*narrowRow + p.est.profile(l).rows*narrowGroup
	return t, true
}

// readIn returns the leaf whose rows can be narrowed by a column of a plan, and the
// column as an expression over its columns.
func readIn(n Node, col int) (*Leaf, Expr) {
	switch n := n.(type) {
	case *Leaf:
		switch {
		case n.Aggregate && col < len(n.GroupBy):
			return n, n.GroupBy[col]
		case fusable(n):
			return n, n.Output[col]
		}
	case *MergeAgg:
		if col < n.Groups && n.GroupingSets == nil {
			return readIn(n.Input, col)
		}
	case *Aggregate:
		if col < len(n.GroupBy) && n.GroupingSets == nil {
			return readInColumn(n.Input, n.GroupBy[col])
		}
	case *Project:
		if !slices.ContainsFunc(n.Exprs, isSetCall) {
			return readInColumn(n.Input, n.Exprs[col])
		}
	case *Filter:
		return readIn(n.Input, col)
	case *Distinct:
		if n.On == nil || slices.ContainsFunc(n.On, func(e Expr) bool { c, ok := e.(*ColRef); return ok && c.Index == col }) {
			return readIn(n.Input, col)
		}
	case *Sort:
		if n.Limit < 0 {
			return readIn(n.Input, col)
		}
	}
	return nil, nil
}

func readInColumn(n Node, e Expr) (*Leaf, Expr) {
	if c, ok := e.(*ColRef); ok {
		return readIn(n, c.Index)
	}
	return nil, nil
}

// narrowed returns a plan with a semi join in the leaf that readIn finds.
func narrowed(n Node, col int, keys Node) Node {
	if l, ok := n.(*Leaf); ok {
		_, e := readIn(n, col)
		out := *l
		out.Joins = append(slices.Clip(l.Joins), LeafJoin{Kind: JoinSemi, Build: keys, Keys: []Expr{e}, BuildKeys: []int{0}})
		return &out
	}
	switch x := n.(type) {
	case *Aggregate:
		col = x.GroupBy[col].(*ColRef).Index
	case *Project:
		col = x.Exprs[col].(*ColRef).Index
	}
	out := copyNode(n)
	// The operators of readIn have one input.
	_ = eachInput(out, func(in *Node) error {
		*in = narrowed(*in, col, keys)
		return nil
	})
	if m, ok := out.(*MergeAgg); ok {
		m.Wanted = n.(*MergeAgg).Wanted
	}
	return out
}

// sources returns plans that have in their only column all values, and perhaps more,
// that an expression over the output of a plan has.
func (p *planner) sources(n Node, e Expr) []Node {
	l, ok := n.(*Leaf)
	if !ok || !fusable(l) || refersOut(l) {
		return nil
	}
	e = overLeaf(l, e)
	var out []Node
	same := func(lj *LeafJoin, col int) {
		if b, ok := lj.Build.(*Leaf); ok && fusable(b) {
			out = append(out, p.sources(b, columnRef(b, col))...)
		}
	}
	if c, ok := e.(*ColRef); ok && l.Cols[c.Index].Join > 0 {
		same(&l.Joins[l.Cols[c.Index].Join-1], int(l.Cols[c.Index].BuildCol))
	}
	for i := range l.Joins {
		lj := &l.Joins[i]
		for k, key := range lj.Keys {
			if (lj.Kind == JoinInner || lj.Kind == JoinSemi) && equal(key, e) {
				same(lj, lj.BuildKeys[k])
			}
		}
	}
	if leafSafe(e, p.dialect) && (l.Filter != nil || len(l.Joins) > 0) {
		whole := *l
		whole.Output, whole.OutNames, whole.Out = []Expr{e}, []string{"key"}, []OutCol{{Name: "key", Type: e.Type()}}
		less := whole
		for n := len(l.Joins); n > 0 && l.Joins[n-1].Kind != JoinInner && !less.reads(n); n-- {
			less.Joins, less.After = l.Joins[:n-1:n-1], nil
		}
		if len(less.Joins) < len(l.Joins) && (l.Filter != nil || len(less.Joins) > 0) { // gives more, at less cost
			less.DropUnread()
			out = append(out, &less)
		}
		whole.DropUnread()
		out = append(out, &whole)
	}
	return out
}

// reads reports whether the output or a join of a leaf reads columns of join n.
func (l *Leaf) reads(n int) bool {
	of := func(e Expr) bool {
		return contains(e, func(x Expr) bool { c, ok := x.(*ColRef); return ok && l.Cols[c.Index].Join == uint32(n) })
	}
	if slices.ContainsFunc(l.Output, of) {
		return true
	}
	for i := range l.Joins[:n-1] {
		if slices.ContainsFunc(l.Joins[i].Keys, of) || of(l.Joins[i].Residual) {
			return true
		}
	}
	return false
}

// weigh compares what the keys cost with what is then saved.
func (p *planner) weigh(keys Node, t narrowTarget, col int) *narrowing {
	wanted := p.est.profile(keys)
	share := min(wanted.distinctOf(0)/max(t.distinct, 1), 1)
	cost := p.work(keys) + t.rows*narrowJoin + wanted.rows*narrowRow
	gain := t.cost*(1-share) - cost
	if gain < narrowLeast || gain < t.cost/4 {
		return nil
	}
	return &narrowing{keys: keys, col: col, gain: gain}
}

// work is what a plan of leaves costs.
func (p *planner) work(n Node) float64 {
	l, ok := n.(*Leaf)
	if !ok {
		sum := p.est.profile(n).rows * narrowRow
		for _, in := range n.Inputs() {
			sum += p.work(in)
		}
		return sum
	}
	in := p.est.table(l)
	sum := in.rows * narrowScan
	rows := p.est.filter(in, l.Filter).rows
	for i := range l.Joins {
		sum += rows*narrowJoin + p.work(l.Joins[i].Build) + p.est.profile(l.Joins[i].Build).rows*narrowGroup
	}
	return sum
}

// shared returns a plan for keys that is run once, however many sides are narrowed by
// it.
func (p *planner) shared(keys Node) Node {
	l := keys.(*Leaf)
	for _, c := range p.keys {
		if sameKeys(c.Plan.(*Leaf), l) {
			return &CTEScan{CTE: c, Out: c.Out}
		}
	}
	c := &CTE{Name: "keys", Plan: l, Out: l.Out}
	p.keys = append(p.keys, c)
	return &CTEScan{CTE: c, Out: c.Out}
}

// sameKeys reports whether two leaves that return rows do the same.
func sameKeys(a, b *Leaf) bool {
	return a.Table == b.Table && a.Offline == b.Offline && a.AsOf == b.AsOf && a.Temporal == b.Temporal && a.shielded == b.shielded &&
		slices.Equal(a.Cols, b.Cols) && equal(a.Filter, b.Filter) && equal(a.After, b.After) && equalLists(a.Output, b.Output) &&
		slices.EqualFunc(a.Joins, b.Joins, func(x, y LeafJoin) bool {
			return x.Kind == y.Kind && x.Build == y.Build && slices.Equal(x.BuildKeys, y.BuildKeys) && equalLists(x.Keys, y.Keys) && equal(x.Residual, y.Residual) && x.NullAware == y.NullAware
		})
}
