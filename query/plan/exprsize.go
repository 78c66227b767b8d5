package plan

import "github.com/alluviumdb/alluvium/internal/sqlerr"

// maxExprSize limits the nodes of an expression. BETWEEN, COALESCE and simple CASE repeat an
// operand, so nesting them grows the tree exponentially.
const maxExprSize = 200_000

// checkRepeat returns an error if that many copies of e would exceed maxExprSize.
func (tc *checker) checkRepeat(e Expr, times, loc int) error {
	if tc.size(e) > maxExprSize/max(times, 1) {
		return sqlerr.New(sqlerr.StatementTooComplex, "expression is too complex").At(loc)
	}
	return nil
}

// size counts the nodes of an expression, with shared subtrees counted at every occurrence.
// Memoization keeps the time linear.
func (tc *checker) size(e Expr) int {
	if n, ok := tc.sizes[e]; ok {
		return n
	}
	n := 1
	EachChild(e, func(c Expr) { n += tc.size(c) })
	if r, ok := e.(*recordExpr); ok {
		for _, f := range r.fields {
			n += tc.size(f)
		}
	}
	if s, ok := e.(*subqueryExpr); ok {
		s.query.eachSlot(func(e *Expr) { n += tc.size(*e) })
		s.query.eachNested(func(q *query) { q.eachSlot(func(e *Expr) { n += tc.size(*e) }) })
	}
	n = min(n, maxExprSize+1)
	if n > 8 {
		tc.sizes[e] = n
	}
	return n
}

// maxCopiedNodes bounds the nodes that a rule may add to a query by replacing column references
// with the expression that computes the column. Without a bound, n nested subqueries that each
// compute x + x would yield 2^n nodes.
const maxCopiedNodes = 4096

// substitutedSize returns the number of nodes that e has once each column reference is replaced
// with an expression of columnSize nodes.
func substitutedSize(e Expr, columnSize func(*columnVar) int) int {
	n := 0
	walk(e, func(x Expr) bool {
		if v, ok := x.(*columnVar); ok {
			n += columnSize(v)
		} else {
			n++
		}
		return true
	})
	return n
}

func nodeCount(e Expr) int { return substitutedSize(e, func(*columnVar) int { return 1 }) }

// fitsOverLeaf reports whether overLeaf would add at most maxCopiedNodes to e.
func fitsOverLeaf(leaf *Leaf, e Expr) bool {
	added := 0
	return !contains(e, func(x Expr) bool {
		if c, ok := x.(*ColRef); ok && x != e { // a bare reference only moves the expression
			added += nodeCount(leaf.Output[c.Index]) - 1
		}
		return added > maxCopiedNodes
	})
}
