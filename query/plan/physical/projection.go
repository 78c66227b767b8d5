package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// project adds a projection. It is pushed into leaves if possible, and omitted if it is the
// identity.
func (p *planner) project(n plan.Node, exprs []plan.Expr, out []plan.OutCol) plan.Node {
	if fused := p.inLeaves(n, func(l *plan.Leaf) *plan.Leaf { return p.leafProject(l, exprs, out) }); fused != nil {
		return fused
	}
	if isIdentity(exprs, n.Columns()) && renameColumns(n, out) {
		return n
	}
	return &plan.Project{Input: n, Exprs: exprs, Out: out}
}

// leafProject pushes a projection into a leaf. It returns nil if an expression must be evaluated on
// the broker.
func (p *planner) leafProject(leaf *plan.Leaf, exprs []plan.Expr, out []plan.OutCol) *plan.Leaf {
	l := *leaf
	l.Output, l.Out, l.OutNames = make([]plan.Expr, len(exprs)), out, nil
	for i, e := range exprs {
		if !fitsOverLeaf(leaf, e) {
			return nil
		}
		if l.Output[i] = plan.OverLeaf(leaf, e); !norm.LeafSafe(l.Output[i], p.dialect) {
			return nil
		}
	}
	for _, c := range out {
		l.OutNames = append(l.OutNames, c.Name)
	}
	return &l
}

// isIdentity reports whether exprs select all columns in order.
func isIdentity(exprs []plan.Expr, cols []plan.OutCol) bool {
	if len(exprs) != len(cols) {
		return false
	}
	for i, e := range exprs {
		if c, ok := e.(*plan.ColRef); !ok || c.Index != i {
			return false
		}
	}
	return true
}

// renameColumns replaces the output columns of an unshared operator. It reports false if the
// operator does not support that.
func renameColumns(n plan.Node, out []plan.OutCol) bool {
	switch n := n.(type) {
	case *plan.MergeAgg:
		n.Out = out
	case *plan.Aggregate:
		n.Out = out
	case *plan.Join:
		n.Out = out
	case *plan.VirtualScan:
		n.Out = out
	case *plan.FunctionScan:
		n.Out = out
	case *plan.CTEScan:
		n.Out = out
	default:
		return false
	}
	return true
}

// dropColumns keeps the first k columns.
func dropColumns(n plan.Node, k int) plan.Node {
	cols := n.Columns()
	if len(cols) == k {
		return n
	}
	pr := &plan.Project{Input: n, Out: slices.Clone(cols[:k])}
	for i := range k {
		pr.Exprs = append(pr.Exprs, plan.ColumnRef(n, i))
	}
	return pr
}

// fitsOverLeaf reports whether inlining the leaf's output expressions into e (plan.OverLeaf) would
// add at most logical.MaxCopiedNodes nodes.
func fitsOverLeaf(leaf *plan.Leaf, e plan.Expr) bool {
	added := 0
	return !plan.Contains(e, func(x plan.Expr) bool {
		// Count the nodes that inlining adds for each column reference inside e. If e is itself a
		// column reference, it becomes an existing output expression, which does not count as
		// growth.
		if c, ok := x.(*plan.ColRef); ok && x != e {
			added += logical.NodeCount(leaf.Output[c.Index]) - 1
		}
		return added > logical.MaxCopiedNodes
	})
}
