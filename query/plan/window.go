package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/window"
)

// Window adds one column per call to its input. The order of its rows is unspecified.
type Window struct {
	Input Node
	Calls []WindowCall
	// Top, if set, allows the operator to drop all but the top N rows of each window partition, as
	// for a filter row_number() <= N.
	Top *WindowTop
	Out []OutCol
}

// WindowCall is a call of a window function: an aggregate if Agg is set, and otherwise a function
// of package window, such as rank or lag.
type WindowCall struct {
	Func        string
	Args        []Expr // arguments of a non-aggregate function
	IgnoreNulls bool
	Agg         *AggCall
	PartitionBy []Expr
	OrderBy     []SortKey
	Frame       WindowFrame
	Typ         schema.Type
}

// WindowFrame is the frame of a window function.
type WindowFrame struct {
	Mode       window.Mode
	Start, End FrameBound
	Exclude    window.Exclude
	// Key is the ORDER BY expression of a RANGE frame with offsets, cast to the type in which the
	// offsets are added.
	Key Expr
}

// FrameBound is the start or the end of a window frame.
type FrameBound struct {
	Kind window.Bound
	// Offset is the distance of PRECEDING or FOLLOWING, otherwise nil.
	Offset Expr
	// At computes the boundary value of a RANGE frame, that is, the sort key plus or minus Offset.
	// It is nil for integers and floats, for which the executor computes the boundary itself to
	// avoid overflow.
	At Expr
}

// DefaultFrame is RANGE BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW.
var DefaultFrame = WindowFrame{End: FrameBound{Kind: window.CurrentRow}}

// eachSlot calls f with a pointer to each expression, including nil ones.
func (c *WindowCall) eachSlot(f func(*Expr)) {
	list := func(l []Expr) {
		for i := range l {
			f(&l[i])
		}
	}
	keys := func(l []SortKey) {
		for i := range l {
			f(&l[i].Expr)
		}
	}
	list(c.Args)
	if a := c.Agg; a != nil {
		list(a.Args)
		list(a.Params)
		f(&a.Filter)
		keys(a.OrderBy)
	}
	list(c.PartitionBy)
	keys(c.OrderBy)
	for _, e := range []*Expr{&c.Frame.Key, &c.Frame.Start.Offset, &c.Frame.Start.At, &c.Frame.End.Offset, &c.Frame.End.At} {
		f(e)
	}
}

// EachExpr calls f for the expressions of a window call.
func (c *WindowCall) EachExpr(f func(Expr)) {
	c.eachSlot(func(e *Expr) {
		if *e != nil {
			f(*e)
		}
	})
}

// SameOrder reports whether two calls see the rows in the same order.
func (c *WindowCall) SameOrder(o *WindowCall) bool {
	return EqualLists(c.PartitionBy, o.PartitionBy) && equalKeys(c.OrderBy, o.OrderBy)
}

// clone copies the call and the slices of its expressions.
func (c *WindowCall) clone() WindowCall {
	out := *c
	out.Args = slices.Clone(c.Args)
	if c.Agg != nil {
		out.Agg = &CopyAggs([]AggCall{*c.Agg})[0]
	}
	out.PartitionBy, out.OrderBy = slices.Clone(c.PartitionBy), slices.Clone(c.OrderBy)
	return out
}

// Rewritten returns the call with f applied to its expressions.
func (c *WindowCall) Rewritten(f func(Expr) Expr) (WindowCall, bool) {
	out, changed := c.clone(), false
	out.eachSlot(func(e *Expr) {
		if *e == nil {
			return
		}
		x := f(*e)
		changed = changed || x != *e
		*e = x
	})
	return out, changed
}

// SameCall reports whether two calls compute the same function over the same window.
func (c *WindowCall) SameCall(o *WindowCall) bool {
	if c.Func != o.Func || c.IgnoreNulls != o.IgnoreNulls || (c.Agg == nil) != (o.Agg == nil) || c.Agg != nil && !EqualAgg(c.Agg, o.Agg) {
		return false
	}
	return EqualLists(c.Args, o.Args) && c.SameOrder(o) && c.Frame.equal(&o.Frame)
}

func (f *WindowFrame) equal(o *WindowFrame) bool {
	same := func(a, b FrameBound) bool { return a.Kind == b.Kind && SameExpr(a.Offset, b.Offset) }
	return f.Mode == o.Mode && f.Exclude == o.Exclude && same(f.Start, o.Start) && same(f.End, o.End)
}

// WindowTop allows a Window to drop the rows for which the ranking function Calls[Call] exceeds
// Limit.
type WindowTop struct {
	Call  int
	Limit int64
}

// PartitionTopN allows a leaf to return only the first Rows rows by OrderBy of each partition, plus
// their peers if Ties is set. The expressions refer to Leaf.Cols.
type PartitionTopN struct {
	PartitionBy []Expr
	OrderBy     []SortKey
	Rows        int64
	Ties        bool
}

// MaxPartitionTopN is the largest PartitionTopN.Rows.
const MaxPartitionTopN = 1000
