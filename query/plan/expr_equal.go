package plan

import (
	"bytes"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// SameExpr reports whether two expressions are structurally equal. A volatile call equals only itself.
func SameExpr(a, b Expr) bool {
	Poll()
	if a == b {
		return true
	}
	if a == nil || b == nil {
		return false
	}
	switch a := a.(type) {
	case *ColRef:
		b, ok := b.(*ColRef)
		return ok && a.Index == b.Index
	case *OuterRef:
		b, ok := b.(*OuterRef)
		return ok && a.Depth == b.Depth && a.Index == b.Index
	case *Const:
		b, ok := b.(*Const)
		return ok && equalValue(a.Value, b.Value)
	case *Param:
		b, ok := b.(*Param)
		return ok && a.N == b.N
	case *Call:
		b, ok := b.(*Call)
		return ok && sameFunc(a.Fn, b.Fn) && (a.Fn.Volatility != fn.Volatile || IsElement(a)) && EqualLists(a.Args, b.Args)
	case *Cast:
		b, ok := b.(*Cast)
		return ok && a.Typ == b.Typ && SameExpr(a.Arg, b.Arg)
	case *And:
		b, ok := b.(*And)
		return ok && EqualLists(a.Args, b.Args)
	case *Or:
		b, ok := b.(*Or)
		return ok && EqualLists(a.Args, b.Args)
	case *Not:
		b, ok := b.(*Not)
		return ok && SameExpr(a.Arg, b.Arg)
	case *IsNull:
		b, ok := b.(*IsNull)
		return ok && a.Negated == b.Negated && SameExpr(a.Arg, b.Arg)
	case *In:
		b, ok := b.(*In)
		return ok && a.Negated == b.Negated && a.HasNull == b.HasNull && SameExpr(a.Arg, b.Arg) && equalVectors(a.List, b.List)
	case *Case:
		b, ok := b.(*Case)
		return ok && equalCase(a, b)
	case *Array:
		b, ok := b.(*Array)
		return ok && a.Typ == b.Typ && EqualLists(a.Elems, b.Elems)
	case *Let:
		b, ok := b.(*Let)
		return ok && a.Var == b.Var && SameExpr(a.Value, b.Value) && SameExpr(a.Body, b.Body)
	case LogicalExpr:
		return a.Equal(b)
	}
	return false
}

// sameFunc compares functions. Intrinsics are instantiated per call, so they are compared by
// signature.
func sameFunc(a, b *fn.Func) bool {
	return a == b || a.Name == b.Name && isIntrinsic(a.Name) && a.Ret == b.Ret && slices.Equal(a.Args, b.Args)
}

// EqualLists reports whether two lists are pairwise equal according to SameExpr.
func EqualLists(a, b []Expr) bool { return slices.EqualFunc(a, b, SameExpr) }

func equalCase(a, b *Case) bool {
	return a.Typ == b.Typ && SameExpr(a.Else, b.Else) && slices.EqualFunc(a.Whens, b.Whens, func(x, y When) bool {
		return SameExpr(x.Cond, y.Cond) && SameExpr(x.Then, y.Then)
	})
}

// EqualAgg reports whether two aggregate calls are structurally equal.
func EqualAgg(a, b *AggCall) bool {
	return a.Spec.ID == b.Spec.ID && a.Spec.Name == b.Spec.Name && a.Spec.Distinct == b.Spec.Distinct &&
		slices.Equal(a.Spec.Args, b.Spec.Args) && slices.EqualFunc(a.Spec.Params, b.Spec.Params, equalValue) &&
		EqualLists(a.Args, b.Args) && EqualLists(a.Params, b.Params) && SameExpr(a.Filter, b.Filter) && equalKeys(a.OrderBy, b.OrderBy)
}

func equalKeys(a, b []SortKey) bool {
	return slices.EqualFunc(a, b, func(x, y SortKey) bool {
		return x.Desc == y.Desc && x.NullsFirst == y.NullsFirst && SameExpr(x.Expr, y.Expr)
	})
}

// equalValue compares constants by their encoding: the same type, the same bits.
func equalValue(a, b column.Value) bool {
	pollValues(&a, &b)
	if a.Type != b.Type || a.Null != b.Null {
		return false
	}
	switch a.Type.Kind() {
	case schema.KindBool, schema.KindInt32, schema.KindInt64:
		return a.Null || a.I == b.I
	case schema.KindBytes:
		return a.Null || bytes.Equal(a.B, b.B)
	case schema.KindList:
		return a.Null || equalVectors(a.List, b.List)
	}
	return a.Null || slices.Equal(column.AppendValueOf(nil, a), column.AppendValueOf(nil, b))
}

// equalVectors compares one element at a time, because nobody is charged for a copy. A nil vector is empty.
func equalVectors(a, b *column.Vector) bool {
	if emptyA, emptyB := a == nil || a.N == 0, b == nil || b.N == 0; emptyA || emptyB {
		return emptyA && emptyB
	}
	if a == b {
		return true
	}
	if a.N != b.N || a.Type != b.Type {
		return false
	}
	for i := range a.N {
		if !equalValue(a.Value(i), b.Value(i)) {
			return false
		}
	}
	return true
}
