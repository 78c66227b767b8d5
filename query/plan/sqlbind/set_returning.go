package sqlbind

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// setRelation returns the relation for a set-returning function of the select list. Equal calls
// share one relation.
func (sb *selectBinder) setRelation(c *plan.Call) *logical.Relation {
	for _, r := range sb.setRels {
		if plan.SameExpr(r.Call, c) {
			return r
		}
	}
	rel := logical.NewFunctionRelation(c.Fn.Name, c, false)
	sb.setRels = append(sb.setRels, rel)
	return rel
}

// placeSetFunctions decides how the set-returning functions of the select list run. Several that
// are whole output columns run in lockstep in the projection. In all other cases the functions are
// joined laterally, which allows them anywhere in an expression.
func (sb *selectBinder) placeSetFunctions() error {
	if !sb.hasSets && len(sb.setRels) == 0 {
		return nil
	}
	if err := sb.groupedSets(); err != nil {
		return err
	}
	grouped := sb.hasAggs || sb.body.Grouped || sb.hasWindows
	calls := sb.innermostSets()
	if n := len(calls) + len(sb.setRels); n > 1 && len(sb.setRels) > 0 || grouped && len(sb.setRels) > 0 {
		return sqlerr.Unsupported("combining this set-returning function with aggregates or other set-returning functions in a select list")
	}
	if len(sb.body.DistinctOn) > 0 && len(calls)+len(sb.setRels) > 0 && !sb.sortsBySet() {
		// PostgreSQL would expand the functions after DISTINCT ON.
		return sqlerr.Unsupported("a set-returning function in the select list of DISTINCT ON")
	}
	if !grouped && (len(calls) == 1 || sb.checkSets() != nil) {
		for ; len(calls) > 0; calls = sb.innermostSets() {
			sb.joinSets(calls)
		}
	}
	for _, r := range sb.setRels {
		sb.body.From.Items = append(sb.body.From.Items, &logical.RelItem{Rel: r})
	}
	return sb.checkSets()
}

// hasInnerSet reports whether a set-returning function occurs below the root of e.
func hasInnerSet(e plan.Expr) bool {
	found := false
	plan.EachChild(e, func(child plan.Expr) { found = found || plan.Contains(child, plan.IsSetCall) })
	return found
}

// sortKeyExprs returns the expressions of DISTINCT ON and ORDER BY.
func (sb *selectBinder) sortKeyExprs() []plan.Expr {
	out := slices.Clone(sb.body.DistinctOn)
	for _, k := range sb.body.Order {
		out = append(out, k.Expr)
	}
	return out
}

// sortsBySet reports whether DISTINCT ON or ORDER BY needs the rows of a set-returning function.
func (sb *selectBinder) sortsBySet() bool {
	return slices.ContainsFunc(sb.sortKeyExprs(), func(key plan.Expr) bool {
		return plan.Contains(key, func(e plan.Expr) bool {
			v, ok := e.(*logical.ColumnVar)
			return plan.IsSetCall(e) || ok && slices.Contains(sb.setRels, v.Rel)
		})
	})
}

// innermostSets returns the distinct set-returning calls whose arguments contain no other.
func (sb *selectBinder) innermostSets() []*plan.Call {
	var calls []*plan.Call
	collect := func(e plan.Expr) bool {
		if plan.IsSetCall(e) && !hasInnerSet(e) && !slices.ContainsFunc(calls, func(c *plan.Call) bool { return plan.SameExpr(c, e) }) {
			calls = append(calls, e.(*plan.Call))
		}
		return true
	}
	for _, t := range sb.body.Targets {
		plan.Walk(t.Expr, collect)
	}
	for _, e := range sb.sortKeyExprs() {
		plan.Walk(e, collect)
	}
	return calls
}

// joinSets replaces calls with the columns of one relation that runs them in lockstep, as ROWS
// FROM does.
func (sb *selectBinder) joinSets(calls []*plan.Call) {
	call := calls[0]
	if len(calls) > 1 {
		call = lockstep(calls)
	}
	rel := sb.setRelation(call)
	for i, c := range calls {
		sb.replace(c, rel.Ref(i, -1))
	}
}

// groupedSets moves a set-returning function in GROUP BY to FROM, so that it expands before the
// aggregation.
func (sb *selectBinder) groupedSets() error {
	var calls []*plan.Call
	for _, g := range sb.body.GroupBy {
		plan.Walk(g, func(e plan.Expr) bool {
			c, ok := e.(*plan.Call)
			if ok && c.Fn.Set && !slices.ContainsFunc(calls, func(o *plan.Call) bool { return plan.SameExpr(o, c) }) {
				calls = append(calls, c)
			}
			return true
		})
	}
	switch len(calls) {
	case 0:
		return nil
	case 1:
	default:
		return sqlerr.Unsupported("GROUP BY with multiple set-returning functions")
	}
	rel := logical.NewFunctionRelation(calls[0].Fn.Name, calls[0], false)
	sb.body.From.Items = append(sb.body.From.Items, &logical.RelItem{Rel: rel})
	now := rel.Ref(0, -1)
	sb.replace(calls[0], now)
	f := func(e plan.Expr) plan.Expr {
		if plan.SameExpr(e, calls[0]) {
			return now
		}
		return e
	}
	sb.body.GroupBy, _ = plan.RewriteList(sb.body.GroupBy, func(e plan.Expr) plan.Expr { return plan.Rewrite(e, f) })
	return nil
}

// replace substitutes an expression in the select list, ORDER BY and DISTINCT ON.
func (sb *selectBinder) replace(old, now plan.Expr) {
	f := func(e plan.Expr) plan.Expr {
		if plan.SameExpr(e, old) {
			return now
		}
		return e
	}
	for i := range sb.body.Targets {
		sb.body.Targets[i].Expr = plan.Rewrite(sb.body.Targets[i].Expr, f)
	}
	sb.body.Order, _ = plan.RewriteKeys(sb.body.Order, func(e plan.Expr) plan.Expr { return plan.Rewrite(e, f) })
	sb.body.DistinctOn, _ = plan.RewriteList(sb.body.DistinctOn, func(e plan.Expr) plan.Expr { return plan.Rewrite(e, f) })
}

// checkSets rejects a set-returning function that is nested in an output expression.
func (sb *selectBinder) checkSets() error {
	for _, t := range sb.body.Targets {
		if hasInnerSet(t.Expr) {
			return sqlerr.Unsupported("a set-returning function nested in an expression alongside other set-returning functions")
		}
	}
	return nil
}
