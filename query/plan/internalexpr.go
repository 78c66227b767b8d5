package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// The types of this file are expressions of a bound query that has no plan
// yet: its columns are not numbered. They never occur in a finished plan.

// colVar is a column of a relation of the range table.
type colVar struct {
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

// subExpr is a subquery that is bound but not planned: its plan depends on the
// columns of the operator that evaluates it.
type subExpr struct {
	kind SubqueryKind
	// query is shared by all copies of the expression, such as a group key and the output that repeats
	// it. A rule must overwrite *query and keep the pointer, so that the copies remain equal.
	query *query
	arg   Expr
	op    *opInfo
	typ   schema.Type
	// syntax and scope say what the subquery was made of: the same text in the
	// same surroundings means the same.
	syntax *pg.SubLink
	scope  *scope
	// fetched tells that it is a set of a policy, which must be a constant in the filter of its leaf: see withSets.
	fetched bool
}

func (e *subExpr) equal(o *subExpr) bool {
	if e.kind != o.kind || !equal(e.arg, o.arg) {
		return false
	}
	return e.query == o.query || e.syntax != nil && o.syntax != nil && e.scope == o.scope && sameSyntax(e.syntax, o.syntax)
}

// groupRef is a group column of a query with grouping sets, where it may be NULL
// though the expression that is grouped by is not.
type groupRef struct {
	body  *selectBody
	index int
	typ   schema.Type
}

// recordExpr is a value of several columns: a row, a table's row or the result
// of a function. It exists only to be taken apart; see rowValue.
type recordExpr struct {
	names  []string
	fields []Expr
	// nullable tells that a join may have put NULLs in the place of the row.
	nullable bool
	typ      schema.Type // of a table's row, else the zero Type
}

func (e *colVar) Type() schema.Type     { return e.typ }
func (e *aggExpr) Type() schema.Type    { return e.typ }
func (e *subExpr) Type() schema.Type    { return e.typ }
func (e *recordExpr) Type() schema.Type { return recordType(e.typ) }

func (e *groupRef) Type() schema.Type { return e.typ }

func (*groupRef) expr()   {}
func (*colVar) expr()     {}
func (*aggExpr) expr()    {}
func (*subExpr) expr()    {}
func (*recordExpr) expr() {}

// recordType is the type of a row: that of a table's rows, if it is one.
func recordType(row schema.Type) schema.Type {
	if row.ID == schema.TypeInvalid {
		return pgtype.RecordType
	}
	return row
}

// Conjuncts splits a condition at its ANDs, also at those inside others. Of nil there are none.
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
