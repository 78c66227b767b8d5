package plan

import "slices"

// Work above a UNION ALL of tables is pushed into each leaf, as for a single table. Servers then
// send partial groups or top rows instead of all rows.

// unionLeaves returns the branches of a UNION ALL if all are plain scans with the same column
// types, and nil otherwise.
func unionLeaves(n Node, rules ruleConfig) []*Leaf {
	u, ok := n.(*SetOp)
	if !ok || u.Kind != SetUnion || !u.All || !rules.enabled(rulePushIntoUnion) {
		return nil
	}
	var out []*Leaf
	for _, in := range u.Inputs() {
		part := unionLeaves(in, rules)
		if l, ok := in.(*Leaf); ok && isPlainScan(l) && len(l.Joins) == 0 {
			part = []*Leaf{l}
		}
		if part == nil || !slices.EqualFunc(in.Columns(), u.Out, func(a, b OutCol) bool { return a.Type == b.Type }) {
			return nil
		}
		out = append(out, part...)
	}
	return out
}

// inLeaves applies f to a plain scan, or to each branch of a UNION ALL of plain scans. It returns
// nil for other operators, or if f returns nil.
func (p *planner) inLeaves(n Node, f func(*Leaf) *Leaf) Node {
	leaves := unionLeaves(n, p.rules)
	if isPlainScan(n) {
		leaves = []*Leaf{n.(*Leaf)}
	}
	var out Node
	for _, l := range leaves {
		switch l = f(l); {
		case l == nil:
			return nil
		case out == nil:
			out = l
		default:
			out = &SetOp{Kind: SetUnion, All: true, Left: out, Right: l, Out: slices.Clone(l.Out)}
		}
	}
	return out
}
