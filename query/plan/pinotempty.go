package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Pinot also treats an empty multi-value column as missing. Segment metadata does not record empty
// lists, so a general test for them could never be removed and would defeat indexes and
// dictionaries. The test is added only where the default affects the result. When grouping by
// elements, the broker applies it.

// defaultedList is like defaultedColumn, but matches only multi-value columns.
func defaultedList(e Expr) (ref *ColRef, with *Const, ok bool) {
	ref, with, ok = defaultedColumn(e)
	return ref, with, ok && ref.Typ.List
}

// isEmptyList is the condition that a list has no elements.
func isEmptyList(list Expr) Expr {
	count, _, _ := fn.Resolve("cardinality", []schema.Type{list.Type()}, fn.Postgres) // both functions always resolve
	equals, _, _ := fn.Resolve("=", []schema.Type{schema.Int32, schema.Int32}, fn.Postgres)
	return &Call{Fn: equals, Args: []Expr{&Call{Fn: count, Args: []Expr{list}, Typ: schema.Int32}, int32Const(0)}, Typ: schema.Bool}
}

// unlessEmpty returns an expression that yields list, or other if list is NULL or empty.
func unlessEmpty(list, other Expr) Expr {
	missing := &Or{Args: []Expr{&IsNull{Arg: list}, isEmptyList(list)}}
	return &Case{Whens: []When{{Cond: missing, Then: other}}, Else: list, Typ: list.Type()}
}

// withEmptyLists adjusts a predicate on a list so that its result for an empty list is passes.
func (z *normalizer) withEmptyLists(cond Expr, list *ColRef, passes bool) Expr {
	empty := &Const{Value: column.Value{Type: list.Typ, List: column.New(list.Typ.Elem(), 0)}}
	v, err := evaluate(z.ctx, Rewrite(cond, func(e Expr) Expr {
		if _, ok := e.(*ColRef); ok {
			return empty
		}
		return e
	}), z.stable)
	switch {
	case err != nil || passes == (!v.Null && v.I != 0):
		return cond
	case passes:
		return foldLogic([]Expr{cond, isEmptyList(list)}, true)
	}
	return foldLogic([]Expr{cond, &Not{Arg: isEmptyList(list)}}, false)
}

// fillEmptyLists substitutes the default for empty lists outside the filter of a leaf. Group keys
// and nearest-neighbor searches are left unchanged.
func (l *Leaf) fillEmptyLists() {
	if _, near := l.nearestFirst(); near || !slices.ContainsFunc(l.Cols, func(c LeafCol) bool { return c.Type.List }) {
		return
	}
	filter, keys := l.Filter, slices.Clone(l.GroupBy)
	l.Filter = nil
	replaceExprs(l, func(e Expr) Expr {
		return Rewrite(e, func(x Expr) Expr {
			if ref, with, ok := defaultedList(x); ok {
				return unlessEmpty(ref, with)
			}
			return x
		})
	})
	l.Filter = filter
	for i, k := range keys {
		if isDefaulted(k) {
			l.GroupBy[i] = k
		}
	}
}
