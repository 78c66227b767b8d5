package logical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// Flatten merges inner joins and nested groups into one list of items and one list of predicates.
// It first reduces outer joins under NULL-rejecting predicates.
// The predicates of an inner query precede those of the query that reads it, which they may guard.
func Flatten(items []FromItem, where []plan.Expr, rules optrule.Config) ([]FromItem, []plan.Expr) {
	f := flattener{rules: rules}
	f.add(items, where)
	return f.items, f.conds
}

type flattener struct {
	rules optrule.Config
	items []FromItem
	conds []plan.Expr // the predicates of the result; those of a nested item precede its parent's
	seen  []plan.Expr // all predicates found so far, which can simplify the outer joins that follow
}

func (f *flattener) add(items []FromItem, where []plan.Expr) {
	f.seen = append(f.seen, where...)
	for _, it := range items {
		switch it := it.(type) {
		case *FromGroup:
			f.add(it.Items, it.Where)
		case *JoinItem:
			join := *it
			if f.rules.Enabled(optrule.ReduceOuterJoin) {
				join.Kind = reduceJoin(it, f.seen)
			}
			if join.canFlatten() && f.rules.Enabled(optrule.FlattenJoins) {
				f.add([]FromItem{it.Left, it.Right}, it.On)
			} else {
				f.items = append(f.items, &join)
			}
		default:
			f.items = append(f.items, it)
		}
	}
	f.conds = append(f.conds, where...)
}

// canFlatten reports whether j is a plain inner join, which is equivalent to a cross product with a
// filter.
func (j JoinItem) canFlatten() bool {
	j.KeepOuter = false // KeepOuter has no effect on an inner join, so hide it from Plain
	return j.Kind == plan.JoinInner && j.Plain() && !slices.ContainsFunc(j.On, HasVolatile)
}

// reduceJoin performs outer join simplification and returns the resulting join kind. For example, a
// LEFT JOIN becomes an inner join if one of conds, the predicates above the join, rejects its
// NULL-extended rows.
func reduceJoin(j *JoinItem, conds []plan.Expr) plan.JoinKind {
	if j.KeepOuter {
		return j.Kind
	}
	// left and right record whether some predicate rejects the rows in which all columns of that
	// join input are NULL.
	left, right := false, false
	l, r := RelsOf(j.Left), RelsOf(j.Right)
	for _, c := range conds {
		left = left || rejectsNulls(c, l)
		right = right || rejectsNulls(c, r)
	}
	switch {
	case j.Kind == plan.JoinLeft && right, j.Kind == plan.JoinRight && left, j.Kind == plan.JoinFull && left && right:
		return plan.JoinInner
	case j.Kind == plan.JoinFull && left:
		return plan.JoinLeft
	case j.Kind == plan.JoinFull && right:
		return plan.JoinRight
	}
	return j.Kind
}

// rejectsNulls reports whether c cannot be true when all columns of rels are NULL.
func rejectsNulls(c plan.Expr, rels RelSet) bool {
	switch c := c.(type) {
	case *plan.IsNull:
		return c.Negated && IsStrictIn(c.Arg, rels)
	case *plan.And:
		return slices.ContainsFunc(c.Args, func(e plan.Expr) bool { return rejectsNulls(e, rels) })
	case *plan.Or:
		return !slices.ContainsFunc(c.Args, func(e plan.Expr) bool { return !rejectsNulls(e, rels) })
	case *plan.Not:
		return IsStrictIn(c.Arg, rels)
	}
	return IsStrictIn(c, rels)
}

// IsStrictIn reports whether e is NULL whenever all columns of rels are NULL.
func IsStrictIn(e plan.Expr, rels RelSet) bool {
	plan.Poll()
	switch e := e.(type) {
	case *ColumnVar:
		return rels[e.Rel]
	case *plan.Call:
		if e.Fn.NullCall || e.Fn.Set {
			return false
		}
		return slices.ContainsFunc(e.Args, func(a plan.Expr) bool { return IsStrictIn(a, rels) })
	case *plan.Cast:
		return IsStrictIn(e.Arg, rels)
	case *plan.In:
		return IsStrictIn(e.Arg, rels)
	case *plan.Not:
		return IsStrictIn(e.Arg, rels)
	}
	return false
}

// EquiJoinKeys matches a hashable equality between two sets of relations and returns the operand of
// each.
func EquiJoinKeys(c plan.Expr, lrels, rrels RelSet) (l, r plan.Expr, ok bool) {
	eq, isCall := c.(*plan.Call)
	if !isCall || eq.Fn.Name != "=" {
		return nil, nil, false
	}
	return joinOperands(eq, lrels, rrels)
}

// IsRangeCondition reports whether c is an inequality between two sets of relations that a range
// join can use.
func IsRangeCondition(c plan.Expr, lrels, rrels RelSet) bool {
	cmp, ok := c.(*plan.Call)
	if ok = ok && plan.IsInequality(cmp.Fn.Name); ok {
		_, _, ok = joinOperands(cmp, lrels, rrels)
	}
	return ok
}

// joinOperands matches a comparison of stored values between two sets of relations, and returns the
// operand of each.
func joinOperands(c *plan.Call, lrels, rrels RelSet) (l, r plan.Expr, ok bool) {
	if len(c.Args) != 2 {
		return nil, nil, false
	}
	a, b := c.Args[0], c.Args[1]
	if !plan.Hashable(a.Type(), b.Type()) || plan.Contains(c, func(e plan.Expr) bool { _, sub := e.(*SubqueryExpr); return sub || Immovable(e) }) {
		return nil, nil, false
	}
	both := lrels.Union(rrels)
	aRels, bRels := both.Used(a), both.Used(b)
	if len(aRels) == 0 || len(bRels) == 0 {
		return nil, nil, false
	}
	switch {
	case lrels.ContainsAll(aRels) && rrels.ContainsAll(bRels):
		return a, b, true
	case lrels.ContainsAll(bRels) && rrels.ContainsAll(aRels):
		return b, a, true
	}
	return nil, nil, false
}

// EqualColumns matches a = b for two columns of the same hashable type.
func EqualColumns(c plan.Expr) (a, b *ColumnVar, ok bool) {
	eq, isCall := c.(*plan.Call)
	if !isCall || eq.Fn.Name != "=" || len(eq.Args) != 2 {
		return nil, nil, false
	}
	a, isCol := eq.Args[0].(*ColumnVar)
	b, isCol2 := eq.Args[1].(*ColumnVar)
	return a, b, isCol && isCol2 && a.Typ == b.Typ && plan.Hashable(a.Typ, b.Typ)
}
