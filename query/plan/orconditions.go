package plan

import "slices"

// maxOrArms bounds the alternatives that are compared with each other.
const maxOrArms = 64

// factorOrs factors the common conjuncts out of each OR:
//
//	(a AND b) OR (a AND c) => a AND (b OR c)
//
// This exposes join predicates. It keeps uses up to date.
func factorOrs(where []Expr, uses useCounts) []Expr {
	var out []Expr
	for _, c := range where {
		common := commonConditions(c)
		if len(common) == 0 {
			out = append(out, c)
			continue
		}
		uses.drop(c)
		if rest := withoutCommon(c.(*Or), common); rest != nil {
			common = append(common, rest)
		}
		for _, x := range common {
			uses.hold(x)
		}
		out = append(out, common...)
	}
	return out
}

// commonConditions returns the conjuncts that all arms of an OR share.
func commonConditions(c Expr) []Expr {
	or, ok := c.(*Or)
	if !ok || len(or.Args) > maxOrArms || contains(c, computedOnce) {
		return nil
	}
	common := Conjuncts(or.Args[0])
	for _, a := range or.Args[1:] {
		arm := Conjuncts(a)
		common = slices.DeleteFunc(slices.Clone(common), func(e Expr) bool {
			return !slices.ContainsFunc(arm, func(o Expr) bool { return SameExpr(e, o) })
		})
	}
	return common
}

// computedOnce reports whether the node e must not be duplicated.
func computedOnce(e Expr) bool {
	_, sub := e.(*subqueryExpr)
	return sub || immovable(e)
}

// withoutCommon removes the common conjuncts from an OR. It returns nil if an arm becomes empty.
func withoutCommon(or *Or, common []Expr) Expr {
	var arms []Expr
	for _, a := range or.Args {
		rest := slices.DeleteFunc(Conjuncts(a), func(e Expr) bool {
			return slices.ContainsFunc(common, func(o Expr) bool { return SameExpr(e, o) })
		})
		if len(rest) == 0 {
			return nil
		}
		arms = append(arms, conjoin(rest))
	}
	return &Or{Args: arms}
}

// deriveOrFilters derives single-item filters from ORs that span several items. For example,
//
//	(a.x = 1 AND b.y = 2) OR (a.x = 2 AND b.y = 1)
//
// implies a.x = 1 OR a.x = 2. The original predicate remains.
func (j *joiner) deriveOrFilters() {
	for _, c := range j.joins {
		or, ok := c.(*Or)
		if !ok || len(or.Args) > maxOrArms || contains(c, computedOnce) {
			continue
		}
		for i, r := range j.rels {
			if x := impliedFor(or, func(e Expr) bool { return j.onlyOf(e, r) }); x != nil {
				j.own[i] = append(j.own[i], x)
				j.p.uses.hold(x)
			}
		}
	}
}

// onlyOf reports whether an expression refers to relations of r and no others here.
func (j *joiner) onlyOf(e Expr, r relSet) bool {
	used := j.local.used(e)
	return len(used) > 0 && r.containsAll(used)
}

// impliedFor reduces each arm of an OR to the conjuncts that satisfy is. It returns nil if an arm
// has none.
func impliedFor(or *Or, is func(Expr) bool) Expr {
	var arms []Expr
	for _, a := range or.Args {
		own := slices.DeleteFunc(Conjuncts(a), func(e Expr) bool { return !is(e) })
		if len(own) == 0 {
			return nil
		}
		arms = append(arms, conjoin(own))
	}
	return &Or{Args: arms}
}
