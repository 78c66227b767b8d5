package norm

import (
	"strings"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// LeafSafe reports whether servers can evaluate an expression. It must depend only on the row and
// on per-execution constants, and its functions must be resolvable by name and argument types.
func LeafSafe(e plan.Expr, d fn.Dialect) bool {
	switch e := e.(type) {
	case *plan.ColRef, *logical.ColumnVar, *plan.Const, *plan.Param:
		return true
	case *plan.OuterRef, *plan.Let, *plan.Variable, *plan.Subquery, *logical.SubqueryExpr, *logical.AggExpr, *logical.OuterAgg,
		*logical.WindowExpr, *logical.RecordExpr, *logical.GroupingExpr, *logical.GroupRef, logical.SetNumber:
		return false
	case *plan.Call:
		if FoldsAtBind(e) {
			return true
		}
		if e.Fn.Set || !ServerCanCall(e, d) {
			return false
		}
	case *plan.Cast:
		if sessionCast(e.Arg.Type(), e.Typ) && !FoldsAtBind(e) {
			return false
		}
	}
	ok := true
	plan.EachChild(e, func(c plan.Expr) { ok = ok && LeafSafe(c, d) })
	return ok
}

// ServerCanCall reports whether the function of c gives the same result on a server as on the broker. It
// does not check the arguments.
func ServerCanCall(c *plan.Call, d fn.Dialect) bool {
	return !c.Fn.NeedsSession && c.Fn.Volatility != fn.Volatile && resolvable(c, d)
}

// resolvable reports whether decoding a fragment would resolve the call to the same function.
func resolvable(c *plan.Call, d fn.Dialect) bool {
	if strings.HasPrefix(c.Fn.Name, plan.FilterMVPrefix) {
		// The name contains the FILTERMV predicate, which the decoder compiles in the same way as
		// the binder.
		return true
	}
	f, err := plan.ResolveExact(c.Fn.Name, plan.ExprTypes(c.Args), d)
	if err != nil {
		return false
	}
	return f == c.Fn || plan.Intrinsic(c.Fn.Name, plan.ExprTypes(c.Args), d) != nil
}

// FoldsAtBind reports whether an expression is a constant once parameters and
// session are known.
func FoldsAtBind(e plan.Expr) bool {
	switch e := e.(type) {
	case *plan.Const, *plan.Param:
		return true
	case *plan.Call:
		if e.Fn.Set || e.Fn.Volatility == fn.Volatile {
			return false
		}
	case *plan.Cast, *plan.And, *plan.Or, *plan.Not, *plan.IsNull, *plan.In, *plan.Case, *plan.Array:
	default:
		return false
	}
	ok := true
	plan.EachChild(e, func(c plan.Expr) { ok = ok && FoldsAtBind(c) })
	return ok
}

// IsConstantBound reports whether c compares v with values that are constant during one execution.
func IsConstantBound(c plan.Expr, v *logical.ColumnVar) bool {
	switch c := c.(type) {
	case *plan.In:
		return plan.SameExpr(c.Arg, v)
	case *plan.Call:
		return len(c.Args) == 2 && plan.IsComparison(c.Fn.Name) && c.Fn.Name != "<>" &&
			(plan.SameExpr(c.Args[0], v) && FoldsAtBind(c.Args[1]) || plan.SameExpr(c.Args[1], v) && FoldsAtBind(c.Args[0]))
	}
	return false
}
