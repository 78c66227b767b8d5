package plan

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// timeColumn returns the index of the time column in the leaf, -1 for none.
func timeColumn(l *Leaf) int {
	if l.Table == nil || l.Table.Config == nil || l.Table.Schema == nil {
		return -1
	}
	f := l.Table.Schema.Index(l.Table.Config.TimeColumn)
	if f < 0 {
		return -1
	}
	for i := range l.Cols {
		c := &l.Cols[i]
		if c.ID == l.Table.Schema.Fields[f].ID && c.Pseudo == "" {
			if k := c.Type.Kind(); k == schema.KindInt64 || k == schema.KindInt32 {
				return i
			}
		}
	}
	return -1
}

// span is an inclusive interval.
type span struct{ from, to int64 }

var unboundedSpan = span{math.MinInt64, math.MaxInt64}

// spanOf returns the bounds that predicate e implies for column i. The bounds may be wider than
// necessary.
func spanOf(e Expr, i int) span {
	switch e := e.(type) {
	case *And:
		s := unboundedSpan
		for _, a := range e.Args {
			t := spanOf(a, i)
			s = span{max(s.from, t.from), min(s.to, t.to)}
		}
		return s
	case *Or:
		s := span{math.MaxInt64, math.MinInt64}
		for _, a := range e.Args {
			t := spanOf(a, i)
			s = span{min(s.from, t.from), max(s.to, t.to)}
		}
		return s
	case *In:
		if c, ok := e.Arg.(*ColRef); ok && c.Index == i && !e.Negated && SameOrder(c.Typ, e.List.Type) {
			return spanOfList(e.List)
		}
	case *Call:
		return spanOfCall(e, i)
	}
	return unboundedSpan
}

func spanOfList(list *column.Vector) span {
	s := span{math.MaxInt64, math.MinInt64}
	for k := range list.N {
		v := list.Value(k).I
		s = span{min(s.from, v), max(s.to, v)}
	}
	return s
}

func spanOfCall(e *Call, i int) span {
	if len(e.Args) != 2 {
		return unboundedSpan
	}
	c, isCol := e.Args[0].(*ColRef)
	k, isConst := e.Args[1].(*Const)
	if !isCol || !isConst || c.Index != i || !SameOrder(c.Typ, k.Value.Type) {
		return unboundedSpan
	}
	v := k.Value.I
	nothing := span{math.MaxInt64, math.MinInt64}
	switch {
	case k.Value.Null && IsComparison(e.Fn.Name):
		return nothing
	case e.Fn.Name == "=":
		return span{v, v}
	case e.Fn.Name == "<=":
		return span{math.MinInt64, v}
	case e.Fn.Name == ">=":
		return span{v, math.MaxInt64}
	case e.Fn.Name == "<" && v == math.MinInt64, e.Fn.Name == ">" && v == math.MaxInt64:
		return nothing
	case e.Fn.Name == "<":
		return span{math.MinInt64, v - 1}
	case e.Fn.Name == ">":
		return span{v + 1, math.MaxInt64}
	}
	return unboundedSpan
}
