package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
)

// WithoutLeafJoins returns an equivalent plan in which the broker runs all joins and the work above
// them. root must be bound, and is not modified.
func WithoutLeafJoins(root plan.Node) plan.Node {
	joins := false
	plan.EachLeaf(root, map[*plan.CTE]bool{}, func(l *plan.Leaf) { joins = joins || len(l.Joins) > 0 })
	if !joins {
		return root
	}
	s := joinSplitter{ctes: map[*plan.CTE]*plan.CTE{}, subs: map[*plan.Subquery]*plan.Subquery{}}
	return s.node(root)
}

// joinSplitter copies a plan and hoists joins out of its leaves. Shared CTEs and subqueries remain
// shared.
type joinSplitter struct {
	ctes map[*plan.CTE]*plan.CTE
	subs map[*plan.Subquery]*plan.Subquery
	// If only is set, no other leaf changes, and its build sides and subqueries are not copied.
	only *plan.Leaf
	keep int // number of leading joins that stay in a leaf
}

func (s *joinSplitter) node(n plan.Node) plan.Node {
	if l, ok := n.(*plan.Leaf); ok && s.splits(l) {
		if l.Aggregate {
			// The leaf outputs partial aggregate states for a MergeAgg further up, for example
			// above a UNION ALL. The Aggregate that replaces the leaf must therefore output partial
			// states too.
			return s.groups(&plan.Aggregate{Partial: true, Out: l.Out}, l)
		}
		return s.rows(l)
	}
	if m, ok := n.(*plan.MergeAgg); ok {
		if l, ok := m.Input.(*plan.Leaf); ok && s.splits(l) {
			return s.groups(&plan.Aggregate{GroupingSets: m.GroupingSets, NumberSets: m.NumberSets, Out: m.Out}, l)
		}
	}
	if s.only != nil {
		return n
	}
	out := plan.CopyWithHints(n)
	s.exprs(out)
	if c, ok := out.(*plan.CTEScan); ok {
		c.CTE = s.cte(c.CTE)
	}
	plan.EachInput(out, func(in *plan.Node) error {
		*in = s.node(*in)
		return nil
	})
	return out
}

func (s *joinSplitter) splits(l *plan.Leaf) bool {
	return l == s.only || s.only == nil && len(l.Joins) > 0
}

// exprs hoists the leaf joins inside the subqueries of an operator's expressions.
func (s *joinSplitter) exprs(n plan.Node) {
	if s.only != nil {
		return
	}
	plan.ReplaceExprs(n, func(e plan.Expr) plan.Expr {
		return plan.RewriteUp(e, func(x plan.Expr) plan.Expr {
			q, ok := x.(*plan.Subquery)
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

func (s *joinSplitter) cte(c *plan.CTE) *plan.CTE {
	if done := s.ctes[c]; done != nil {
		return done
	}
	out := *c
	s.ctes[c] = &out
	for _, part := range []*plan.Node{&out.Plan, &out.Base, &out.Step} {
		if *part != nil {
			*part = s.node(*part)
		}
	}
	return &out
}

// rows returns a plan equivalent to the non-aggregating leaf l, in which the hoisted joins run
// above the leaf.
func (s *joinSplitter) rows(l *plan.Leaf) plan.Node {
	n, at := s.joined(l)
	p := &plan.Project{Input: n, Out: l.Out}
	for _, e := range l.Output {
		p.Exprs = append(p.Exprs, plan.Renumber(e, at))
	}
	s.exprs(p)
	return p
}

// groups moves the aggregation out of the leaf l, so that it runs after the joins that are moved
// out of l. It sets the input, group keys and aggregate calls of a, and returns a.
func (s *joinSplitter) groups(a *plan.Aggregate, l *plan.Leaf) plan.Node {
	n, at := s.joined(l)
	a.Input, a.GroupBy, a.Aggs = n, slices.Clone(l.GroupBy), plan.CopyAggs(l.Aggs)
	plan.ReplaceExprs(a, func(e plan.Expr) plan.Expr { return plan.Renumber(e, at) })
	s.exprs(a)
	return a
}

// joined returns a plan for the joined rows of a leaf, and the new index of each leaf column.
func (s *joinSplitter) joined(l *plan.Leaf) (plan.Node, []int) {
	bare, at := firstJoins(l, s.keep)
	s.exprs(bare)
	for i := range bare.Joins {
		bare.Joins[i].Build = s.node(bare.Joins[i].Build)
	}
	var n plan.Node = bare
	for i := s.keep; i < len(l.Joins); i++ {
		n = s.join(l, i, n, at)
	}
	if l.After == nil {
		return n, at
	}
	f := &plan.Filter{Input: n, Cond: plan.Renumber(l.After, at)}
	s.exprs(f)
	return f, at
}

// firstJoins returns a scan with the filter of l and only the joins l.Joins[:keep]. The scan
// outputs the columns that the rest of l reads. The second result maps their indexes in l.Cols to
// output positions.
func firstJoins(l *plan.Leaf, keep int) (*plan.Leaf, []int) {
	out := &plan.Leaf{
		Table:     l.Table,
		Offline:   l.Offline,
		TableOID:  l.TableOID,
		AsOf:      l.AsOf,
		Temporal:  l.Temporal,
		Sample:    l.Sample,
		Filter:    l.Filter,
		Joins:     slices.Clone(l.Joins[:keep]),
		Limit:     -1,
		Rules:     l.Rules,
		HasPolicy: l.HasPolicy,
	}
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
		out.Output = append(out.Output, &plan.ColRef{Index: place[i], Name: c.Name, Typ: c.Type})
		out.OutNames = append(out.OutNames, c.Name)
		out.Out = append(out.Out, plan.OutCol{Name: c.Name, Type: c.Type})
	}
	out.Filter = plan.Renumber(l.Filter, place)
	for i := range out.Joins {
		j := &out.Joins[i]
		j.Keys = slices.Clone(j.Keys)
		for k := range j.Keys {
			j.Keys[k] = plan.Renumber(j.Keys[k], place)
		}
		j.Residual = plan.Renumber(j.Residual, place)
	}
	return out, at
}

// columnsReadFrom reports which columns of a leaf are read by the given join or anything after it.
func columnsReadFrom(l *plan.Leaf, join int) []bool {
	rest := *l
	rest.Filter, rest.Joins = nil, l.Joins[join:]
	read := make([]bool, len(l.Cols))
	for _, e := range plan.NodeExprs(&rest) {
		plan.Walk(e, func(x plan.Expr) bool {
			if c, ok := x.(*plan.ColRef); ok {
				read[c.Index] = true
			}
			return true
		})
	}
	return read
}

// join converts l.Joins[i] to a standalone Join operator whose probe side is left. The slice at
// maps indexes in l.Cols to output positions, and join adds the entries for the build side's
// columns.
func (s *joinSplitter) join(l *plan.Leaf, i int, left plan.Node, at []int) plan.Node {
	lj := &l.Joins[i]
	width := len(left.Columns())
	out := &plan.Join{Kind: lj.Kind, Left: left, Right: s.node(lj.Build), NullAware: lj.NullAware}
	for c := range l.Cols {
		if l.Cols[c].Join == uint32(i+1) {
			at[c] = width + int(l.Cols[c].BuildCol)
		}
	}
	for k, e := range lj.Keys {
		out.LeftKeys = append(out.LeftKeys, plan.Renumber(e, at))
		out.RightKeys = append(out.RightKeys, plan.ColumnRef(out.Right, lj.BuildKeys[k]))
	}
	out.Residual = plan.Renumber(lj.Residual, at)
	out.Out = slices.Clone(left.Columns())
	if lj.Kind == plan.JoinInner || lj.Kind == plan.JoinLeft {
		out.Out = append(out.Out, out.Right.Columns()...)
	}
	s.exprs(out)
	return out
}
