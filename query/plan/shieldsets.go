package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// The commonest policy that is not plain asks a table of members: tenant IN (SELECT …), or the same by EXISTS. As a semi join it
// comes behind the leaf's filter, so that conditions which can fail have to wait for the broker. With its values fetched
// first, tenant = ANY (ARRAY(SELECT …)), it is a plain policy.

// withSets returns the condition of a policy on rel with such subqueries as sets that are fetched before the leaf runs.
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

// asSet returns a condition that is true where a semi join by one column of rel finds a partner, nil for any other.
func asSet(cond Expr, rel *relation) Expr {
	local := relSet{rel: true}
	s, ok := semiJoin(cond, local, ruleConfig{}) // policies do not depend on the enabled rules
	if !ok || s.kind != JoinSemi || len(s.conds) != 1 {
		return nil
	}
	own, theirs, _ := keys(s.conds[0], local, s.rels)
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
		cols: []queryCol{{name: noName, typ: theirs.Type()}},
	}
	args := []Expr{own, &subExpr{kind: SubqueryArray, query: values, typ: theirs.Type().AsList(), fetched: true}}
	anyOf := builtin(AnyPrefix+"=", exprTypes(args), fn.Postgres)
	if anyOf == nil || !isClosed(values) || isVolatile(values) {
		return nil
	}
	return &Call{Fn: anyOf, Args: args, Typ: schema.Bool}
}

// setTypes are those of which servers look a set's values up.
var setTypes = []schema.TypeID{schema.TypeText, schema.TypeVarchar, schema.TypeInt16, schema.TypeInt32, schema.TypeInt64, schema.TypeUUID}

// widened casts an expression to another type that holds all its values, and leaves it as it is otherwise.
func widened(e Expr, to schema.Type) Expr {
	if e.Type() == to || !widens(e.Type(), to) {
		return e
	}
	return &Cast{Arg: e, Typ: to}
}

// withoutSets returns a condition as servers get it, with constants for the sets.
func withoutSets(cond Expr) Expr {
	return rewrite(cond, func(e Expr) Expr {
		if s, ok := e.(*subExpr); ok && s.fetched {
			return &Const{Value: column.NullValue(s.typ)}
		}
		return e
	})
}
