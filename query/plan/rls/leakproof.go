// Package rls decides which expressions may see the rows that row-level security hides.
//
// An expression that fails for some values reveals them, through its message or by failing at all.
// Servers reorder predicates and evaluate them on dictionaries, so the written order protects
// nothing. The invariant is that only leakproof expressions, which cannot fail, are evaluated on
// hidden rows:
//
//   - A plain policy compares columns with constants and becomes part of the leaf's filter, with the
//     mark of plan.Hiding. Package finalize puts the other predicates behind a
//     plan.Guarded. Joins, groups and outputs see only rows that passed.
//   - A policy that reads other tables, such as one of members, is made plain; see WithSets.
//   - Any other policy, like a security_barrier view, stays in a subquery that only leakproof
//     predicates can enter. If the statement has other predicates, an OFFSET 0 also keeps its joins
//     out of the subquery's leaf.
//
// Package sqlbind injects the policies.
package rls

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// neverFail are functions and operators that have a result for all arguments.
var neverFail = map[string]bool{
	"=": true, "<>": true, "<": true, "<=": true, ">": true, ">=": true, plan.AnyPrefix + "=": true, plan.AllPrefix + "<>": true,
	"lower": true, "upper": true, "length": true, "char_length": true, "starts_with": true, plan.HidingName: true,
}

// Leakproof reports whether e can never raise an error, and so cannot reveal a hidden row through
// one. For a subexpression that is not known to be safe, the callback given decides.
func Leakproof(e plan.Expr, given func(plan.Expr) bool) bool {
	if plan.ComparesRecords(e) {
		return given(e)
	}
	switch x := e.(type) {
	case *plan.Const, *plan.Param, *plan.ColRef, *logical.ColumnVar, *plan.OuterRef, *plan.And, *plan.Or, *plan.Not, *plan.IsNull, *plan.In:
	case *plan.Case:
		// A long result for the rows that meet a condition could exceed the memory limit.
		if kind := x.Type().Kind(); kind == schema.KindBytes || kind == schema.KindList {
			return given(e)
		}
	case *plan.Call:
		if !neverFail[x.Fn.Name] || x.Fn.Name == "length" && len(x.Args) > 1 || mayExhaustMemory(x) {
			return given(e)
		}
	case *plan.Cast:
		if !plan.Widens(x.Arg.Type(), x.Typ) {
			return given(e)
		}
	default:
		return given(e)
	}
	ok := true
	// Do not short-circuit, because the callback must see every node.
	plan.EachChild(e, func(c plan.Expr) { ok = Leakproof(c, given) && ok })
	return ok
}

// mayExhaustMemory reports whether a call in neverFail needs memory for an argument whose size the user chooses.
// Documents are parsed for a comparison, and the string functions work on a copy.
func mayExhaustMemory(c *plan.Call) bool {
	return c.Args[0].Type().ID == schema.TypeJSONB || len(c.Args) == 1 && !plan.Contains(c.Args[0], isColumn)
}

// PassesBarrier reports whether a predicate on rel may be pushed into rel's subquery q, which is a
// security barrier. The predicate and the column masks that it reads must be leakproof. Constant
// subexpressions count as leakproof, because the binder has queued them for evaluation before any
// row is read.
func PassesBarrier(q *logical.Query, rel *logical.Relation, cond plan.Expr) bool {
	body, ok := q.Body.(*logical.SelectBody)
	return ok && Leakproof(cond, norm.FoldsAtBind) && !plan.Contains(cond, func(e plan.Expr) bool {
		v, ok := e.(*logical.ColumnVar)
		return ok && v.Rel == rel && !Leakproof(body.Targets[v.Col].Expr, IsTimeBucket)
	})
}

// IsTimeBucket reports whether e rounds a column down by constant arguments. Except at the limits of its type,
// such a call fails for all rows or for none.
func IsTimeBucket(e plan.Expr) bool {
	call, ok := e.(*plan.Call)
	if !ok || call.Fn.Name != "date_trunc" && call.Fn.Name != "time_bucket" {
		return false
	}
	varying := slices.DeleteFunc(slices.Clone(call.Args), func(a plan.Expr) bool { _, ok := a.(*plan.Const); return ok })
	return len(varying) == 1 && isColumn(call.Args[1])
}

func isColumn(e plan.Expr) bool {
	switch e.(type) {
	case *plan.ColRef, *logical.ColumnVar:
		return true
	}
	return false
}
