package fragcodec

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/window"
)

func (enc *encoder) window(n *plan.Window) {
	enc.byte(tagWindow)
	enc.node(n.Input)
	enc.uvarint(uint64(len(n.Calls)))
	for i := range n.Calls {
		enc.windowCall(&n.Calls[i])
	}
	if enc.bool(n.Top != nil); n.Top != nil {
		enc.uvarint(uint64(n.Top.Call))
		enc.varint(n.Top.Limit)
	}
}

func (enc *encoder) windowCall(c *plan.WindowCall) {
	enc.string(c.Func)
	enc.exprs(c.Args)
	enc.bool(c.IgnoreNulls)
	enc.exprs(c.PartitionBy)
	enc.keys(c.OrderBy)
	enc.typ(c.Typ)
	enc.byte(byte(c.Frame.Mode))
	for _, b := range []plan.FrameBound{c.Frame.Start, c.Frame.End} {
		enc.byte(byte(b.Kind))
		enc.optional(b.Offset)
		enc.optional(b.At)
	}
	enc.byte(byte(c.Frame.Exclude))
	enc.optional(c.Frame.Key)
	if c.Agg == nil {
		enc.aggs(nil)
	} else {
		enc.aggs([]plan.AggCall{*c.Agg})
	}
}

func (d *decoder) window() plan.Node {
	n := &plan.Window{Input: d.input()}
	for range d.length(8) {
		n.Calls = append(n.Calls, d.windowCall())
	}
	if d.bool() {
		n.Top = &plan.WindowTop{Call: int(d.uint32()), Limit: d.varint()}
	}
	if len(n.Calls) == 0 || n.Top != nil && n.Top.Call >= len(n.Calls) {
		d.fail("invalid window operator with %d calls", len(n.Calls))
	}
	if d.err != nil {
		return invalidNode
	}
	n.Out = slices.Clone(n.Input.Columns())
	for i := range n.Calls {
		n.Out = append(n.Out, plan.OutCol{Type: n.Calls[i].Typ})
	}
	return n
}

func (d *decoder) windowCall() plan.WindowCall {
	c := plan.WindowCall{Func: d.string(), Args: d.exprs(), IgnoreNulls: d.bool(), PartitionBy: d.exprs(), OrderBy: d.keys(), Typ: d.typ()}
	c.Frame = plan.WindowFrame{Mode: window.Mode(d.byte()), Start: d.frameBound(), End: d.frameBound(), Exclude: window.Exclude(d.byte()), Key: d.optional()}
	aggs := d.aggs()
	if len(aggs) > 0 {
		c.Agg = &aggs[0]
	}
	if d.err == nil && (len(aggs) > 1 || !hasValidArguments(&c) || !hasValidFrame(&c)) {
		d.fail("this release does not support window function %s with these arguments and this frame", c.Func)
	}
	return c
}

func (d *decoder) frameBound() plan.FrameBound {
	return plan.FrameBound{Kind: window.Bound(d.byte()), Offset: d.optional(), At: d.optional()}
}

func hasValidArguments(c *plan.WindowCall) bool {
	if a := c.Agg; a != nil {
		return len(a.Args) <= len(a.Spec.Args) && (a.Filter == nil || a.Filter.Type() == schema.Bool)
	}
	if !window.Exists(c.Func) {
		return false
	}
	_, _, ok := window.Resolve(c.Func, plan.ExprTypes(c.Args))
	return ok
}

func hasValidFrame(c *plan.WindowCall) bool {
	f := &c.Frame
	for _, b := range []plan.FrameBound{f.Start, f.End} {
		hasOffset := b.Kind == window.Preceding || b.Kind == window.Following
		if b.Kind > window.UnboundedFollowing || hasOffset != (b.Offset != nil) || hasOffset && f.Mode == window.Range && f.Key == nil {
			return false
		}
	}
	return f.Mode <= window.Groups && f.Exclude <= window.ExcludeTies && (f.Key == nil || len(c.OrderBy) > 0)
}
