package rls

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// Many policies check a membership table: tenant IN (SELECT …), or the equivalent EXISTS. As a semi
// join, the check runs after the scan's filter, which would evaluate the user's predicates for hidden
// rows. Rewritten to tenant = ANY (ARRAY(SELECT …)) with a precomputed array, the
// check becomes part of the scan's filter.

// WithSets rewrites the membership subqueries of a policy on rel to precomputed arrays, and applies
// WithFetchedSubqueries to the rest.
func WithSets(cond plan.Expr, rel *logical.Relation) plan.Expr {
	each := func(args []plan.Expr) []plan.Expr {
		out := make([]plan.Expr, len(args))
		for i, a := range args {
			out[i] = WithSets(a, rel)
		}
		return out
	}
	switch c := cond.(type) {
	case *plan.And:
		return &plan.And{Args: each(c.Args)}
	case *plan.Or:
		return &plan.Or{Args: each(c.Args)}
	}
	if set := asSet(cond, rel); set != nil {
		return set
	}
	return WithFetchedSubqueries(cond)
}

// WithFetchedSubqueries requires the broker to compute the uncorrelated subqueries of cond that have one value
// before the scan, whichever optimizer rules the user has disabled.
func WithFetchedSubqueries(cond plan.Expr) plan.Expr {
	return plan.Rewrite(cond, func(e plan.Expr) plan.Expr {
		s, ok := e.(*logical.SubqueryExpr)
		if !ok || s.Arg != nil || !logical.IsClosed(s.Query) || logical.IsVolatile(s.Query) {
			return e
		}
		fetched := *s
		fetched.Fetched = true
		return &fetched
	})
}

// asSet rewrites a single-key semi join predicate on rel to = ANY (ARRAY(…)). It returns nil for
// other predicates.
func asSet(cond plan.Expr, rel *logical.Relation) plan.Expr {
	local := logical.RelSet{rel: true}
	// Use the default rules, so that disabling optimizer rules cannot change how a policy is
	// enforced.
	s, ok := logical.MatchSemiJoin(cond, local, optrule.Config{})
	if !ok || s.Kind != plan.JoinSemi || len(s.Conds) != 1 {
		return nil
	}
	own, theirs, _ := logical.EquiJoinKeys(s.Conds[0], local, s.Rels)
	switch {
	case !slices.Contains(setTypes, own.Type().ID) || !slices.Contains(setTypes, theirs.Type().ID) || own.Type().List || theirs.Type().List:
		return nil
	case own.Type().IsText():
		theirs = widened(theirs, schema.Text)
	default:
		own = widened(own, theirs.Type())
		theirs = widened(theirs, own.Type())
	}
	values := &logical.Query{
		Body: &logical.SelectBody{From: &logical.FromGroup{Items: s.Items, Where: s.Inner}, Targets: []logical.Target{{Name: sqltree.NoName, Expr: theirs}}},
		Cols: []logical.OutputColumn{{Name: sqltree.NoName, Typ: theirs.Type()}},
	}
	args := []plan.Expr{own, &logical.SubqueryExpr{Kind: plan.SubqueryArray, Query: values, Typ: theirs.Type().AsList(), Fetched: true}}
	anyOf := plan.Intrinsic(plan.AnyPrefix+"=", plan.ExprTypes(args), fn.Postgres)
	if anyOf == nil || !logical.IsClosed(values) || logical.IsVolatile(values) {
		return nil
	}
	return &plan.Call{Fn: anyOf, Args: args, Typ: schema.Bool}
}

// setTypes are the types of x for which asSet rewrites x IN (SELECT …) to a comparison with a
// precomputed array.
var setTypes = []schema.TypeID{schema.TypeText, schema.TypeVarchar, schema.TypeInt16, schema.TypeInt32, schema.TypeInt64, schema.TypeUUID}

// widened casts e to the given type if that cast cannot fail, and returns e unchanged otherwise.
func widened(e plan.Expr, to schema.Type) plan.Expr {
	if e.Type() == to || !plan.Widens(e.Type(), to) {
		return e
	}
	return &plan.Cast{Arg: e, Typ: to}
}

// WithoutSets replaces the subqueries that the broker computes before the scan with NULL constants.
// The result is only for analysis: it has the shape that cond will have on servers, after the
// broker has evaluated the subqueries.
func WithoutSets(cond plan.Expr) plan.Expr {
	return plan.Rewrite(cond, func(e plan.Expr) plan.Expr {
		if s, ok := e.(*logical.SubqueryExpr); ok && s.Fetched {
			return &plan.Const{Value: column.NullValue(s.Typ)}
		}
		return e
	})
}
