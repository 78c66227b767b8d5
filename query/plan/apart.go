package plan

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// GroupColumn returns the index in Cols of the table column that group key i is, or is equi-joined
// to. It returns -1 if there is none.
func (l *Leaf) GroupColumn(i int) int { return l.ownColumn(l.GroupBy[i]) }

// SplitByRanges splits the leaf for partition-wise aggregation. common reads the rows whose column
// col is inside one of the ranges, and own reads the rest. col must be an integer column without
// NULLs.
func (l *Leaf) SplitByRanges(col int, ranges []Interval) (own, common *Leaf, err error) {
	c := comparer{ref: &ColRef{Index: col, Name: l.Cols[col].Name, Typ: l.Cols[col].Type}}
	rest, within := l.Filter, []Expr(nil)
	for _, r := range ranges {
		if r.Min == r.Max {
			rest = addConjunct(rest, c.with("<>", r.Min))
			within = append(within, c.with("=", r.Min))
			continue
		}
		rest = addConjunct(rest, &Or{Args: []Expr{c.with("<", r.Min), c.with(">", r.Max)}})
		within = append(within, &And{Args: []Expr{c.with(">=", r.Min), c.with("<=", r.Max)}})
	}
	a, b := *l, *l
	a.Of, b.Of = l.Planned(), l.Planned()
	a.Filter, b.Filter = rest, addConjunct(l.Filter, oneOf(within))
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
	f, err := resolveExact(op, exprTypes(args), fn.Postgres)
	if err != nil {
		c.err = err
	}
	return &Call{Fn: f, Args: args, Typ: schema.Bool}
}
