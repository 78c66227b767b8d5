package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// Work above a UNION ALL of tables is pushed into each leaf, as for a single table. Servers then
// send partial groups or top rows instead of all rows.

// inLeaves returns n with each table scan replaced by the result of f. n must be a scan without
// aggregation, ORDER BY or LIMIT, or a UNION ALL of such scans. Otherwise, or if f returns nil,
// inLeaves returns nil.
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

// probeLeaves returns the number of table scans into which a join with probe side n can be pushed:
// 1 for a plain scan, one per branch for a UNION ALL of plain scans, and 0 if the join must run on
// the broker.
func (p *planner) probeLeaves(n plan.Node) int {
	switch {
	case plan.IsPlainScan(n):
		return 1
	case p.rules.Enabled(optrule.JoinIntoUnion):
		return len(plan.UnionLeaves(n, p.rules))
	}
	return 0
}

// fitsInLeaves reports whether a build side is small enough to broadcast to that many leaves. Each
// branch of a union builds its own hash table, which must cost less than joining on the broker.
func fitsInLeaves(leaves int, probeRows, buildRows float64) bool {
	if leaves <= 1 {
		return leaves == 1 && buildRows <= maxBuildRows
	}
	return buildRows <= mediumTable && float64(leaves)*buildRows*costBuild <= probeRows*costBroker
}

// sharedBuildSide wraps a build side in a CTE, so that all branches of a union join the same rows
// even if the plan is volatile or its table is ingesting.
func sharedBuildSide(build plan.Node) plan.Node {
	c := &plan.CTE{Name: "build", Plan: build, Out: build.Columns()}
	c.Original = c
	return &plan.CTEScan{CTE: c, Out: c.Out}
}

// filterUnion pushes cond into each scan of a UNION ALL of plain scans, or returns nil if it
// cannot. A predicate that can raise an error is not pushed, because a scan may be subject to a
// row policy.
func (p *planner) filterUnion(n plan.Node, cond plan.Expr) plan.Node {
	if plan.IsPlainScan(n) {
		return nil
	}
	return p.inLeaves(n, func(l *plan.Leaf) *plan.Leaf {
		if !fitsOverLeaf(l, cond) {
			return nil
		}
		out := *l
		for _, c := range plan.Conjuncts(plan.OverLeaf(l, cond)) {
			switch {
			case slices.ContainsFunc(plan.Conjuncts(l.Filter), func(e plan.Expr) bool { return plan.SameExpr(e, c) }):
			case !norm.LeafSafe(c, p.dialect) || !rls.Leakproof(c, norm.FoldsAtBind):
				return nil
			case len(l.Joins) > 0:
				out.After = plan.AddConjunct(out.After, c)
			default:
				out.Filter = plan.AddConjunct(out.Filter, c)
			}
		}
		return &out
	})
}

// withDuplicates turns a UNION into UNION ALL, and returns any other operator unchanged.
func withDuplicates(n plan.Node) plan.Node {
	u, ok := n.(*plan.SetOp)
	if !ok || u.Kind != plan.SetUnion {
		return n
	}
	all := *u
	all.All = true
	return &all
}
