package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// splitNullSafeKeys turns each join predicate under which NULL matches NULL into two equalities,
// which a hash join and decorrelation can use as keys. BI tools join on nullable columns this way:
//
//	a = b OR (a IS NULL AND b IS NULL)
//	coalesce(a, 0) = coalesce(b, 0) AND (a IS NULL) = (b IS NULL)
func splitNullSafeKeys(it logical.FromItem, d fn.Dialect) {
	plan.Poll()
	switch it := it.(type) {
	case *logical.FromGroup:
		for _, item := range it.Items {
			splitNullSafeKeys(item, d)
		}
		it.Where = withNullSafeKeys(it.Where, d)
	case *logical.JoinItem:
		splitNullSafeKeys(it.Left, d)
		splitNullSafeKeys(it.Right, d)
		if it.Plain() {
			it.On = withNullSafeKeys(it.On, d)
		}
	}
}

// withNullSafeKeys rewrites a list of conjuncts. If a plain equality already joins the same relations,
// the predicate stays a residual, because a join on one key is much cheaper than on three.
func withNullSafeKeys(conds []plan.Expr, d fn.Dialect) []plan.Expr {
	out := make([]plan.Expr, 0, len(conds))
	for _, c := range conds {
		eq := nullSafeEquality(c)
		if eq == nil || !norm.IsJoinEquality(eq) || norm.CanFail(eq) || !norm.CanCatch(eq) || isJoinedByEquality(conds, norm.RelationsOf(eq)) {
			out = append(out, c)
			continue
		}
		a, b := eq.Args[0], eq.Args[1]
		sameNulls, err := plan.ResolveExact("=", []schema.Type{schema.Bool, schema.Bool}, d)
		if err != nil || !plan.Hashable(a.Type(), b.Type()) || !hasZero(a.Type()) {
			out = append(out, c)
			continue
		}
		out = append(out,
			&plan.Call{Fn: eq.Fn, Args: []plan.Expr{orZero(a), orZero(b)}, Typ: eq.Typ},
			&plan.Call{Fn: sameNulls, Args: []plan.Expr{&plan.IsNull{Arg: a}, &plan.IsNull{Arg: b}}, Typ: schema.Bool})
	}
	return out
}

func isJoinedByEquality(conds []plan.Expr, rels logical.RelSet) bool {
	return slices.ContainsFunc(conds, func(c plan.Expr) bool { return norm.IsJoinEquality(c) && rels.Covers(c) })
}

// nullSafeEquality returns a = b if c is a = b OR (a IS NULL AND b IS NULL), or the CASE to which the
// binder expands a IS NOT DISTINCT FROM b. Otherwise it returns nil.
func nullSafeEquality(c plan.Expr) *plan.Call {
	switch c := c.(type) {
	case *plan.Case:
		if eq := asEquality(c.Else); eq != nil && plan.SameExpr(c, plan.DistinctFrom(eq.Args[0], eq.Args[1], eq, false)) {
			return eq
		}
	case *plan.Or:
		for i, arm := range c.Args {
			if eq := asEquality(arm); eq != nil && len(c.Args) == 2 && testsBothForNull(c.Args[1-i], eq.Args[0], eq.Args[1]) {
				return eq
			}
		}
	}
	return nil
}

func asEquality(e plan.Expr) *plan.Call {
	if eq, ok := e.(*plan.Call); ok && eq.Fn.Name == "=" && len(eq.Args) == 2 {
		return eq
	}
	return nil
}

func testsBothForNull(e, a, b plan.Expr) bool {
	tests := plan.Conjuncts(e)
	return len(tests) == 2 && (testsForNull(tests[0], a) && testsForNull(tests[1], b) || testsForNull(tests[0], b) && testsForNull(tests[1], a))
}

// testsForNull reports whether e is operand IS NULL. The comparison may have widened an integer operand.
func testsForNull(e, operand plan.Expr) bool {
	test, ok := e.(*plan.IsNull)
	if !ok || test.Negated {
		return false
	}
	cast, isCast := operand.(*plan.Cast)
	return plan.SameExpr(test.Arg, operand) || isCast && cast.Type().IsInteger() && cast.Arg.Type().IsInteger() && plan.SameExpr(test.Arg, cast.Arg)
}

// hasZero reports whether the zero column.Value is a valid value of t.
func hasZero(t schema.Type) bool {
	return t.IsNumeric() || t.IsTime() || t.IsText() || t == schema.Bool || t == schema.UUID
}

func orZero(e plan.Expr) plan.Expr {
	zero := column.Value{Type: e.Type()}
	if e.Type() == schema.UUID {
		zero.B = make([]byte, 16)
	}
	return logical.CoalesceOf([]plan.Expr{e, &plan.Const{Value: zero}}, e.Type())
}
