package plan

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// A conjunct that hides rows carries a mark while the statement is planned. The mark keeps the optimizer
// from mixing it with the user's predicates, so that package finalize can still separate the two. Any
// predicate without a mark counts as the user's.

// HidingKind says who wrote a conjunct that hides rows. Its values are the names of the marks.
type HidingKind string

const (
	// HidingPolicy marks a conjunct that the user cannot choose, such as a row policy.
	HidingPolicy HidingKind = "row policy"
	// HidingFilter marks a conjunct that hides rows from the reader, but whose author may be subject to
	// a policy too: the row filter of a user's own token, or the WHERE clause of a security barrier.
	HidingFilter HidingKind = "row filter"
)

// Hiding returns cond with a mark. The result has the same value as cond. If cond reads no column, anchor
// must be a column of the restricted table, or the optimizer could apply cond to another table of a join.
func Hiding(kind HidingKind, cond Expr, anchor ...Expr) Expr {
	args := append([]Expr{cond}, anchor...)
	return &Call{Fn: hidingFunc(kind, ExprTypes(args)), Args: args, Typ: schema.Bool}
}

// AsHiding returns the operands of an expression that Hiding built. For any other expression, it
// returns e and an empty kind.
func AsHiding(e Expr) (cond Expr, kind HidingKind) {
	if c, ok := e.(*Call); ok && isHidingName(c.Fn.Name) {
		return c.Args[0], HidingKind(c.Fn.Name)
	}
	return e, ""
}

func isHidingName(name string) bool {
	return name == string(HidingPolicy) || name == string(HidingFilter)
}

func hidingFunc(kind HidingKind, args []schema.Type) *fn.Func {
	return &fn.Func{
		Name: string(kind), Args: args, Ret: schema.Bool, NullCall: true,
		Eval: func(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
			out.Reset(schema.Bool)
			for i := range n {
				out.Append(args[0].Value(i))
			}
			return nil
		},
	}
}
