package logical

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
)

// The expressions in this file exist only in a logical query, where columns have no positions yet.
// The physical planner replaces all of them.

// ColumnVar is a column of a relation of the range table.
type ColumnVar struct {
	childless
	Rel *Relation
	Col int
	Typ schema.Type
	Loc int
}

// AggExpr is a call of an aggregate function. The physical planner replaces it with a reference to
// the output of an aggregation operator.
type AggExpr struct {
	Call plan.AggCall
	Typ  schema.Type
	Loc  int
}

// SubqueryExpr is a subquery that is bound but not planned: its plan depends on the
// columns of the operator that evaluates it.
type SubqueryExpr struct {
	Kind plan.SubqueryKind
	// Query is shared by all copies of the expression, such as a group key and the output that repeats
	// it. A rule must overwrite *Query and keep the pointer, so that the copies remain equal.
	Query *Query
	Arg   plan.Expr
	Op    *OpInfo
	Typ   schema.Type
	// Syntax and Scope identify the source of the subquery. Subqueries with the same syntax in the
	// same scope are equal. Scope holds a *sqlbind.scope, which this package cannot import, and is
	// only compared.
	Syntax *pg.SubLink
	Scope  any
	// Fetched is true for a subquery in a row-level security policy that returns the allowed
	// values, such as tenant IDs, as an array. It must run before the table scan, so that its
	// result is a constant in the scan's filter; see rls.WithSets.
	Fetched bool
	// PerCall is true for the body of a SQL function that calls a volatile function. It runs for
	// each row, even if it has no outer references.
	PerCall bool
}

// GroupRef references a group key of a query with grouping sets. It is NULL in the sets that omit
// the key.
type GroupRef struct {
	childless
	Body  *SelectBody
	Index int
	Typ   schema.Type
}

// RecordExpr is a row constructor, a whole-row reference or a composite function result. The binder
// either decomposes it into fields or converts it with rowValue.
type RecordExpr struct {
	childless
	Names  []string
	Fields []plan.Expr
	// Nullable is true if the row itself can be NULL, for example because an outer join NULL-extends it.
	Nullable bool
	// Presence is NULL for a NULL row and TRUE otherwise, also for a row whose fields are all NULL. It is set if Nullable
	// is true, and for a row in a subquery's column, which a later join can make Nullable.
	Presence plan.Expr
	// Constructor is true for ROW(…) itself, as opposed to a reference to its value. Only constructors are
	// compared field by field, with the usual rules for NULL.
	Constructor bool
	Typ         schema.Type // the table's row type, or the zero Type
	// StarErr is the error for expanding the row with .*, if its table has lost one of Relation.Dropped.
	StarErr error
}

// Parts returns the expressions that determine the row's value: its fields, followed by Presence if it is Nullable.
func (e *RecordExpr) Parts() []plan.Expr {
	if !e.Nullable {
		return e.Fields
	}
	return append(slices.Clip(e.Fields), e.Presence)
}

// IfPresent returns CASE WHEN w IS NOT NULL THEN e … END, with one WHEN clause for each w in witnesses.
func IfPresent(e plan.Expr, witnesses ...plan.Expr) plan.Expr {
	out := &plan.Case{Else: &plan.Const{Value: column.NullValue(e.Type())}, Typ: e.Type()}
	for _, w := range witnesses {
		out.Whens = append(out.Whens, plan.When{Cond: &plan.IsNull{Arg: w, Negated: true}, Then: e})
	}
	return out
}

// rewriteParts returns a copy of the row with f applied to each of its parts.
func (e *RecordExpr) rewriteParts(f func(plan.Expr) plan.Expr) *RecordExpr {
	row := *e
	if row.Fields, _ = plan.RewriteList(e.Fields, f); e.Nullable {
		row.Presence = f(e.Presence)
	}
	return &row
}

// Type implements plan.Expr.
func (e *ColumnVar) Type() schema.Type { return e.Typ }

// Type implements plan.Expr.
func (e *AggExpr) Type() schema.Type { return e.Typ }

// Type implements plan.Expr.
func (e *SubqueryExpr) Type() schema.Type { return e.Typ }

// Type implements plan.Expr.
func (e *RecordExpr) Type() schema.Type { return recordType(e.Typ) }

// Type implements plan.Expr.
func (e *GroupRef) Type() schema.Type { return e.Typ }

// recordType returns row if it is set, and the anonymous record type otherwise.
func recordType(row schema.Type) schema.Type {
	if row.ID == schema.TypeInvalid {
		return pgtype.RecordType
	}
	return row
}

// WindowExpr is a call of a window function. The physical planner replaces it with a reference to
// the output of a Window operator.
type WindowExpr struct{ plan.WindowCall }

// Type implements Expr.
func (e *WindowExpr) Type() schema.Type { return e.Typ }

// MaxCopiedNodes bounds the nodes that a rule may add to a query by replacing column references
// with the expression that computes the column. Without a bound, n nested subqueries that each
// compute x + x would yield 2^n nodes.
const MaxCopiedNodes = 4096

// SubstitutedSize returns the number of nodes that e has once each column reference is replaced
// with an expression of columnSize nodes.
func SubstitutedSize(e plan.Expr, columnSize func(*ColumnVar) int) int {
	n := 0
	plan.Walk(e, func(x plan.Expr) bool {
		if v, ok := x.(*ColumnVar); ok {
			n += columnSize(v)
		} else {
			n++
		}
		return true
	})
	return n
}

// NodeCount returns the number of nodes in e, excluding the contents of subqueries.
func NodeCount(e plan.Expr) int { return SubstitutedSize(e, func(*ColumnVar) int { return 1 }) }

// AtLocation returns a copy of a column reference with the source position loc. It returns any
// other expression unchanged.
func AtLocation(e plan.Expr, loc int) plan.Expr {
	if v, ok := e.(*ColumnVar); ok {
		c := *v
		c.Loc = loc
		return &c
	}
	return e
}

// OpInfo is a comparison operator whose overload has been resolved for the operand types.
type OpInfo struct {
	Fn *fn.Func
}

// HasSubquery reports whether e contains a subquery.
func HasSubquery(e plan.Expr) bool {
	return plan.Contains(e, func(x plan.Expr) bool { _, ok := x.(*SubqueryExpr); return ok })
}

// Immovable reports whether moving the node e into or out of a subquery could change the result.
// That applies to aggregates, window functions, GROUPING, and volatile or set-returning calls.
func Immovable(e plan.Expr) bool {
	switch e := e.(type) {
	case *plan.Call:
		return e.Fn.Set || e.Fn.Volatility == fn.Volatile
	case *AggExpr, *WindowExpr, *GroupingExpr, SetNumber:
		return true
	}
	return false
}

// VarKey identifies a column of a relation, for use as a map key.
type VarKey struct {
	Rel *Relation
	Col int
}

// ExprName returns the name of the intermediate column that holds e, or "".
func ExprName(e plan.Expr) string {
	if v, ok := e.(*ColumnVar); ok {
		return v.Rel.Cols[v.Col].Name
	}
	if g, ok := e.(*GroupRef); ok {
		return ExprName(g.Body.GroupBy[g.Index])
	}
	if a, ok := e.(*AggExpr); ok {
		return a.Call.Spec.Name
	}
	if _, ok := e.(SetNumber); ok {
		return "grouping set"
	}
	return ""
}

// ReplaceRelations returns e with each reference to a column of relation r redirected to the same
// column of with[r], if that is set. It does not enter subqueries.
func ReplaceRelations(e plan.Expr, with map[*Relation]*Relation) plan.Expr {
	return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		if v, ok := x.(*ColumnVar); ok && with[v.Rel] != nil {
			c := *v
			c.Rel = with[v.Rel]
			return &c
		}
		return x
	})
}
