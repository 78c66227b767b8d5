package plan

import (
	"errors"
	"maps"
	"slices"
)

// ErrSideTooLarge is wrapped by the error of a leaf whose build side is too large to broadcast. The
// caller can retry with distribute.WithoutLeafJoins.
var ErrSideTooLarge = errors.New("the build side of a join exceeds the maximum message size")

// WithoutLeafJoins returns an equivalent plan in which the broker runs all joins and the work above
// them. root must be bound, and is not modified.
func WithoutLeafJoins(root Node) Node {
	joins := false
	eachLeaf(root, map[*CTE]bool{}, func(l *Leaf) { joins = joins || len(l.Joins) > 0 })
	if !joins {
		return root
	}
	s := joinSplitter{ctes: map[*CTE]*CTE{}, subs: map[*Subquery]*Subquery{}, keep: func(*Leaf) int { return 0 }}
	return s.node(root)
}

// joinTables returns the sorted IDs of the tables whose leaves have joins.
func joinTables(root Node) []uint32 {
	ids := map[uint32]bool{}
	eachLeaf(root, map[*CTE]bool{}, func(l *Leaf) {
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

// eachLeaf calls f for each leaf of a plan, including those in subqueries and CTEs. seen records
// the visited CTEs.
func eachLeaf(n Node, seen map[*CTE]bool, f func(*Leaf)) {
	eachLeafIn(n, seen, false, func(l *Leaf, _ bool) { f(l) })
}

// eachLeafIn is like eachLeaf, and also reports whether each leaf can run more than once.
func eachLeafIn(n Node, seen map[*CTE]bool, again bool, f func(l *Leaf, again bool)) {
	if l, ok := n.(*Leaf); ok {
		f(l, again)
	}
	if s, ok := n.(*CTEScan); ok && !seen[s.CTE] {
		seen[s.CTE] = true
		eachLeafIn(s.CTE, seen, again || s.CTE.Correlated || s.CTE.Recursive, f)
	}
	for _, e := range nodeExprs(n) {
		walk(e, func(x Expr) bool {
			if q, ok := x.(*Subquery); ok {
				eachLeafIn(q.Plan, seen, again || q.Correlated, f)
			}
			return true
		})
	}
	for _, in := range n.Inputs() {
		eachLeafIn(in, seen, again, f)
	}
}

// joinSplitter copies a plan and hoists joins out of its leaves. Shared CTEs and subqueries remain
// shared.
type joinSplitter struct {
	ctes map[*CTE]*CTE
	subs map[*Subquery]*Subquery
	keep func(*Leaf) int // number of leading joins that stay in a leaf
}

func (s *joinSplitter) node(n Node) Node {
	if l, ok := n.(*Leaf); ok && len(l.Joins) > s.keep(l) {
		return s.rows(l)
	}
	if m, ok := n.(*MergeAgg); ok {
		if l, ok := m.Input.(*Leaf); ok && len(l.Joins) > s.keep(l) {
			return s.groups(m, l)
		}
	}
	out := copyWithHints(n)
	s.exprs(out)
	if c, ok := out.(*CTEScan); ok {
		c.CTE = s.cte(c.CTE)
	}
	eachInput(out, func(in *Node) error {
		*in = s.node(*in)
		return nil
	})
	return out
}

// exprs splits the joins in the subqueries of an operator's expressions.
func (s *joinSplitter) exprs(n Node) {
	replaceExprs(n, func(e Expr) Expr {
		return rewriteUp(e, func(x Expr) Expr {
			q, ok := x.(*Subquery)
			if !ok {
				return x
			}
			if s.subs[q] == nil {
				c := *q
				c.Plan = s.node(q.Plan)
				s.subs[q] = &c
			}
			return s.subs[q]
		})
	})
}

func (s *joinSplitter) cte(c *CTE) *CTE {
	if done := s.ctes[c]; done != nil {
		return done
	}
	out := *c
	s.ctes[c] = &out
	for _, part := range []*Node{&out.Plan, &out.Base, &out.Step} {
		if *part != nil {
			*part = s.node(*part)
		}
	}
	return &out
}

// rows returns the replacement for a non-aggregating leaf.
func (s *joinSplitter) rows(l *Leaf) Node {
	n, at := s.joined(l)
	p := &Project{Input: n, Out: l.Out}
	for _, e := range l.Output {
		p.Exprs = append(p.Exprs, renumber(e, at))
	}
	s.exprs(p)
	return p
}

// groups returns the replacement for an aggregating leaf and its MergeAgg.
func (s *joinSplitter) groups(m *MergeAgg, l *Leaf) Node {
	n, at := s.joined(l)
	a := &Aggregate{Input: n, GroupBy: slices.Clone(l.GroupBy), Aggs: copyAggs(l.Aggs), GroupingSets: m.GroupingSets, NumberSets: m.NumberSets, Out: m.Out}
	replaceExprs(a, func(e Expr) Expr { return renumber(e, at) })
	s.exprs(a)
	return a
}

// joined returns a plan for the joined rows of a leaf, and the new index of each leaf column.
func (s *joinSplitter) joined(l *Leaf) (Node, []int) {
	keep := s.keep(l)
	bare, at := firstJoins(l, keep)
	s.exprs(bare)
	for i := range bare.Joins {
		bare.Joins[i].Build = s.node(bare.Joins[i].Build)
	}
	var n Node = bare
	for i := keep; i < len(l.Joins); i++ {
		n = s.join(l, i, n, at)
	}
	if l.After == nil {
		return n, at
	}
	f := &Filter{Input: n, Cond: renumber(l.After, at)}
	s.exprs(f)
	return f, at
}

// firstJoins returns a leaf with only the first keep joins, and the output index of each column
// that is still needed.
func firstJoins(l *Leaf, keep int) (*Leaf, []int) {
	out := &Leaf{Table: l.Table, Offline: l.Offline, TableOID: l.TableOID, AsOf: l.AsOf, Temporal: l.Temporal, Sample: l.Sample, Filter: l.Filter, Joins: slices.Clone(l.Joins[:keep]), Limit: -1}
	read, place, at := columnsReadFrom(l, keep), make([]int, len(l.Cols)), make([]int, len(l.Cols))
	for i, c := range l.Cols {
		if int(c.Join) > keep {
			continue
		}
		place[i] = len(out.Cols)
		out.Cols = append(out.Cols, c)
		if !read[i] {
			continue
		}
		at[i] = len(out.Output)
		out.Output = append(out.Output, &ColRef{Index: place[i], Name: c.Name, Typ: c.Type})
		out.OutNames = append(out.OutNames, c.Name)
		out.Out = append(out.Out, OutCol{Name: c.Name, Type: c.Type})
	}
	out.Filter = renumber(l.Filter, place)
	for i := range out.Joins {
		j := &out.Joins[i]
		j.Keys = slices.Clone(j.Keys)
		for k := range j.Keys {
			j.Keys[k] = renumber(j.Keys[k], place)
		}
		j.Residual = renumber(j.Residual, place)
	}
	return out, at
}

// columnsReadFrom reports which columns of a leaf are read by the given join or anything after it.
func columnsReadFrom(l *Leaf, join int) []bool {
	rest := *l
	rest.Filter, rest.Joins = nil, l.Joins[join:]
	read := make([]bool, len(l.Cols))
	for _, e := range nodeExprs(&rest) {
		walk(e, func(x Expr) bool {
			if c, ok := x.(*ColRef); ok {
				read[c.Index] = true
			}
			return true
		})
	}
	return read
}

// join converts join i of a leaf to a Join over left, and records the indexes of its build columns
// in at.
func (s *joinSplitter) join(l *Leaf, i int, left Node, at []int) Node {
	lj := &l.Joins[i]
	width := len(left.Columns())
	out := &Join{Kind: lj.Kind, Left: left, Right: s.node(lj.Build), NullAware: lj.NullAware}
	for c := range l.Cols {
		if l.Cols[c].Join == uint32(i+1) {
			at[c] = width + int(l.Cols[c].BuildCol)
		}
	}
	for k, e := range lj.Keys {
		out.LeftKeys = append(out.LeftKeys, renumber(e, at))
		out.RightKeys = append(out.RightKeys, columnRef(out.Right, lj.BuildKeys[k]))
	}
	out.Residual = renumber(lj.Residual, at)
	out.Out = slices.Clone(left.Columns())
	if lj.Kind == JoinInner || lj.Kind == JoinLeft {
		out.Out = append(out.Out, out.Right.Columns()...)
	}
	s.exprs(out)
	return out
}
