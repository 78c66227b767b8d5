package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
)

// Work above a UNION ALL of tables is pushed into each leaf, as for a single table. Servers then
// send partial groups or top rows instead of all rows.

// inLeaves applies f to a plain scan, or to each branch of a UNION ALL of plain scans. It returns
// nil for other operators, or if f returns nil.
func (p *planner) inLeaves(n plan.Node, f func(*plan.Leaf) *plan.Leaf) plan.Node {
	leaves := plan.UnionLeaves(n, p.rules)
	if plan.IsPlainScan(n) {
		leaves = []*plan.Leaf{n.(*plan.Leaf)}
	}
	var out plan.Node
	for _, l := range leaves {
		switch l = f(l); {
		case l == nil:
			return nil
		case out == nil:
			out = l
		default:
			out = &plan.SetOp{Kind: plan.SetUnion, All: true, Left: out, Right: l, Out: slices.Clone(l.Out)}
		}
	}
	return out
}
