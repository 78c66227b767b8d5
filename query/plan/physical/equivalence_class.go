package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// equivalenceClass is a set of columns that inner join predicates make equal: a = b AND b = c
// yields {a, b, c}. Any two members can join their relations, so the join order does not depend on
// how the predicates are written.
//
// A member is called held while the class owns a use count on it, which prevents the column from
// being pruned. Until the whole class is joined, each join subtree needs only one held member.
type equivalenceClass struct {
	eq   *plan.Call // one of the original equalities, whose = operator is reused for derived ones
	vars []*logical.ColumnVar
	held []bool
}

// buildClasses moves the column equalities from j.joins into equivalence classes. It propagates
// constant bounds within each class, and compares members of the same item in that item's filter.
func (j *joiner) buildClasses() {
	var rest []plan.Expr
	for _, c := range j.joins {
		a, b, ok := logical.EqualColumns(c)
		if !ok || j.itemOf(a) == j.itemOf(b) {
			rest = append(rest, c)
			continue
		}
		j.unite(c.(*plan.Call), a, b)
	}
	j.joins = rest
	for _, ec := range j.classes {
		j.propagateBounds(ec)
		ec.held = make([]bool, len(ec.vars))
		for i, v := range ec.vars {
			first := slices.IndexFunc(ec.vars, func(o *logical.ColumnVar) bool { return j.itemOf(o) == j.itemOf(v) })
			if first < i {
				c := ec.between(ec.vars[first], v)
				j.own[j.itemOf(v)] = append(j.own[j.itemOf(v)], c)
				j.p.uses.Hold(c)
				continue
			}
			ec.held[i] = true
			j.p.uses.Add(v, 1)
		}
	}
}

// unite merges the classes of two columns.
func (j *joiner) unite(c *plan.Call, a, b *logical.ColumnVar) {
	j.p.uses.Drop(c)
	ka, kb := j.classOf(a), j.classOf(b)
	switch {
	case ka == nil && kb == nil:
		j.classes = append(j.classes, &equivalenceClass{eq: c, vars: []*logical.ColumnVar{a, b}})
	case ka == nil:
		kb.vars = append(kb.vars, a)
	case kb == nil:
		ka.vars = append(ka.vars, b)
	case ka != kb:
		ka.vars = append(ka.vars, kb.vars...)
		j.classes = slices.DeleteFunc(j.classes, func(ec *equivalenceClass) bool { return ec == kb })
	}
}

func (j *joiner) classOf(v *logical.ColumnVar) *equivalenceClass {
	for _, ec := range j.classes {
		if slices.ContainsFunc(ec.vars, func(o *logical.ColumnVar) bool { return plan.SameExpr(o, v) }) {
			return ec
		}
	}
	return nil
}

// itemOf returns the index of the FROM item that supplies a column, or -1.
func (j *joiner) itemOf(v *logical.ColumnVar) int {
	return slices.IndexFunc(j.rels, func(r logical.RelSet) bool { return r[v.Rel] })
}

// between returns the condition that two columns of the class are equal.
func (ec *equivalenceClass) between(a, b *logical.ColumnVar) plan.Expr {
	return &plan.Call{Fn: ec.eq.Fn, Args: []plan.Expr{a, b}, Typ: ec.eq.Typ}
}

// propagateBounds copies comparisons with constants to all columns of a class.
func (j *joiner) propagateBounds(ec *equivalenceClass) {
	type found struct {
		v    *logical.ColumnVar
		cond plan.Expr
	}
	var list []found
	for _, v := range ec.vars {
		for _, c := range j.own[j.itemOf(v)] {
			if norm.IsConstantBound(c, v) {
				list = append(list, found{v, c})
			}
		}
	}
	for _, f := range list {
		for _, v := range ec.vars {
			if plan.SameExpr(v, f.v) {
				continue
			}
			c := plan.Rewrite(f.cond, func(x plan.Expr) plan.Expr {
				if plan.SameExpr(x, f.v) {
					return v
				}
				return x
			})
			i := j.itemOf(v)
			if !slices.ContainsFunc(j.own[i], func(o plan.Expr) bool { return plan.SameExpr(o, c) }) {
				j.own[i] = append(j.own[i], c)
				j.p.uses.Hold(c)
			}
		}
	}
}

// joinPredicate returns an equality between a column of the class in left and one in right, or nil
// if either side has none. The predicate takes over the reference counts that the class holds in
// uses to keep the two columns from being pruned. If the class has columns in relations that are
// not joined yet, it takes a new reference to the left column for those later joins.
func (ec *equivalenceClass) joinPredicate(left, right logical.RelSet, uses logical.UseCounts) plan.Expr {
	l, r, others := -1, -1, false
	for i, v := range ec.vars {
		switch {
		case !ec.held[i]:
		case left[v.Rel]:
			l = i
		case right[v.Rel]:
			r = i
		default:
			others = true
		}
	}
	if l < 0 || r < 0 {
		return nil
	}
	ec.held[r], ec.held[l] = false, others
	if others {
		uses.Add(ec.vars[l], 1)
	}
	return ec.between(ec.vars[l], ec.vars[r])
}
