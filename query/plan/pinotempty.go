package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// To Pinot a multi-value column without elements is a missing value as well. Segments do not tell whether they have such rows,
// so that a test for them would always stay in a filled column, and keep it from indexes and dictionaries. It is put only
// where the default makes a difference, and for groups of elements behind the servers' work.

// filledList recognises a filled multi-value column.
func filledList(e Expr) (ref *ColRef, with *Const, ok bool) {
	ref, with, ok = filledColumn(e)
	return ref, with, ok && ref.Typ.List
}

// isEmptyList is the condition that a list has no elements.
func isEmptyList(list Expr) Expr {
	count, _, _ := builtins.Resolve("cardinality", []schema.Type{list.Type()}, fn.Postgres) // both are there for all types
	equals, _, _ := builtins.Resolve("=", []schema.Type{schema.Int32, schema.Int32}, fn.Postgres)
	return &Call{Fn: equals, Args: []Expr{&Call{Fn: count, Args: []Expr{list}, Typ: schema.Int32}, int32Const(0)}, Typ: schema.Bool}
}

// unlessEmpty is a list, or another one where it is NULL or has no elements.
func unlessEmpty(list, other Expr) Expr {
	missing := &Or{Args: []Expr{&IsNull{Arg: list}, isEmptyList(list)}}
	return &Case{Whens: []When{{Cond: missing, Then: other}}, Else: list, Typ: list.Type()}
}

// withEmptyLists returns a condition on a list that is true for those without elements as passes says, and else as it was.
func (z *normalizer) withEmptyLists(cond Expr, list *ColRef, passes bool) Expr {
	empty := &Const{Value: column.Value{Type: list.Typ, List: column.New(list.Typ.Elem(), 0)}}
	v, err := evaluate(z.ctx, rewrite(cond, func(e Expr) Expr {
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

// fillEmptyLists gives empty lists their default in what a leaf computes of its rows. Lists that are grouped
// by stay as they are, and so do vectors by which an index orders.
func (l *Leaf) fillEmptyLists() {
	if _, near := l.nearestFirst(); near || !slices.ContainsFunc(l.Cols, func(c LeafCol) bool { return c.Type.List }) {
		return
	}
	filter, keys := l.Filter, slices.Clone(l.GroupBy)
	l.Filter = nil
	eachNodeExpr(l, func(e Expr) Expr {
		return rewrite(e, func(x Expr) Expr {
			if ref, with, ok := filledList(x); ok {
				return unlessEmpty(ref, with)
			}
			return x
		})
	})
	l.Filter = filter
	for i, k := range keys {
		if isFilled(k) {
			l.GroupBy[i] = k
		}
	}
}
