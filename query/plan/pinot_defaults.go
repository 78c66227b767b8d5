package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// Pinot substitutes the default value for an empty multi-value column, as it does for NULL. Segment
// metadata does not record whether a column has empty lists, so a server could never optimize away
// an emptiness check, and the check would prevent the use of indexes and dictionaries. The planner
// therefore adds the check only where the default affects the result. When a query groups by the
// elements of a list, the broker applies the check.

// DefaultedList is like DefaultedColumn, but matches only multi-value columns.
func DefaultedList(e Expr) (ref *ColRef, with *Const, ok bool) {
	ref, with, ok = DefaultedColumn(e)
	return ref, with, ok && ref.Typ.List
}

// IsEmptyList returns the predicate cardinality(list) = 0.
func IsEmptyList(list Expr) Expr {
	count, _, _ := builtins.Resolve("cardinality", []schema.Type{list.Type()}, fn.Postgres) // both functions always resolve
	equals, _, _ := builtins.Resolve("=", []schema.Type{schema.Int32, schema.Int32}, fn.Postgres)
	return &Call{Fn: equals, Args: []Expr{&Call{Fn: count, Args: []Expr{list}, Typ: schema.Int32}, Int32Const(0)}, Typ: schema.Bool}
}

// UnlessEmpty returns an expression that yields list, or other if list is NULL or empty.
func UnlessEmpty(list, other Expr) Expr {
	missing := &Or{Args: []Expr{&IsNull{Arg: list}, IsEmptyList(list)}}
	return &Case{Whens: []When{{Cond: missing, Then: other}}, Else: list, Typ: list.Type()}
}

// FillEmptyLists substitutes the default for empty lists outside the filter of a leaf. Group keys
// and nearest-neighbor searches are left unchanged.
func (l *Leaf) FillEmptyLists() {
	if _, near := l.nearestFirst(); near || !slices.ContainsFunc(l.Cols, func(c LeafCol) bool { return c.Type.List }) {
		return
	}
	filter, keys := l.Filter, slices.Clone(l.GroupBy)
	l.Filter = nil
	ReplaceExprs(l, func(e Expr) Expr {
		return Rewrite(e, func(x Expr) Expr {
			if ref, with, ok := DefaultedList(x); ok {
				return UnlessEmpty(ref, with)
			}
			return x
		})
	})
	l.Filter = filter
	for i, k := range keys {
		if IsDefaulted(k) {
			l.GroupBy[i] = k
		}
	}
}

// DefaultedColumn matches CASE WHEN column IS NULL THEN constant ELSE column END.
func DefaultedColumn(e Expr) (ref *ColRef, with *Const, ok bool) {
	c, ok := e.(*Case)
	if !ok || len(c.Whens) != 1 {
		return nil, nil, false
	}
	test, isTest := c.Whens[0].Cond.(*IsNull)
	with, isConst := c.Whens[0].Then.(*Const)
	ref, isRef := c.Else.(*ColRef)
	return ref, with, isTest && isConst && isRef && !test.Negated && c.Typ == ref.Typ && SameExpr(test.Arg, ref)
}

// BareColumn returns the column if e is a column reference, or a column reference wrapped in a CASE
// that replaces NULL with a default value.
func BareColumn(e Expr) (*ColRef, bool) {
	if ref, _, ok := DefaultedColumn(e); ok {
		return ref, true
	}
	ref, ok := e.(*ColRef)
	return ref, ok
}

// IsDefaulted reports whether e is a column with NULL replaced by a default value. See
// DefaultedColumn.
func IsDefaulted(e Expr) bool { _, _, ok := DefaultedColumn(e); return ok }

// StripDefaults simplifies CASE WHEN c IS NULL THEN default ELSE c END to c, for each column c for
// which free returns true.
func StripDefaults(e Expr, free func(col int) bool) Expr {
	return Rewrite(e, func(x Expr) Expr {
		if ref, _, ok := DefaultedColumn(x); ok && free(ref.Index) {
			return ref
		}
		return x
	})
}

// AnyColumn makes StripDefaults apply to all columns.
func AnyColumn(int) bool { return true }

// WithoutNulls simplifies the leaf for segments that have no NULLs in the columns for which free
// returns true. It returns l if nothing changes.
func (l *Leaf) WithoutNulls(free func(c *LeafCol) bool) *Leaf {
	known := make([]int8, len(l.Cols))
	isFree := func(col int) bool {
		if c := &l.Cols[col]; known[col] == 0 {
			if known[col] = -1; c.ID != 0 && c.Join == 0 && free(c) {
				known[col] = 1
			}
		}
		return known[col] > 0
	}
	changed := false
	plain := func(e Expr) Expr {
		out := withoutNullTests(StripDefaults(e, isFree), isFree)
		changed = changed || out != e
		return out
	}
	out := CopyNode(l).(*Leaf)
	if l.First != nil {
		first := *l.First
		first.PartitionBy, _ = RewriteList(first.PartitionBy, plain)
		first.OrderBy, _ = RewriteKeys(first.OrderBy, plain)
		out.First = &first
	}
	if ReplaceExprs(out, plain); !changed {
		return l
	}
	out.Of = l.Planned()
	return out
}

// withoutNullTests removes "OR c IS NULL" from a condition, for each column c that free reports to
// have no NULLs.
func withoutNullTests(e Expr, free func(col int) bool) Expr {
	return RewriteUp(e, func(x Expr) Expr {
		never := func(a Expr) bool {
			test, ok := a.(*IsNull)
			if !ok || test.Negated {
				return false
			}
			ref, ok := test.Arg.(*ColRef)
			return ok && free(ref.Index)
		}
		if or, ok := x.(*Or); ok && slices.ContainsFunc(or.Args, never) {
			return FoldLogic(slices.DeleteFunc(slices.Clone(or.Args), never), true)
		}
		return x
	})
}
