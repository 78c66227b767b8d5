package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// maxOrArms is the maximum number of arms of an OR that is searched for common conjuncts or implied
// filters.
const maxOrArms = 64

// factorOrs factors the common conjuncts out of each OR:
//
//	(a AND b) OR (a AND c) => a AND (b OR c)
//
// This exposes join predicates. It keeps uses up to date.
func factorOrs(where []plan.Expr, uses logical.UseCounts) []plan.Expr {
	var out []plan.Expr
	for _, c := range where {
		common := commonConditions(c)
		if len(common) == 0 {
			out = append(out, c)
			continue
		}
		uses.Drop(c)
		if rest := withoutCommon(c.(*plan.Or), common); rest != nil {
			common = append(common, rest)
		}
		for _, x := range common {
			uses.Hold(x)
		}
		out = append(out, common...)
	}
	return out
}

// commonConditions returns the conjuncts that all arms of an OR share. It omits fallible conjuncts,
// which the rest of an arm may guard, unless they are needed as join keys.
func commonConditions(c plan.Expr) []plan.Expr {
	or, ok := c.(*plan.Or)
	if !ok || len(or.Args) > maxOrArms || plan.Contains(c, computedOnce) {
		return nil
	}
	common := slices.DeleteFunc(plan.Conjuncts(or.Args[0]), func(e plan.Expr) bool { return norm.CanFail(e) && !norm.IsJoinEquality(e) })
	for _, a := range or.Args[1:] {
		arm := plan.Conjuncts(a)
		common = slices.DeleteFunc(slices.Clone(common), func(e plan.Expr) bool {
			return !slices.ContainsFunc(arm, func(o plan.Expr) bool { return plan.SameExpr(e, o) })
		})
	}
	return common
}

// computedOnce reports whether a rewrite must not duplicate the node e, for example because it is a
// subquery or a volatile call.
func computedOnce(e plan.Expr) bool {
	_, sub := e.(*logical.SubqueryExpr)
	return sub || logical.Immovable(e)
}

// withoutCommon removes the common conjuncts from an OR. It returns nil if an arm becomes empty.
func withoutCommon(or *plan.Or, common []plan.Expr) plan.Expr {
	var arms []plan.Expr
	for _, a := range or.Args {
		rest := slices.DeleteFunc(plan.Conjuncts(a), func(e plan.Expr) bool {
			return slices.ContainsFunc(common, func(o plan.Expr) bool { return plan.SameExpr(e, o) })
		})
		if len(rest) == 0 {
			return nil
		}
		arms = append(arms, plan.Conjoin(rest))
	}
	return &plan.Or{Args: arms}
}

// deriveOrFilters derives single-item filters from ORs that span several items. For example,
//
//	(a.x = 1 AND b.y = 2) OR (a.x = 2 AND b.y = 1)
//
// implies a.x = 1 OR a.x = 2. The original predicate remains.
func (j *joiner) deriveOrFilters() {
	for _, c := range j.joins {
		or, ok := c.(*plan.Or)
		if !ok || len(or.Args) > maxOrArms || plan.Contains(c, computedOnce) {
			continue
		}
		for i, r := range j.rels {
			if x := impliedFor(or, func(e plan.Expr) bool { return j.onlyOf(e, r) && !norm.CanFail(e) }); x != nil {
				j.own[i] = append(j.own[i], x)
				j.p.uses.Hold(x)
			}
		}
	}
}

// onlyOf reports whether e references at least one of the relations being joined, and all of those
// that it references are in r.
func (j *joiner) onlyOf(e plan.Expr, r logical.RelSet) bool {
	used := j.local.Used(e)
	return len(used) > 0 && r.ContainsAll(used)
}

// impliedFor returns a weaker form of or in which each arm keeps only the conjuncts that the
// callback accepts. It returns nil if an arm has no such conjunct.
func impliedFor(or *plan.Or, is func(plan.Expr) bool) plan.Expr {
	var arms []plan.Expr
	for _, a := range or.Args {
		own := slices.DeleteFunc(plan.Conjuncts(a), func(e plan.Expr) bool { return !is(e) })
		if len(own) == 0 {
			return nil
		}
		arms = append(arms, plan.Conjoin(own))
	}
	return &plan.Or{Args: arms}
}
