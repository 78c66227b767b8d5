package finalize

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// Confine makes the author's predicates in a confined statement serve as row policies, so that each execution
// puts the caller's predicates behind a guard. It modifies root, which must come from ForCache: by then, the optimizer
// has moved predicates through views and join keys to the scans that they filter.
//
// It returns more constants for the argument ahead of ForExecution. It fails with SQLSTATE 42501 if the errors of a
// predicate could reveal rows that only a later operator removes.
func Confine(root plan.Node, c plan.Confinement) (ahead []plan.Expr, err error) {
	var unfiltered []*plan.Leaf // neither a policy nor a fixed parameter filters these
	reliesOnParameter, seen := false, map[*plan.Leaf]bool{}
	plan.EachLeaf(root, map[*plan.CTE]bool{}, func(l *plan.Leaf) {
		if !l.HasPolicy || l.Filter == nil || seen[l] {
			return
		}
		seen[l] = true
		hadPolicy := slices.ContainsFunc(plan.Conjuncts(l.Filter), plan.IsHiding)
		switch isFiltered := markAuthorsConjuncts(l, c); {
		case hadPolicy:
		case isFiltered:
			reliesOnParameter = true
		default:
			unfiltered = append(unfiltered, l)
		}
	})
	if !reliesOnParameter && !containsNode(root, map[*plan.CTE]bool{}, func(n plan.Node) bool { return filtersLater(n, c) }) {
		return nil, nil
	}
	revealsNothing := func(e plan.Expr) bool {
		if norm.FoldsAtBind(e) {
			ahead = append(ahead, e)
			return true
		}
		return !containsDeep(e, c.IsFree)
	}
	for _, l := range unfiltered {
		if !rls.Leakproof(l.Filter, revealsNothing) {
			return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: the query searches a table that the token's fixed parameters do not filter").
				WithDetail("The search can raise an error, which could reveal a row that the query would not return.").
				WithHint("Filter that table by a fixed parameter too, search it only with comparisons and starts_with, or use a row policy.")
		}
		// A mark that hides nothing still makes protectPolicy add the guard.
		if len(l.Cols) > 0 {
			always, anchor := &plan.Const{Value: column.BoolValue(true)}, &plan.ColRef{Typ: l.Cols[0].Type}
			l.Filter = plan.Conjoin(append(plan.Conjuncts(l.Filter), plan.Hiding(plan.RankAuthor, always, anchor)))
		}
	}
	return ahead, nil
}

// markAuthorsConjuncts gives the mark of plan.Hiding to the conjuncts of l's filter that the caller cannot influence.
// It reports whether one of them has a fixed parameter.
func markAuthorsConjuncts(l *plan.Leaf, c plan.Confinement) (hasFixed bool) {
	fromCaller := func(e plan.Expr) bool {
		_, isOuter := e.(*plan.OuterRef) // the outer row can hold a parameter's value
		return isOuter || c.IsFree(e)
	}
	conjuncts := plan.Conjuncts(l.Filter)
	for i, cond := range conjuncts {
		switch isFixed := containsDeep(cond, c.IsFixed); {
		case plan.IsHiding(cond), containsDeep(cond, fromCaller), plan.Contains(cond, plan.IsSimilarity):
		case !isFixed && plan.CanFail(cond): // one of the caller's predicates may prevent its error
		default:
			conjuncts[i], hasFixed = plan.Hiding(plan.RankAuthor, cond), hasFixed || isFixed
		}
	}
	l.Filter = plan.Conjoin(conjuncts)
	return hasFixed
}

// filtersLater reports whether n uses a fixed parameter to remove rows after their scan.
func filtersLater(n plan.Node, c plan.Confinement) bool {
	isFixed := func(e plan.Expr) bool { return containsDeep(e, c.IsFixed) }
	switch n := n.(type) {
	case *plan.Filter, *plan.Join:
		return slices.ContainsFunc(plan.NodeExprs(n), isFixed)
	case *plan.Leaf:
		return isFixed(n.After) || slices.ContainsFunc(n.Joins, func(j plan.LeafJoin) bool { return isFixed(j.Residual) })
	}
	return false
}

// containsDeep is like plan.Contains, but also searches the plans of subqueries.
func containsDeep(e plan.Expr, match func(plan.Expr) bool) bool {
	inNode := func(n plan.Node) bool {
		return slices.ContainsFunc(plan.NodeExprs(n), func(e plan.Expr) bool { return plan.Contains(e, match) })
	}
	return plan.Contains(e, func(x plan.Expr) bool {
		s, ok := x.(*plan.Subquery)
		return match(x) || ok && containsNode(s.Plan, map[*plan.CTE]bool{}, inNode)
	})
}

// containsNode reports whether match accepts a node of the plan n, of its subqueries, or of its CTEs that are not in seen.
func containsNode(n plan.Node, seen map[*plan.CTE]bool, match func(plan.Node) bool) bool {
	inPlan := func(n plan.Node) bool { return containsNode(n, seen, match) }
	inSubqueries := func(e plan.Expr) bool {
		return plan.Contains(e, func(x plan.Expr) bool {
			s, ok := x.(*plan.Subquery)
			return ok && inPlan(s.Plan)
		})
	}
	if s, ok := n.(*plan.CTEScan); ok && !seen[s.CTE] {
		seen[s.CTE] = true
		return inPlan(s.CTE)
	}
	return match(n) || slices.ContainsFunc(plan.NodeExprs(n), inSubqueries) || slices.ContainsFunc(n.Inputs(), inPlan)
}
