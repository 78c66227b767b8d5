package plan

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// leafSafe reports whether servers can evaluate an expression. It must depend only on the row and
// on per-execution constants, and its functions must be resolvable by name and argument types.
func leafSafe(e Expr, d fn.Dialect) bool {
	switch e := e.(type) {
	case *ColRef, *columnVar, *Const, *Param:
		return true
	case *OuterRef, *Let, *Variable, *Subquery, *subqueryExpr, *aggExpr, *outerAgg, *windowExpr, *recordExpr, *groupingExpr, *groupRef, setNumber:
		return false
	case *Call:
		if foldsAtBind(e) {
			return true
		}
		if e.Fn.Set || e.Fn.NeedsSession || e.Fn.Volatility == fn.Volatile || !resolvable(e, d) {
			return false
		}
	case *Cast:
		if sessionCast(e.Arg.Type(), e.Typ) && !foldsAtBind(e) {
			return false
		}
	}
	ok := true
	EachChild(e, func(c Expr) { ok = ok && leafSafe(c, d) })
	return ok
}

// resolvable reports whether decoding a fragment would resolve the call to the same function.
func resolvable(c *Call, d fn.Dialect) bool {
	if strings.HasPrefix(c.Fn.Name, filterMVPrefix) {
		return true // the decoder compiles the name just as the binder did
	}
	f, err := resolveExact(c.Fn.Name, exprTypes(c.Args), d)
	if err != nil {
		return false
	}
	return f == c.Fn || intrinsic(c.Fn.Name, exprTypes(c.Args), d) != nil
}

// foldsAtBind reports whether an expression is a constant once parameters and
// session are known.
func foldsAtBind(e Expr) bool {
	switch e := e.(type) {
	case *Const, *Param:
		return true
	case *Call:
		if e.Fn.Set || e.Fn.Volatility == fn.Volatile {
			return false
		}
	case *Cast, *And, *Or, *Not, *IsNull, *In, *Case, *Array:
	default:
		return false
	}
	ok := true
	EachChild(e, func(c Expr) { ok = ok && foldsAtBind(c) })
	return ok
}

// hashable reports whether equality of a type is equality of its stored form,
// so that = can be a join key.
func hashable(l, r schema.Type) bool { return sameOrder(l, r) }
