package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// A conjunct that hides rows carries a mark while the statement is planned. The mark keeps the optimizer
// from mixing it with other predicates. Package finalize then removes the marks, and puts the other
// predicates behind a guard. Any predicate without a mark counts as the user's.

// The names of the intrinsics of the mark and of the guard.
const (
	HidingName = "hides rows"
	guardName  = "for visible rows"
)

// HidingRank orders the conjuncts that hide rows. The author of a conjunct may be an attacker on those of
// lower ranks, so it must see only the rows that they show.
type HidingRank int32

const (
	// RankPolicy is the rank of row policies, and of the filters that an administrator has put into a token.
	RankPolicy HidingRank = iota
	// RankOwnFilter is the rank of a filter in a token that its user has created.
	RankOwnFilter
	// RankView is the rank of the WHERE clause of the innermost view that hides rows. Enclosing views have higher ranks.
	RankView
	// RankAuthor is the rank of the predicates in a confined statement that do not depend on its caller (see Confinement).
	RankAuthor HidingRank = 1 << 30
)

// Hiding returns cond with a mark. The result selects the same rows as cond. If cond reads no column, anchor
// must be a column of the restricted table, or the optimizer could apply cond to another table of a join.
func Hiding(rank HidingRank, cond Expr, anchor ...Expr) Expr {
	args := append([]Expr{cond, Int32Const(int(rank))}, anchor...)
	return &Call{Fn: conjunctionFunc(HidingName, ExprTypes(args), 1), Args: args, Typ: schema.Bool}
}

// AsHiding returns the operands of an expression that Hiding built. For any other expression, it
// returns e and false.
func AsHiding(e Expr) (cond Expr, rank HidingRank, ok bool) {
	c, ok := e.(*Call)
	if !ok || c.Fn.Name != HidingName {
		return e, 0, false
	}
	n, _ := ConstInt(c.Args[1])
	return c.Args[0], HidingRank(n), true
}

// IsHiding reports whether e was built by Hiding.
func IsHiding(e Expr) bool {
	_, _, ok := AsHiding(e)
	return ok
}

// Guarded returns a conjunct for the filter of a leaf that selects the rows that pass all of conds. A server
// evaluates it after all other conjuncts, and each of conds only for the rows that have passed those before it.
//
// INVARIANT: nothing else evaluates a guard, or draws a conclusion from its operands.
func Guarded(conds []Expr) Expr {
	return &Call{Fn: conjunctionFunc(guardName, ExprTypes(conds), len(conds)), Args: conds, Typ: schema.Bool}
}

// IsGuard reports whether e was built by Guarded.
func IsGuard(e Expr) bool {
	c, ok := e.(*Call)
	return ok && c.Fn.Name == guardName
}

// rowPolicyIntrinsic instantiates one of this file's intrinsics, or returns nil.
func rowPolicyIntrinsic(name string, args []schema.Type) *fn.Func {
	switch {
	case name == HidingName && len(args) >= 2 && args[0] == schema.Bool:
		return conjunctionFunc(name, args, 1)
	case name == guardName && len(args) > 0 && !slices.ContainsFunc(args, func(t schema.Type) bool { return t != schema.Bool }):
		return conjunctionFunc(name, args, len(args))
	}
	return nil
}

// conjunctionFunc returns a function that reports whether its first n arguments are all true.
func conjunctionFunc(name string, args []schema.Type, n int) *fn.Func {
	return &fn.Func{
		Name: name, Args: args, Ret: schema.Bool, NullCall: true,
		Eval: func(_ *fn.Context, in []*column.Vector, rows int, _ column.Bitmap, out *column.Vector) error {
			out.Reset(schema.Bool)
			out.Resize(rows)
			for i := range rows {
				out.Bools[i] = !slices.ContainsFunc(in[:n], func(v *column.Vector) bool { return v.IsNull(i) || v.Value(i).I == 0 })
			}
			return nil
		},
	}
}

// IsTime reports whether c, a column of l, is a timestamp or the table's time column. Queries may skip segments by
// such a column even under a row policy.
func (l *Leaf) IsTime(c *LeafCol) bool {
	return c.Type == schema.Timestamp || c.Type == schema.TimestampTZ || l.Table.Config != nil && c.Name == l.Table.Config.TimeColumn
}
