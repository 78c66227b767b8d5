package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
)

// A volatile function, such as random() or nextval(), must run once for each row that reaches the
// place where it is written. Neither the binder nor a rule may copy a call or move it across an
// operator that changes the number of rows.

func isVolatileCall(e Expr) bool {
	c, ok := e.(*Call)
	return ok && c.Fn.Volatility == fn.Volatile
}

// isVolatile reports whether a query or one of its subqueries calls a volatile function. A CTE that
// the query only reads does not count, because all readers share its result.
func isVolatile(q *query) bool {
	found := false
	eachQueryExpr(q, func(e Expr) { found = found || isVolatileCall(e) })
	return found
}

// hasVolatile is isVolatile for an expression. Pinot's marker for the elements of a multi-value
// column is declared volatile only to keep it from being folded, and does not count.
func hasVolatile(e Expr) bool {
	found := false
	walkDeep(e, func(x Expr) { found = found || isVolatileCall(x) && !isElement(x) })
	return found
}

// sharedOperands collects the operands that the expansion of a construct, such as NULLIF or a row
// comparison, mentions more than once.
type sharedOperands struct{ lets []Let }

// share returns an expression for the value of e that may be copied: a variable if e is volatile,
// otherwise e.
func (s *sharedOperands) share(e Expr) Expr {
	if r, ok := e.(*recordExpr); ok {
		row := *r
		row.fields, _ = rewriteList(r.fields, s.share)
		return &row
	}
	if !hasVolatile(e) {
		return e
	}
	v := &Variable{Typ: e.Type()}
	s.lets = append(s.lets, Let{Var: v, Value: e})
	return v
}

// bind defines the variables around body. Operands are evaluated in the order in which they were
// shared.
func (s *sharedOperands) bind(body Expr) Expr {
	for _, let := range slices.Backward(s.lets) {
		let.Body = body
		body = &let
	}
	return body
}

// computeQualified adds a column for each volatile output or sort key that QUALIFY refers to, so that
// the filter and the output see the same value. Expressions over window functions are left for a
// second call after the window operator.
func (p *planner) computeQualified(n Node, l *layout, b *selectBody) (Node, *layout, error) {
	if b.qualify == nil {
		return n, l, nil
	}
	exprs := slices.Clone(l.exprs)
	pending := func(x Expr) bool { _, ok := x.(*windowExpr); return ok && l.find(x) < 0 }
	b.eachOutput(func(e Expr) {
		if e != b.qualify && hasVolatile(e) && !contains(e, pending) && !slices.Contains(exprs, e) &&
			contains(b.qualify, func(x Expr) bool { return SameExpr(x, e) }) {
			exprs = append(exprs, e)
		}
	})
	added, err := p.lowerAll(exprs[len(l.exprs):], l)
	if err != nil || len(added) == 0 {
		return n, l, err
	}
	out := &Project{Input: n, Exprs: append(columnRefs(n), added...), Out: slices.Clone(n.Columns())}
	for _, e := range added {
		out.Out = append(out.Out, OutCol{Type: e.Type()})
	}
	return out, newLayout(exprs, l.outer), nil
}
