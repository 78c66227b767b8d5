package plan

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Expr is a typed scalar expression over the columns of one input. A finished plan contains only
// the types of this file. During planning, a tree can also contain a LogicalExpr.
type Expr interface {
	// Type is the type of the value.
	Type() schema.Type
}

// LogicalExpr is an expression that exists only during planning. Package logical implements it, so
// that the walks of this package cover those expressions too. The methods take no callbacks, because
// an interface call would make the closures of every walk escape to the heap.
type LogicalExpr interface {
	Expr
	// Children returns the operands, which the caller must not modify. outer is true if the
	// operands belong to an enclosing query, like the arguments of an outer aggregate.
	// RewriteChildren visits such operands, but EachChild skips them.
	Children() (children []Expr, outer bool)
	// WithChildren returns a copy with other operands. It is called only if there are operands.
	WithChildren(children []Expr) Expr
	// Equal reports whether other is structurally equal.
	Equal(other Expr) bool
}

// ColRef is column Index of the operator's input. In a Leaf, it indexes Leaf.Cols.
type ColRef struct {
	Index int
	Name  string
	Typ   schema.Type
}

// Const is a constant.
type Const struct{ Value column.Value }

// Param is parameter $N (from 1), replaced by a Const before execution.
type Param struct {
	N   int
	Typ schema.Type
}

// Call is a function or operator applied to arguments that already have the
// types of its overload.
type Call struct {
	Fn   *fn.Func
	Args []Expr
	Typ  schema.Type
}

// Cast converts its argument to Typ.
type Cast struct {
	Arg Expr
	Typ schema.Type
}

// And is three-valued conjunction of its arguments (two or more).
type And struct{ Args []Expr }

// Or is three-valued disjunction.
type Or struct{ Args []Expr }

// Not is three-valued negation.
type Not struct{ Arg Expr }

// IsNull tests for NULL (never NULL itself); Negated is IS NOT NULL.
type IsNull struct {
	Arg     Expr
	Negated bool
}

// In tests membership in a list of constants of the argument's kind. If HasNull is set, the list
// also contained NULL, so a miss yields NULL.
type In struct {
	Arg     Expr
	List    *column.Vector // without NULLs, distinct
	HasNull bool
	Negated bool
}

// When is one branch of a Case.
type When struct{ Cond, Then Expr }

// Case is the searched CASE (the simple form is rewritten to it); branches are
// evaluated only for the rows that reach them. Else may be nil: NULL.
type Case struct {
	Whens []When
	Else  Expr
	Typ   schema.Type
}

// Array is ARRAY[…].
type Array struct {
	Elems []Expr
	Typ   schema.Type // list type
}

// Let evaluates Value once for each row, and then Body, in which Var stands for the result. It lets
// Body use a volatile value more than once. Leaves cannot evaluate it.
type Let struct {
	Var         *Variable
	Value, Body Expr
}

// Variable refers to the value that an enclosing Let has computed. It is matched to Let.Var by
// pointer identity.
type Variable struct{ Typ schema.Type }

// OuterRef is a correlated reference to column Index of an enclosing query. Depth is 1 for the
// immediately enclosing query, 2 for its parent, and so on. An OuterRef occurs only inside the plan
// of a Subquery or a lateral join.
type OuterRef struct {
	Depth int
	Index int
	Typ   schema.Type
}

// SubqueryKind describes how a subquery is used in an expression.
type SubqueryKind uint8

// The kinds of subquery.
const (
	SubqueryScalar SubqueryKind = iota // one value; SQLSTATE 21000 if there are several rows
	SubqueryExists
	SubqueryAny   // Arg Op ANY (plan): Op compares Arg with column 0
	SubqueryAll   // Arg Op ALL (plan)
	SubqueryArray // ARRAY(plan)
)

// Subquery is a subquery inside an expression. RunsOnce determines where it is evaluated.
type Subquery struct {
	Kind SubqueryKind
	Plan Node
	// Correlated is true if Plan must run once per row, usually because it has outer references.
	Correlated bool
	// PerCall is true for the body of a volatile SQL function. No part of its result is reused from
	// one row to the next. It implies Correlated.
	PerCall bool
	Arg     Expr     // left operand of ANY or ALL
	Op      *fn.Func // compares Arg with the first column of Plan
	Typ     schema.Type
}

// AggCall is an aggregation over rows of the input.
type AggCall struct {
	Spec   *agg.Spec
	Args   []Expr
	Filter Expr // FILTER (WHERE …), nil for none
	// Params holds the direct arguments, such as a percentile, as long as one of them is not
	// constant yet. It is nil once their values have been stored in Spec.
	Params []Expr
	// OrderBy orders the input within the aggregate (array_agg, string_agg). Such an aggregate has no
	// partial states.
	OrderBy []SortKey
	// Merges is true if Args are the columns of partial states instead of arguments. Only
	// MergingCalls sets it, for an Aggregate.
	Merges bool
}

// SortKey is one ORDER BY item.
type SortKey struct {
	Expr       Expr
	Desc       bool
	NullsFirst bool
}

// Type implements Expr.
func (e *ColRef) Type() schema.Type { return e.Typ }

// Type implements Expr.
func (e *Const) Type() schema.Type { return e.Value.Type }

// Type implements Expr.
func (e *Param) Type() schema.Type { return e.Typ }

// Type implements Expr.
func (e *Call) Type() schema.Type { return e.Typ }

// Type implements Expr.
func (e *Cast) Type() schema.Type { return e.Typ }

// Type implements Expr.
func (e *And) Type() schema.Type { return schema.Bool }

// Type implements Expr.
func (e *Or) Type() schema.Type { return schema.Bool }

// Type implements Expr.
func (e *Not) Type() schema.Type { return schema.Bool }

// Type implements Expr.
func (e *IsNull) Type() schema.Type { return schema.Bool }

// Type implements Expr.
func (e *In) Type() schema.Type { return schema.Bool }

// Type implements Expr.
func (e *Case) Type() schema.Type { return e.Typ }

// Type implements Expr.
func (e *Array) Type() schema.Type { return e.Typ }

// Type implements Expr.
func (e *OuterRef) Type() schema.Type { return e.Typ }

// Type implements Expr.
func (e *Subquery) Type() schema.Type { return e.Typ }

// Type implements Expr.
func (e *Let) Type() schema.Type { return e.Body.Type() }

// Type implements Expr.
func (e *Variable) Type() schema.Type { return e.Typ }
