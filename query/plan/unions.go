package plan

import "slices"

// What is asked of a UNION ALL of tables is moved into their leaves, as it would be for one table:
// servers then send groups, or their first rows, in the place of all rows.

// unionLeaves returns the leaves whose rows an operator gives one after the other, each of which can take more
// work; nil if it is anything else.
func unionLeaves(n Node, rules ruleConfig) []*Leaf {
	u, ok := n.(*SetOp)
	if !ok || u.Kind != SetUnion || !u.All || !rules.enabled(rulePushIntoUnion) {
		return nil
	}
	var out []*Leaf
	for _, in := range u.Inputs() {
		part := unionLeaves(in, rules)
		if l, ok := in.(*Leaf); ok && fusable(l) && len(l.Joins) == 0 {
			part = []*Leaf{l}
		}
		if part == nil || !slices.EqualFunc(in.Columns(), u.Out, func(a, b OutCol) bool { return a.Type == b.Type }) {
			return nil
		}
		out = append(out, part...)
	}
	return out
}

// inLeaves returns what f makes of an operator that is a leaf of plain rows, or the UNION ALL of what it makes of
// each of such leaves. It is nil for other operators, and if f gives nil.
func (p *planner) inLeaves(n Node, f func(*Leaf) *Leaf) Node {
	leaves := unionLeaves(n, p.rules)
	if fusable(n) {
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
