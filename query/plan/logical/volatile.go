package logical

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// A volatile function, such as random() or nextval(), must run once for each row that reaches the
// place where it is written. Neither the binder nor a rule may copy a call or move it across an
// operator that changes the number of rows.

// IsVolatile reports whether a query or one of its subqueries calls a volatile function. A CTE that
// the query only reads does not count, because all readers share its result.
func IsVolatile(q *Query) bool {
	found := false
	EachQueryExpr(q, func(e plan.Expr) { found = found || plan.IsVolatileCall(e) })
	return found
}

// HasVolatileCTE reports whether a query or one of its subqueries defines a volatile CTE.
func HasVolatileCTE(q *Query) bool {
	found := slices.ContainsFunc(q.CTEs, func(c *CTEDef) bool { return IsVolatile(c.Query) || c.Step != nil && IsVolatile(c.Step) })
	q.EachInput(func(in *Query) { found = found || HasVolatileCTE(in) })
	q.EachSlot(func(e *plan.Expr) {
		found = found || plan.Contains(*e, func(x plan.Expr) bool {
			s, ok := x.(*SubqueryExpr)
			return ok && HasVolatileCTE(s.Query)
		})
	})
	return found
}

// HasVolatile reports whether e or one of its subqueries calls a volatile function. It ignores
// plan.ElementOf, the marker for an element of a multi-value column, which is declared volatile
// only so that rules leave it in place.
func HasVolatile(e plan.Expr) bool {
	if r, ok := e.(*RecordExpr); ok {
		return slices.ContainsFunc(r.Parts(), HasVolatile)
	}
	found := false
	WalkDeep(e, func(x plan.Expr) { found = found || plan.IsVolatileCall(x) && !plan.IsElement(x) })
	return found
}

// sameVolatileSubqueries reports whether two otherwise equal expressions may be computed once. Subqueries
// with the same text are equal, but each volatile one must still run.
func sameVolatileSubqueries(a, b plan.Expr) bool {
	volatile := func(e plan.Expr) (out []*Query) {
		plan.Walk(e, func(x plan.Expr) bool {
			if s, ok := x.(*SubqueryExpr); ok && IsVolatile(s.Query) {
				out = append(out, s.Query)
			}
			return true
		})
		return out
	}
	return slices.Equal(volatile(a), volatile(b))
}

// SharedOperands ensures that a volatile operand is evaluated only once when the binder expands a
// construct that repeats the operand. For example, NULLIF(random(), 0) becomes a CASE that uses its
// first argument twice.
type SharedOperands struct{ lets []plan.Let }

// Share returns an expression for the value of e that may be copied: a variable if e is volatile,
// otherwise e.
func (s *SharedOperands) Share(e plan.Expr) plan.Expr {
	if r, ok := e.(*RecordExpr); ok {
		return r.rewriteParts(s.Share)
	}
	if !HasVolatile(e) {
		return e
	}
	v := &plan.Variable{Typ: e.Type()}
	s.lets = append(s.lets, plan.Let{Var: v, Value: e})
	return v
}

// Bind wraps body in a plan.Let for each variable that Share returned. The operands are evaluated
// in the order of the Share calls.
func (s *SharedOperands) Bind(body plan.Expr) plan.Expr {
	for _, let := range slices.Backward(s.lets) {
		let.Body = body
		body = &let
	}
	return body
}

// RejectVolatile returns an error that names a construct if one of its operands is volatile. It is for
// constructs that repeat an operand where SharedOperands cannot bind it, such as in several aggregates.
func RejectVolatile(construct string, loc int, operands ...plan.Expr) error {
	if !slices.ContainsFunc(operands, HasVolatile) {
		return nil
	}
	return sqlerr.Unsupported("a volatile function in " + construct).At(loc).WithHint("Call the function in a subquery in FROM.")
}

// CoalesceOf expands COALESCE to a CASE, so that later arguments are evaluated lazily.
func CoalesceOf(args []plan.Expr, t schema.Type) plan.Expr {
	if len(args) == 1 {
		return args[0]
	}
	out := &plan.Case{Typ: t, Else: args[len(args)-1]}
	for i, a := range args[:len(args)-1] {
		var operand SharedOperands
		if v := operand.Share(a); len(operand.lets) > 0 {
			rest := operand.Bind(CoalesceOf(append([]plan.Expr{v}, args[i+1:]...), t))
			if i == 0 {
				return rest
			}
			out.Else = rest
			break
		}
		out.Whens = append(out.Whens, plan.When{Cond: &plan.IsNull{Arg: a, Negated: true}, Then: a})
	}
	return out
}
