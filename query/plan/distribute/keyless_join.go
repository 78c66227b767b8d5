package distribute

import (
	"github.com/alluviumdb/alluvium/query/plan"
)

// broadcastPreserved places a join without keys that returns the unmatched rows of its small left input, or tests
// them for a match, such as a calendar that is left-joined with events. left and right are placements of its inputs.
//
// The right rows stay where they are, and every server gets the left rows. No server knows whether a left row has a
// match elsewhere, so each reports the rows that it has matched, and an equi-join finds the others:
//
//	l LEFT JOIN r  =  (l JOIN r) UNION ALL (l ANTI JOIN matched)
//	l FULL JOIN r  =  (l RIGHT JOIN r) UNION ALL (l ANTI JOIN matched)
//	l SEMI JOIN r  =  l SEMI JOIN matched, and likewise for ANTI JOIN
func (d *distributor) broadcastPreserved(n *plan.Join, left, right *placement) []*placement {
	keys := exactKeys(leftOperands(n))
	if len(keys) == 0 || d.servers < 2 || d.opt.HidesAboveScans || left.rows > right.rows {
		return nil
	}
	// Both inputs are computed once, so that all joins see the same rows.
	l, leftCost := n.Left, 0.0
	if !d.isConstant(l) {
		l, leftCost = d.asCTE("left rows", left)
	}
	r, rightCost := n.Right, 0.0
	if n.Kind == plan.JoinLeft || n.Kind == plan.JoinFull {
		r, rightCost = d.asCTE("right rows", right)
		right = d.onServers(r)[0]
	}
	// onEachServer joins all left rows with the right rows of each server.
	onEachServer := func(kind plan.JoinKind, rows float64) plan.Node {
		everywhere := d.broadcast(l, d.onServers(l))
		if everywhere == nil {
			return nil
		}
		join := newJoin(kind, l, r)
		join.Residual = n.Residual
		d.fixPlacement(join, d.place(join, rows, everywhere, right))
		return join
	}
	matched := onEachServer(plan.JoinSemi, left.rows*d.servers)
	if matched == nil {
		return nil
	}
	test := newJoin(plan.JoinAnti, l, matched)
	test.LeftKeys, test.RightKeys = nullSafe(keys), nullSafe(keys)
	if n.Mark {
		test.AddMark()
	}
	var whole plan.Node = test
	switch n.Kind {
	case plan.JoinSemi:
		test.Kind = plan.JoinSemi
	case plan.JoinLeft:
		whole = withUnmatched(onEachServer(plan.JoinInner, d.rows(n)), test, n.Out)
	case plan.JoinFull:
		whole = withUnmatched(onEachServer(plan.JoinRight, d.rows(n)), test, n.Out)
	}
	return withCost(d.onServers(whole), leftCost+rightCost)
}

// leftOperands returns the left columns that the condition of n reads. It returns nil unless n has no keys, and
// left rows that are identical in these columns have the same matches.
func leftOperands(n *plan.Join) (columns []plan.Expr) {
	if len(n.LeftKeys) > 0 || n.Asof != nil || n.Residual == nil {
		return nil
	}
	exact := true
	plan.Walk(n.Residual, func(e plan.Expr) bool {
		exact = exact && !isSubquery(e) && !plan.IsVolatileCall(e)
		if c, ok := e.(*plan.ColRef); ok && c.Index < len(n.Left.Columns()) && positions([]plan.Expr{c}, columns) == nil {
			columns = append(columns, c)
		}
		return exact
	})
	if !exact {
		return nil
	}
	return columns
}

// withUnmatched returns the rows of pairs, and those of unmatched with NULL in the remaining columns of out.
func withUnmatched(pairs, unmatched plan.Node, out []plan.OutCol) plan.Node {
	padded := append(plan.ColumnRefs(unmatched), nullsLike(plan.ColumnRefs(pairs)[len(unmatched.Columns()):])...)
	return &plan.SetOp{Kind: plan.SetUnion, All: true, Left: pairs, Right: project(unmatched, padded), Out: out}
}
