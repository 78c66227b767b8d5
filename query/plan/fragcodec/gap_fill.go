package fragcodec

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
)

func (enc *encoder) gapFill(n *plan.GapFill) {
	enc.byte(tagGapFill)
	enc.node(n.Input)
	if enc.bool(n.Times != nil); n.Times != nil {
		enc.node(n.Times)
	}
	enc.uvarint(uint64(n.Time))
	enc.uvarint(uint64(len(n.Series)))
	for _, k := range n.Series {
		enc.uvarint(uint64(k))
	}
	enc.expr(n.Width)
	for _, e := range []plan.Expr{n.Zone, n.Origin, n.From, n.To} {
		enc.optional(e)
	}
	enc.uvarint(uint64(len(n.Bounds)))
	for _, b := range n.Bounds {
		enc.string(b.Op)
		enc.expr(b.Value)
	}
}

func (d *decoder) gapFill() plan.Node {
	n := &plan.GapFill{Input: d.node()}
	if d.bool() {
		n.Times = d.node()
	}
	n.Time = int(d.uint32())
	for range d.length(1) {
		n.Series = append(n.Series, int(d.uint32()))
	}
	d.cols = nil
	n.Width, n.Zone, n.Origin, n.From, n.To = d.expr(), d.optional(), d.optional(), d.optional(), d.optional()
	for range d.length(2) {
		n.Bounds = append(n.Bounds, plan.TimeBound{Op: d.string(), Value: d.expr()})
	}
	cols := n.Columns()
	if d.err != nil || slices.Max(append(slices.Clip(n.Series), n.Time)) >= len(cols) || !isIntegerKind(cols[n.Time].Type) ||
		n.Times != nil && !plan.SameTypes(n.Times.Columns(), cols[n.Time:n.Time+1]) {
		d.fail("invalid columns for gap filling")
		return invalidNode
	}
	return n
}
