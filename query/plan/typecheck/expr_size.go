package typecheck

import (
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// maxExprSize limits the nodes of an expression. BETWEEN, COALESCE and simple CASE repeat an
// operand, so nesting them grows the tree exponentially.
const maxExprSize = 200_000

// CheckRepeat returns an error if repeating e the given number of times would exceed maxExprSize
// nodes.
func (tc *Checker) CheckRepeat(e plan.Expr, times, loc int) error {
	if tc.size(e) > maxExprSize/max(times, 1) {
		return sqlerr.New(sqlerr.StatementTooComplex, "expression is too complex").At(loc)
	}
	return nil
}

// size counts the nodes of an expression, with shared subtrees counted at every occurrence.
// Memoization keeps the time linear.
func (tc *Checker) size(e plan.Expr) int {
	if n, ok := tc.sizes[e]; ok {
		return n
	}
	n := 1
	plan.EachChild(e, func(c plan.Expr) { n += tc.size(c) })
	if r, ok := e.(*logical.RecordExpr); ok {
		for _, f := range r.Parts() {
			n += tc.size(f)
		}
	}
	if s, ok := e.(*logical.SubqueryExpr); ok {
		s.Query.EachSlot(func(e *plan.Expr) { n += tc.size(*e) })
		s.Query.EachNested(func(q *logical.Query) { q.EachSlot(func(e *plan.Expr) { n += tc.size(*e) }) })
	}
	n = min(n, maxExprSize+1)
	if n > 8 {
		tc.sizes[e] = n
	}
	return n
}
