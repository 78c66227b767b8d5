package sqlbind

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// setFunctions collects the set-returning functions of a select list while it is bound.
type setFunctions struct {
	body     *logical.SelectBody
	written  map[plan.Expr]bool  // selectBinder.written
	hasCalls bool                // some expression calls a single-column set-returning function
	rels     []*logical.Relation // function relations that place will append to the FROM clause
}

// relation returns the relation for a set-returning function of the select list. Equal calls
// share one relation.
func (s *setFunctions) relation(c *plan.Call) *logical.Relation {
	for _, r := range s.rels {
		if plan.SameExpr(r.Call, c) {
			return r
		}
	}
	rel := logical.NewFunctionRelation(c.Fn.Name, c, false)
	s.rels = append(s.rels, rel)
	return rel
}

// place decides where the set-returning functions of the select list are evaluated. If there are
// several and each is an entire output column, the projection runs them in lockstep. Otherwise they
// move to FROM as a lateral join, which allows them anywhere in an expression. aggregated is true
// if the SELECT has aggregates or window functions. In that case, or with GROUP BY, the functions
// that are not group keys stay in the projection, and each must be an entire output column.
func (s *setFunctions) place(aggregated bool) error {
	if !s.hasCalls && len(s.rels) == 0 {
		return nil
	}
	if err := s.groupedSets(); err != nil {
		return err
	}
	grouped := aggregated || s.body.Grouped
	calls := s.innermostSets()
	if n := len(calls) + len(s.rels); n > 1 && len(s.rels) > 0 || grouped && len(s.rels) > 0 {
		return sqlerr.New(sqlerr.FeatureNotSupported,
			"this set-returning function is not supported in a select list that has aggregates or other set-returning functions")
	}
	if len(s.body.DistinctOn) > 0 && len(calls)+len(s.rels) > 0 && !s.sortsBySet() {
		// If no sort key uses the set-returning functions, PostgreSQL evaluates them after DISTINCT
		// ON has removed duplicates. This planner does not support that order.
		return sqlerr.Unsupported("a set-returning function in the select list of DISTINCT ON")
	}
	if !grouped && (len(calls) == 1 || s.checkSets() != nil) {
		for ; len(calls) > 0; calls = s.innermostSets() {
			s.joinSets(calls)
		}
	}
	for _, r := range s.rels {
		s.body.From.Items = append(s.body.From.Items, &logical.RelItem{Rel: r})
	}
	return s.checkSets()
}

// hasInnerSet reports whether a set-returning function occurs below the root of e.
func hasInnerSet(e plan.Expr) bool {
	found := false
	plan.EachChild(e, func(child plan.Expr) { found = found || plan.Contains(child, plan.IsSetCall) })
	return found
}

// sortKeyExprs returns the expressions of DISTINCT ON and ORDER BY.
func (s *setFunctions) sortKeyExprs() []plan.Expr {
	out := slices.Clone(s.body.DistinctOn)
	for _, k := range s.body.Order {
		out = append(out, k.Expr)
	}
	return out
}

// sortsBySet reports whether DISTINCT ON or ORDER BY needs the rows of a set-returning function.
func (s *setFunctions) sortsBySet() bool {
	return slices.ContainsFunc(s.sortKeyExprs(), func(key plan.Expr) bool {
		return plan.Contains(key, func(e plan.Expr) bool {
			v, ok := e.(*logical.ColumnVar)
			return plan.IsSetCall(e) || ok && slices.Contains(s.rels, v.Rel)
		})
	})
}

// innermostSets returns the distinct set-returning calls that have no set-returning call in their
// arguments.
func (s *setFunctions) innermostSets() []*plan.Call {
	var calls []*plan.Call
	collect := func(e plan.Expr) bool {
		if plan.IsSetCall(e) && !hasInnerSet(e) && !slices.ContainsFunc(calls, func(c *plan.Call) bool { return plan.SameExpr(c, e) }) {
			calls = append(calls, e.(*plan.Call))
		}
		return true
	}
	for _, t := range s.body.Targets {
		plan.Walk(t.Expr, collect)
	}
	for _, e := range s.sortKeyExprs() {
		plan.Walk(e, collect)
	}
	return calls
}

// joinSets replaces calls with the columns of one relation that runs them in lockstep, as ROWS
// FROM does.
func (s *setFunctions) joinSets(calls []*plan.Call) {
	call := calls[0]
	if len(calls) > 1 {
		call = plan.RowsFrom(calls)
	}
	rel := s.relation(call)
	for i, c := range calls {
		s.replace(c, rel.Ref(i, -1))
	}
}

// groupedSets moves a set-returning function in GROUP BY to FROM, so that it expands before the
// aggregation.
func (s *setFunctions) groupedSets() error {
	var calls []*plan.Call
	for _, g := range s.body.GroupBy {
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
	s.body.From.Items = append(s.body.From.Items, &logical.RelItem{Rel: rel})
	now := rel.Ref(0, -1)
	s.replace(calls[0], now)
	s.body.GroupBy, _ = plan.RewriteList(s.body.GroupBy, func(e plan.Expr) plan.Expr { return s.substitute(e, calls[0], now) })
	return nil
}

// replace substitutes an expression in the select list, ORDER BY and DISTINCT ON.
func (s *setFunctions) replace(old, now plan.Expr) {
	f := func(e plan.Expr) plan.Expr { return s.substitute(e, old, now) }
	for i := range s.body.Targets {
		s.body.Targets[i].Expr = f(s.body.Targets[i].Expr)
	}
	s.body.Order, _ = plan.RewriteKeys(s.body.Order, f)
	s.body.DistinctOn, _ = plan.RewriteList(s.body.DistinctOn, f)
}

// substitute returns e with now in place of old. The copy of a written node counts as written too.
func (s *setFunctions) substitute(e, old, now plan.Expr) plan.Expr {
	if plan.SameExpr(e, old) {
		return now
	}
	out := plan.RewriteChildren(e, func(child plan.Expr) plan.Expr { return s.substitute(child, old, now) })
	if s.written[e] {
		s.written[out] = true
	}
	return out
}

// checkSets rejects a set-returning function that is nested in an output expression.
func (s *setFunctions) checkSets() error {
	for _, t := range s.body.Targets {
		if hasInnerSet(t.Expr) {
			return sqlerr.Unsupported("combining a nested set-returning function with other set-returning functions")
		}
	}
	return nil
}
