package plan

import "slices"

// equivalenceClass is a set of columns that inner join predicates make equal: a = b AND b = c
// yields {a, b, c}. Any two members can join their relations, so the join order does not depend on
// how the predicates are written.
//
// A held column has a use count that keeps it in the output of its subtree. One held column per
// subtree suffices until the whole class is joined.
type equivalenceClass struct {
	eq   *Call // one of the original predicates
	vars []*columnVar
	held []bool
}

// buildClasses moves the column equalities from j.joins into equivalence classes. It propagates
// constant bounds within each class, and compares members of the same item in that item's filter.
func (j *joiner) buildClasses() {
	var rest []Expr
	for _, c := range j.joins {
		a, b, ok := equalColumns(c)
		if !ok || j.itemOf(a) == j.itemOf(b) {
			rest = append(rest, c)
			continue
		}
		j.unite(c.(*Call), a, b)
	}
	j.joins = rest
	for _, k := range j.classes {
		j.propagateBounds(k)
		k.held = make([]bool, len(k.vars))
		for i, v := range k.vars {
			first := slices.IndexFunc(k.vars, func(o *columnVar) bool { return j.itemOf(o) == j.itemOf(v) })
			if first < i {
				c := k.between(k.vars[first], v)
				j.own[j.itemOf(v)] = append(j.own[j.itemOf(v)], c)
				j.p.uses.hold(c)
				continue
			}
			k.held[i] = true
			j.p.uses.add(v, 1)
		}
	}
}

// equalColumns matches a = b for two columns of the same hashable type.
func equalColumns(c Expr) (a, b *columnVar, ok bool) {
	eq, isCall := c.(*Call)
	if !isCall || eq.Fn.Name != "=" || len(eq.Args) != 2 {
		return nil, nil, false
	}
	a, isCol := eq.Args[0].(*columnVar)
	b, isCol2 := eq.Args[1].(*columnVar)
	return a, b, isCol && isCol2 && a.typ == b.typ && hashable(a.typ, b.typ)
}

// unite merges the classes of two columns.
func (j *joiner) unite(c *Call, a, b *columnVar) {
	j.p.uses.drop(c)
	ka, kb := j.classOf(a), j.classOf(b)
	switch {
	case ka == nil && kb == nil:
		j.classes = append(j.classes, &equivalenceClass{eq: c, vars: []*columnVar{a, b}})
	case ka == nil:
		kb.vars = append(kb.vars, a)
	case kb == nil:
		ka.vars = append(ka.vars, b)
	case ka != kb:
		ka.vars = append(ka.vars, kb.vars...)
		j.classes = slices.DeleteFunc(j.classes, func(k *equivalenceClass) bool { return k == kb })
	}
}

func (j *joiner) classOf(v *columnVar) *equivalenceClass {
	for _, k := range j.classes {
		if slices.ContainsFunc(k.vars, func(o *columnVar) bool { return SameExpr(o, v) }) {
			return k
		}
	}
	return nil
}

// itemOf returns the item that a column belongs to.
func (j *joiner) itemOf(v *columnVar) int {
	return slices.IndexFunc(j.rels, func(r relSet) bool { return r[v.rel] })
}

// between returns the condition that two columns of the class are equal.
func (k *equivalenceClass) between(a, b *columnVar) Expr {
	return &Call{Fn: k.eq.Fn, Args: []Expr{a, b}, Typ: k.eq.Typ}
}

// propagateBounds copies comparisons with constants to all columns of a class.
func (j *joiner) propagateBounds(k *equivalenceClass) {
	type found struct {
		v    *columnVar
		cond Expr
	}
	var list []found
	for _, v := range k.vars {
		for _, c := range j.own[j.itemOf(v)] {
			if boundsOnly(c, v) {
				list = append(list, found{v, c})
			}
		}
	}
	for _, f := range list {
		for _, v := range k.vars {
			if SameExpr(v, f.v) {
				continue
			}
			c := Rewrite(f.cond, func(x Expr) Expr {
				if SameExpr(x, f.v) {
					return v
				}
				return x
			})
			i := j.itemOf(v)
			if !slices.ContainsFunc(j.own[i], func(o Expr) bool { return SameExpr(o, c) }) {
				j.own[i] = append(j.own[i], c)
				j.p.uses.hold(c)
			}
		}
	}
}

// boundsOnly reports whether c compares v with values that are constant during one execution.
func boundsOnly(c Expr, v *columnVar) bool {
	switch c := c.(type) {
	case *In:
		return SameExpr(c.Arg, v)
	case *Call:
		return len(c.Args) == 2 && isComparison(c.Fn.Name) && c.Fn.Name != "<>" &&
			(SameExpr(c.Args[0], v) && foldsAtBind(c.Args[1]) || SameExpr(c.Args[1], v) && foldsAtBind(c.Args[0]))
	}
	return false
}

// joinPredicate returns the equality that joins two subtrees, or nil if one has no member of the
// class. The predicate takes over the use counts of both columns. The left column stays held if
// other members remain to be joined.
func (k *equivalenceClass) joinPredicate(left, right relSet, uses useCounts) Expr {
	l, r, others := -1, -1, false
	for i, v := range k.vars {
		switch {
		case !k.held[i]:
		case left[v.rel]:
			l = i
		case right[v.rel]:
			r = i
		default:
			others = true
		}
	}
	if l < 0 || r < 0 {
		return nil
	}
	k.held[r], k.held[l] = false, others
	if others {
		uses.add(k.vars[l], 1)
	}
	return k.between(k.vars[l], k.vars[r])
}
