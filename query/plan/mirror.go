package plan

import "slices"

// chooseSides selects the build side and the lookup side of a join that runs on the broker.
func (p *planner) chooseSides(j *Join) *Join {
	j.Lookup = p.lookupSide(j)
	j.BuildLeft = j.Lookup == NoSide && !j.Lateral && !j.NullAware && j.Asof == nil && len(j.LeftKeys) > 0 && !hasSubquery(j.Residual) &&
		p.est.cardinality(j.Left).rows*2 < p.est.cardinality(j.Right).rows
	return j
}

// hasSubquery reports whether e has a subquery. Its plan references the joined columns by position,
// so the sides cannot be swapped.
func hasSubquery(e Expr) bool {
	return contains(e, func(e Expr) bool { _, ok := e.(*Subquery); return ok })
}

// Mirrored returns the join with its inputs swapped, so its output starts with the columns of the
// old Right. A semi or anti join keeps its kind and still returns rows of the old Left. Residual
// must not contain a subquery.
func (j *Join) Mirrored() *Join {
	out := *j
	out.BuildLeft = false
	out.Left, out.Right, out.LeftKeys, out.RightKeys = j.Right, j.Left, j.RightKeys, j.LeftKeys
	switch j.Kind {
	case JoinLeft:
		out.Kind = JoinRight
	case JoinRight:
		out.Kind = JoinLeft
	}
	left, right := len(j.Left.Columns()), len(j.Right.Columns())
	out.Residual = Rewrite(j.Residual, func(e Expr) Expr {
		c, ok := e.(*ColRef)
		if !ok {
			return e
		}
		moved := *c
		if moved.Index += right; c.Index >= left {
			moved.Index = c.Index - left
		}
		return &moved
	})
	out.Out = append(slices.Clone(j.Right.Columns()), j.Left.Columns()...)
	return &out
}
