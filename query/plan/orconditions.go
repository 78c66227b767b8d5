package plan

import "slices"

// maxOrArms bounds the alternatives that are compared with each other.
const maxOrArms = 64

// alternatives takes out of ORs what they say of all their cases:
//
//	(a AND b) OR (a AND c) is a AND (b OR c)
//
// A join hidden in such a condition is found so. uses follows what the conditions refer to.
func alternatives(where []Expr, uses useCounts) []Expr {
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

// commonConditions returns the conditions that stand in all cases of an OR.
func commonConditions(c Expr) []Expr {
	or, ok := c.(*Or)
	if !ok || len(or.Args) > maxOrArms || contains(c, computedOnce) {
		return nil
	}
	common := Conjuncts(or.Args[0])
	for _, a := range or.Args[1:] {
		arm := Conjuncts(a)
		common = slices.DeleteFunc(slices.Clone(common), func(e Expr) bool {
			return !slices.ContainsFunc(arm, func(o Expr) bool { return equal(e, o) })
		})
	}
	return common
}

// computedOnce holds for what must not be repeated in a condition.
func computedOnce(e Expr) bool {
	_, sub := e.(*subExpr)
	return sub || unmergeable(e)
}

// withoutCommon returns what remains of an OR beside the conditions that all cases
// have; nil if one case has no others.
func withoutCommon(or *Or, common []Expr) Expr {
	var arms []Expr
	for _, a := range or.Args {
		rest := slices.DeleteFunc(Conjuncts(a), func(e Expr) bool {
			return slices.ContainsFunc(common, func(o Expr) bool { return equal(e, o) })
		})
		if len(rest) == 0 {
			return nil
		}
		arms = append(arms, conjoin(rest))
	}
	return &Or{Args: arms}
}

// implied gives items what an OR between several of them says of each: of
//
//	(a.x = 1 AND b.y = 2) OR (a.x = 2 AND b.y = 1)
//
// follows a.x = 1 OR a.x = 2. The condition itself stays.
func (j *joiner) implied() {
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

// impliedFor returns what an OR says of that alone for which is holds; nil if one case
// says nothing.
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
