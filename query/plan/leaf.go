package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// GroupColumn traces group key i to a column of the scanned table, either directly or through an
// inner equi-join. It returns the column's index in Cols, or -1 if there is no such column.
func (l *Leaf) GroupColumn(i int) int { return l.scannedColumn(l.GroupBy[i]) }

// SplitByRanges returns two copies of the scan: common reads the rows whose column col is inside
// one of the ranges, and own reads the rest. The broker uses it to separate the groups that span
// several servers (common) from those that one server can aggregate alone (own). col must be an
// integer column without NULLs.
func (l *Leaf) SplitByRanges(col int, ranges []Interval) (own, common *Leaf, err error) {
	c := comparer{ref: &ColRef{Index: col, Name: l.Cols[col].Name, Typ: l.Cols[col].Type}}
	rest, within := l.Filter, []Expr(nil)
	for _, r := range ranges {
		if r.Min == r.Max {
			rest = AddConjunct(rest, c.with("<>", r.Min))
			within = append(within, c.with("=", r.Min))
			continue
		}
		rest = AddConjunct(rest, &Or{Args: []Expr{c.with("<", r.Min), c.with(">", r.Max)}})
		within = append(within, &And{Args: []Expr{c.with(">=", r.Min), c.with("<=", r.Max)}})
	}
	a, b := *l, *l
	a.Of, b.Of = l.Planned(), l.Planned()
	a.Filter, b.Filter = rest, AddConjunct(l.Filter, oneOf(within))
	return &a, &b, c.err
}

func oneOf(list []Expr) Expr {
	if len(list) == 1 {
		return list[0]
	}
	return &Or{Args: list}
}

// comparer builds comparisons of a column with integer constants.
type comparer struct {
	ref *ColRef
	err error
}

func (c *comparer) with(op string, x int64) Expr {
	args := []Expr{c.ref, &Const{Value: column.IntValue(c.ref.Typ, x)}}
	f, err := ResolveExact(op, ExprTypes(args), fn.Postgres)
	if err != nil {
		c.err = err
	}
	return &Call{Fn: f, Args: args, Typ: schema.Bool}
}

// OverLeaf rewrites an expression over a leaf's output into an expression over leaf.Cols, by
// inlining the Output expressions.
func OverLeaf(leaf *Leaf, e Expr) Expr {
	return Rewrite(e, func(x Expr) Expr {
		if c, ok := x.(*ColRef); ok {
			return leaf.Output[c.Index]
		}
		return x
	})
}

// IsPlainScan reports whether n is a Leaf without aggregation, ORDER BY or LIMIT, so that more
// operators can be pushed down into it.
func IsPlainScan(n Node) bool {
	l, ok := n.(*Leaf)
	return ok && !l.Aggregate && l.Limit < 0 && len(l.OrderBy) == 0
}

// DropUnread removes the columns of a leaf that none of its expressions reads.
func (l *Leaf) DropUnread() {
	read := make([]bool, len(l.Cols))
	for _, e := range NodeExprs(l) {
		Walk(e, func(x Expr) bool {
			if c, ok := x.(*ColRef); ok {
				read[c.Index] = true
			}
			return true
		})
	}
	at := make([]int, len(l.Cols))
	var cols []LeafCol
	for i, c := range l.Cols {
		at[i] = len(cols)
		if read[i] {
			cols = append(cols, c)
		}
	}
	if len(cols) == len(l.Cols) {
		return
	}
	own := CopyNode(l).(*Leaf)
	ReplaceExprs(own, func(e Expr) Expr { return Renumber(e, at) })
	own.Cols = cols
	*l = *own
}

// UnionLeaves returns the branches of a UNION ALL if all are plain scans with the same column
// types, and nil otherwise.
func UnionLeaves(n Node, rules optrule.Config) []*Leaf {
	u, ok := n.(*SetOp)
	if !ok || u.Kind != SetUnion || !u.All || !rules.Enabled(optrule.PushIntoUnion) {
		return nil
	}
	var out []*Leaf
	for _, in := range u.Inputs() {
		part := UnionLeaves(in, rules)
		if l, ok := in.(*Leaf); ok && IsPlainScan(l) {
			part = []*Leaf{l}
		}
		if part == nil || !slices.EqualFunc(in.Columns(), u.Out, func(a, b OutCol) bool { return a.Type == b.Type }) {
			return nil
		}
		out = append(out, part...)
	}
	return out
}

// FinishedColumns returns the output columns of an aggregating leaf after final aggregation: the
// group keys, followed by the result of each aggregate.
func FinishedColumns(l *Leaf) []LeafCol {
	var out []LeafCol
	for _, e := range l.GroupBy {
		out = append(out, LeafCol{Type: e.Type()})
	}
	for i := range l.Aggs {
		out = append(out, LeafCol{Type: l.Aggs[i].Spec.ResultType()})
	}
	return out
}

// LeafColumns returns the output columns of a leaf. They are named by OutNames, if present.
func LeafColumns(l *Leaf) []OutCol {
	var out []OutCol
	add := func(t schema.Type) {
		c := OutCol{Type: t}
		if len(out) < len(l.OutNames) {
			c.Name = l.OutNames[len(out)]
		}
		out = append(out, c)
	}
	if !l.Aggregate {
		for _, e := range l.Output {
			add(e.Type())
		}
		return out
	}
	for _, e := range l.GroupBy {
		add(e.Type())
	}
	for i := range l.Aggs {
		for _, t := range l.Aggs[i].Spec.StateTypes() {
			add(t)
		}
	}
	return out
}
