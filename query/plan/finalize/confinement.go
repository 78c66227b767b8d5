package finalize

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// The planner cannot know which predicate or join of a confined statement hides rows from the caller. It therefore
// guards every scan, and raises the errors of invalid arguments before any row is read.

// Confine makes the author's predicates in a confined statement serve as row policies, so that each execution
// puts the caller's predicates behind a guard. It modifies root, which must come from ForCache: by then, the optimizer
// has moved predicates through views and join keys to the scans that they filter.
func Confine(root plan.Node, c plan.Confinement) {
	fromCaller := func(e plan.Expr) bool {
		_, isOuter := e.(*plan.OuterRef) // the outer row can hold a parameter's value
		return isOuter || c.IsFree(e)
	}
	plan.EachLeaf(root, map[*plan.CTE]bool{}, func(l *plan.Leaf) {
		if !l.HasPolicy || l.Filter == nil || len(l.Cols) == 0 {
			return
		}
		// A mark that hides nothing makes protectPolicy add the guard even if the author has no predicate here.
		always, anchor := &plan.Const{Value: column.BoolValue(true)}, &plan.ColRef{Typ: l.Cols[0].Type}
		conjuncts := []plan.Expr{plan.Hiding(plan.RankAuthor, always, anchor)}
		for _, cond := range plan.Conjuncts(l.Filter) {
			switch {
			case plan.IsHiding(cond), containsDeep(cond, fromCaller), plan.Contains(cond, plan.IsSimilarity):
			case containsDeep(cond, c.IsFixed), !norm.CanFail(withoutSubqueries(cond)):
				cond = plan.Hiding(plan.RankAuthor, cond)
			case norm.CanCatch(cond) && !plan.Contains(cond, isSubquery) && !plan.Contains(cond, plan.IsElement):
				// One of the caller's predicates may prevent the error, so cond itself must still follow them.
				conjuncts = append(conjuncts, plan.Hiding(plan.RankAuthor, norm.Prefilter(cond)))
			}
			conjuncts = append(conjuncts, cond)
		}
		l.Filter = plan.Conjoin(conjuncts)
	})
}

// CheckFixedFilters fails with SQLSTATE 42501 unless every scan has a row policy, or looks up each fixed parameter ahead
// of its guard. A parameter is exempt if only LIMIT and OFFSET use it. One that filters only a table with a policy is not, because
// a join can use that table to select the rows of another. policyTables lists the tables that have a policy.
// root must have passed through Confine.
//
// Only a guard keeps the caller from making an expression fail for a chosen hidden row. A join or a later filter comes
// too late, because almost any expression can overflow or run out of memory.
func CheckFixedFilters(root plan.Node, c plan.Confinement, policyTables []uint32) error {
	hasPolicy := func(n plan.Node) bool {
		l, ok := n.(*plan.Leaf)
		return ok && slices.Contains(policyTables, l.Table.ID)
	}
	if !c.HasFree() {
		return nil
	}
	for _, number := range c.Fixed() {
		isParameter := func(e plan.Expr) bool {
			p, ok := e.(*plan.Param)
			return ok && p.N == number
		}
		maySelectRows := func(n plan.Node) bool {
			_, isLimit := n.(*plan.Limit)
			return !isLimit && slices.ContainsFunc(plan.NodeExprs(n), func(e plan.Expr) bool { return plan.Contains(e, isParameter) })
		}
		isUnfiltered := func(n plan.Node) bool {
			l, ok := n.(*plan.Leaf)
			return ok && !hasPolicy(l) && !slices.ContainsFunc(plan.Conjuncts(l.Filter), func(e plan.Expr) bool { return isHidingLookup(e, isParameter) })
		}
		if containsNode(root, map[*plan.CTE]bool{}, maySelectRows) && containsNode(root, map[*plan.CTE]bool{}, isUnfiltered) {
			return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: a parameter that the token fixes does not filter every table of the query").
				WithDetail("The other parameters could reveal rows that the query reads but does not return.").
				WithHint("Filter each table with a condition of the form column = parameter, or give it a row policy.")
		}
	}
	return nil
}

// isHidingLookup reports whether conjunct has the mark of plan.Hiding, and requires a value of the row to equal a
// value that isKey accepts, or one of its elements. Only casts may apply to that value: anything else that is derived from a
// customer's key, such as a region, can be the same for several customers.
func isHidingLookup(conjunct plan.Expr, isKey func(plan.Expr) bool) bool {
	cond, _, marked := plan.AsHiding(conjunct)
	call, ok := cond.(*plan.Call)
	if !marked || !ok || call.Fn.Name != "=" && call.Fn.Name != plan.AnyPrefix+"=" {
		return false
	}
	readsRow := func(e plan.Expr) bool {
		return plan.Contains(e, func(x plan.Expr) bool { _, ok := x.(*plan.ColRef); return ok })
	}
	looksUp := func(value, key plan.Expr) bool {
		for cast, ok := key.(*plan.Cast); ok; cast, ok = key.(*plan.Cast) {
			key = cast.Arg
		}
		return readsRow(value) && isKey(key) && !containsDeep(value, isKey) // coalesce(column, key) = key is an OR
	}
	return looksUp(call.Args[0], call.Args[1]) || looksUp(call.Args[1], call.Args[0])
}

func isSubquery(e plan.Expr) bool {
	_, ok := e.(*plan.Subquery)
	return ok
}

// withoutSubqueries returns the shape of a leaf's predicate after the broker has replaced its subqueries with their values.
func withoutSubqueries(cond plan.Expr) plan.Expr {
	return plan.Rewrite(cond, func(e plan.Expr) plan.Expr {
		if isSubquery(e) {
			return &plan.Const{Value: column.NullValue(e.Type())}
		}
		return e
	})
}

// CheckConstants returns the error that an invalid constant in root would cause for any row, such as that of a malformed
// pattern. Raised later, the error would tell the caller that a row has passed the preceding predicates. root must
// come from ForExecution, which has removed the branches that the parameters rule out.
func CheckConstants(ctx *fn.Context, root plan.Node) (err error) {
	fails := func(e plan.Expr) bool {
		if _, err = norm.Evaluate(ctx, e, true); errors.Is(err, norm.ErrNotConstant) {
			err = nil
		}
		err = cmp.Or(err, ctx.Canceled())
		return err != nil
	}
	check := func(e plan.Expr) (descend bool) {
		if err != nil || plan.CatchesErrors(e) {
			return false
		}
		if norm.FoldsAtBind(e) {
			fails(e)
			return false
		}
		return !anyTrial(e, fails)
	}
	containsNode(root, map[*plan.CTE]bool{}, func(n plan.Node) bool {
		plan.EachExpr(n, func(e plan.Expr) { plan.Walk(e, check) })
		return err != nil
	})
	return err
}

// anyTrial builds calls that apply the pattern, unit or zone of e to a valid sample value instead of a row's,
// and reports whether one of them fails. It returns false for other kinds of expressions.
func anyTrial(e plan.Expr, fails func(plan.Expr) bool) bool {
	call, ok := e.(*plan.Call)
	if !ok {
		return false
	}
	at, ok := plan.SubjectOf(call)
	if !ok {
		return false
	}
	trial := plan.Call{Fn: call.Fn, Args: slices.Clone(call.Args), Typ: call.Typ}
	switch t := call.Args[at].Type(); {
	case t.List:
		return false
	case t.IsText(), t.ID == schema.TypeJSON, t.ID == schema.TypeJSONB:
		trial.Args[at] = &plan.Const{Value: column.Value{Type: t, B: []byte("1")}}
	default:
		trial.Args[at] = &plan.Const{Value: column.Value{Type: t}}
	}
	list, isConst := trial.Args[len(trial.Args)-1].(*plan.Const)
	isQuantified := strings.HasPrefix(call.Fn.Name, plan.AnyPrefix) || strings.HasPrefix(call.Fn.Name, plan.AllPrefix)
	if !isQuantified || !isConst || list.Value.List == nil {
		return fails(&trial)
	}
	// ANY and ALL stop at the first pattern that decides their result.
	for i := range list.Value.List.N {
		trial.Args[1] = &plan.Const{Value: column.Value{Type: list.Value.Type, List: list.Value.List.Slice(i, i+1)}}
		if fails(&trial) {
			return true
		}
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

// containsNode reports whether match is true for any operator of the plan n, including those in its subqueries and CTEs.
// seen records the visited CTEs, so that the search visits each one only once.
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
