package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// The most common non-plain policy checks a membership table: tenant IN (SELECT …), or the
// equivalent EXISTS. As a semi join it runs after the leaf's filter, which forces non-leakproof
// predicates onto the broker. Rewritten to tenant = ANY (ARRAY(SELECT …)) with a precomputed
// array, it is a plain policy.

// withSets rewrites the membership subqueries of a policy on rel to precomputed arrays.
func withSets(cond Expr, rel *relation) Expr {
	each := func(args []Expr) []Expr {
		out := make([]Expr, len(args))
		for i, a := range args {
			out[i] = withSets(a, rel)
		}
		return out
	}
	switch c := cond.(type) {
	case *And:
		return &And{Args: each(c.Args)}
	case *Or:
		return &Or{Args: each(c.Args)}
	}
	if set := asSet(cond, rel); set != nil {
		return set
	}
	return cond
}

// asSet rewrites a single-key semi join predicate on rel to = ANY (ARRAY(…)). It returns nil for
// other predicates.
func asSet(cond Expr, rel *relation) Expr {
	local := relSet{rel: true}
	s, ok := matchSemiJoin(cond, local, ruleConfig{}) // policies do not depend on the enabled rules
	if !ok || s.kind != JoinSemi || len(s.conds) != 1 {
		return nil
	}
	own, theirs, _ := equiJoinKeys(s.conds[0], local, s.rels)
	switch {
	case !slices.Contains(setTypes, own.Type().ID) || !slices.Contains(setTypes, theirs.Type().ID) || own.Type().List || theirs.Type().List:
		return nil
	case own.Type().IsText():
		theirs = widened(theirs, schema.Text)
	default:
		own = widened(own, theirs.Type())
		theirs = widened(theirs, own.Type())
	}
	values := &query{
		body: &selectBody{from: &fromGroup{items: s.items, where: s.inner}, targets: []target{{name: noName, expr: theirs}}},
		cols: []outputColumn{{name: noName, typ: theirs.Type()}},
	}
	args := []Expr{own, &subqueryExpr{kind: SubqueryArray, query: values, typ: theirs.Type().AsList(), fetched: true}}
	anyOf := intrinsic(AnyPrefix+"=", exprTypes(args), fn.Postgres)
	if anyOf == nil || !isClosed(values) || isVolatile(values) {
		return nil
	}
	return &Call{Fn: anyOf, Args: args, Typ: schema.Bool}
}

// setTypes are the key types for which asSet applies.
var setTypes = []schema.TypeID{schema.TypeText, schema.TypeVarchar, schema.TypeInt16, schema.TypeInt32, schema.TypeInt64, schema.TypeUUID}

// widened casts an expression to another type that holds all its values, and leaves it as it is otherwise.
func widened(e Expr, to schema.Type) Expr {
	if e.Type() == to || !widens(e.Type(), to) {
		return e
	}
	return &Cast{Arg: e, Typ: to}
}

// withoutSets replaces precomputed arrays with placeholder constants, which is the form that
// servers see.
func withoutSets(cond Expr) Expr {
	return Rewrite(cond, func(e Expr) Expr {
		if s, ok := e.(*subqueryExpr); ok && s.fetched {
			return &Const{Value: column.NullValue(s.typ)}
		}
		return e
	})
}
