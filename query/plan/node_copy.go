package plan

import "slices"

// CopyNode returns a copy of an operator whose expression slots can be overwritten. Inputs are
// shared. It clears the pushdown hints Leaf.First, MergeAgg.Pushdown and Window.Top, which must be
// derived again.
func CopyNode(n Node) Node {
	switch n := n.(type) {
	case *Leaf:
		c := *n
		c.Output, c.GroupBy, c.OrderBy = slices.Clone(n.Output), slices.Clone(n.GroupBy), slices.Clone(n.OrderBy)
		c.Aggs = CopyAggs(n.Aggs)
		c.First, c.Temporal = nil, n.Temporal.Clone()
		c.Joins = slices.Clone(n.Joins)
		for i := range c.Joins {
			c.Joins[i].Keys = slices.Clone(n.Joins[i].Keys)
		}
		return &c
	case *MergeAgg:
		c := *n
		c.Pushdown = AllGroups()
		return &c
	case *Aggregate:
		c := *n
		c.GroupBy, c.Aggs = slices.Clone(n.GroupBy), CopyAggs(n.Aggs)
		return &c
	case *Filter:
		c := *n
		return &c
	case *Project:
		c := *n
		c.Exprs = slices.Clone(n.Exprs)
		return &c
	case *Sort:
		c := *n
		c.Keys = slices.Clone(n.Keys)
		return &c
	case *Limit:
		c := *n
		return &c
	case *Distinct:
		c := *n
		c.On = slices.Clone(n.On)
		return &c
	case *Join:
		c := *n
		c.LeftKeys, c.RightKeys = slices.Clone(n.LeftKeys), slices.Clone(n.RightKeys)
		if n.Asof != nil {
			a := *n.Asof
			c.Asof = &a
		}
		return &c
	case *SetOp:
		c := *n
		return &c
	case *Values:
		c := *n
		c.Rows = make([][]Expr, len(n.Rows))
		for i, r := range n.Rows {
			c.Rows[i] = slices.Clone(r)
		}
		return &c
	case *VirtualScan:
		c := *n
		return &c
	case *FunctionScan:
		c := *n
		call := *n.Call
		call.Args = slices.Clone(n.Call.Args)
		c.Call = &call
		return &c
	case *CTEScan:
		c := *n
		return &c
	case *GapFill:
		c := *n
		c.Bounds = slices.Clone(n.Bounds)
		return &c
	case *Gather:
		c := *n
		return &c
	case *DivideStates:
		c := *n
		return &c
	case *Materialize:
		c := *n
		c.Keys, c.Values = slices.Clone(n.Keys), slices.Clone(n.Values)
		return &c
	case *Scatter:
		c := *n
		return &c
	case *Redistribute:
		c := *n
		c.Keys, c.SampleKeys = slices.Clone(n.Keys), slices.Clone(n.SampleKeys)
		return &c
	case *RangePartition:
		c := *n
		c.Keys = slices.Clone(n.Keys)
		return &c
	case *Window:
		c := *n
		c.Top = nil
		c.Calls = slices.Clone(n.Calls)
		for i := range c.Calls {
			c.Calls[i] = n.Calls[i].clone()
		}
		return &c
	}
	return n
}

// CopyWithHints is like CopyNode, but preserves the pushdown hints.
func CopyWithHints(n Node) Node {
	out := CopyNode(n)
	switch out := out.(type) {
	case *Leaf:
		out.First = n.(*Leaf).First
	case *MergeAgg:
		out.Pushdown = n.(*MergeAgg).Pushdown
	case *Window:
		out.Top = n.(*Window).Top
	}
	return out
}

// CopyAggs returns copies of aggregate calls whose expressions can be replaced.
func CopyAggs(aggs []AggCall) []AggCall {
	out := slices.Clone(aggs)
	for i := range out {
		out[i].Args, out[i].Params, out[i].OrderBy = slices.Clone(out[i].Args), slices.Clone(out[i].Params), slices.Clone(out[i].OrderBy)
	}
	return out
}
