package plan

import "slices"

// isCorrelated reports whether a plan references a row of an enclosing query.
func isCorrelated(n Node) bool { return refersBeyond(n, 1) }

// refersBeyond reports whether n has an outer reference that reaches at least level queries up.
func refersBeyond(n Node, level int) bool {
	for _, e := range nodeExprs(n) {
		if contains(e, func(x Expr) bool {
			switch x := x.(type) {
			case *OuterRef:
				return x.Depth >= level
			case *Subquery:
				return refersBeyond(x.Plan, level+1)
			}
			return false
		}) {
			return true
		}
	}
	if s, ok := n.(*CTEScan); ok {
		return s.CTE.Correlated
	}
	if j, ok := n.(*Join); ok && j.Lateral {
		return refersBeyond(j.Left, level) || refersBeyond(j.Right, level+1)
	}
	return slices.ContainsFunc(n.Inputs(), func(in Node) bool { return refersBeyond(in, level) })
}
