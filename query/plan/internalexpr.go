package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// The expressions in this file exist only in a logical query, where columns have no positions yet.
// The physical planner replaces all of them.

// columnVar is a column of a relation of the range table.
type columnVar struct {
	childless
	rel *relation
	col int
	typ schema.Type
	loc int
}

// aggExpr is an aggregation, to be computed by an operator below.
type aggExpr struct {
	call AggCall
	typ  schema.Type
	loc  int
}

// subqueryExpr is a subquery that is bound but not planned: its plan depends on the
// columns of the operator that evaluates it.
type subqueryExpr struct {
	kind SubqueryKind
	// query is shared by all copies of the expression, such as a group key and the output that repeats
	// it. A rule must overwrite *query and keep the pointer, so that the copies remain equal.
	query *query
	arg   Expr
	op    *opInfo
	typ   schema.Type
	// syntax and scope identify the source of the subquery. Subqueries with the same syntax in the
	// same scope are equal.
	syntax *pg.SubLink
	scope  any
	// fetched marks a policy's value set, which must become a constant in the leaf's filter; see
	// package rls.
	fetched bool
}

// groupRef references a group key of a query with grouping sets. It is NULL in the sets that omit
// the key.
type groupRef struct {
	childless
	body  *selectBody
	index int
	typ   schema.Type
}

// recordExpr is a row constructor, a whole-row reference or a composite function result. The binder
// either decomposes it into fields or converts it with rowValue.
type recordExpr struct {
	childless
	names  []string
	fields []Expr
	// nullable is true if an outer join can NULL-extend the row.
	nullable bool
	typ      schema.Type // the table's row type, or the zero Type
}

func (e *columnVar) Type() schema.Type    { return e.typ }
func (e *aggExpr) Type() schema.Type      { return e.typ }
func (e *subqueryExpr) Type() schema.Type { return e.typ }
func (e *recordExpr) Type() schema.Type   { return recordType(e.typ) }

func (e *groupRef) Type() schema.Type { return e.typ }

// recordType returns row if it is set, and the anonymous record type otherwise.
func recordType(row schema.Type) schema.Type {
	if row.ID == schema.TypeInvalid {
		return fn.RecordType
	}
	return row
}

// Conjuncts splits a predicate at its ANDs, including nested ones. It returns nil for nil.
func Conjuncts(e Expr) []Expr {
	if e == nil {
		return nil
	}
	if a, ok := e.(*And); ok {
		var out []Expr
		for _, x := range a.Args {
			out = append(out, Conjuncts(x)...)
		}
		return out
	}
	return []Expr{e}
}

// conjoin is the AND of a list, nil for an empty one.
func conjoin(list []Expr) Expr {
	switch len(list) {
	case 0:
		return nil
	case 1:
		return list[0]
	}
	return &And{Args: slices.Clone(list)}
}
