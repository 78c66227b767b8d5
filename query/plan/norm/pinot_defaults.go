package norm

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// withEmptyLists adjusts cond, a predicate on the multi-value column list, so that an empty list
// satisfies it if and only if passes is true. Pinot treats an empty list as the column's default
// value, and passes is the predicate's result for that default.
func (z *Normalizer) withEmptyLists(cond plan.Expr, list *plan.ColRef, passes bool) plan.Expr {
	empty := &plan.Const{Value: column.Value{Type: list.Typ, List: column.New(list.Typ.Elem(), 0)}}
	v, err := Evaluate(z.Ctx, plan.Rewrite(cond, func(e plan.Expr) plan.Expr {
		if _, ok := e.(*plan.ColRef); ok {
			return empty
		}
		return e
	}), z.Stable)
	switch {
	case err != nil || passes == (!v.Null && v.I != 0):
		return cond
	case passes:
		return plan.FoldLogic([]plan.Expr{cond, plan.IsEmptyList(list)}, true)
	}
	return plan.FoldLogic([]plan.Expr{cond, &plan.Not{Arg: plan.IsEmptyList(list)}}, false)
}

// StripFilterDefaults removes Pinot's NULL-to-default substitution from a leaf's filter, rewriting
// the predicates to equivalent ones on the stored columns so that indexes apply. If the filter
// rejects a column's NULLs, the substitution is also removed from the rest of the leaf.
func (z *Normalizer) StripFilterDefaults(l *plan.Leaf) {
	if l.Filter == nil || z.Dialect != fn.Pinot || !plan.Contains(l.Filter, plan.IsDefaulted) {
		return
	}
	parts := slices.Clone(plan.Conjuncts(l.Filter))
	var sifted []int
	for _, c := range parts {
		if ref, passes, ok := z.passesNull(c); ok && !passes {
			sifted = append(sifted, ref.Index)
		}
	}
	for i, c := range parts {
		parts[i] = z.stripPredicateDefaults(c, sifted)
	}
	l.Filter = nil
	if len(sifted) > 0 {
		plan.ReplaceExprs(l, func(e plan.Expr) plan.Expr {
			return plan.StripDefaults(e, func(col int) bool { return slices.Contains(sifted, col) })
		})
	}
	l.Filter = z.OnlyTrueOrNil(plan.FoldLogic(parts, false))
}

// stripPredicateDefaults returns a predicate equivalent to e that does not substitute Pinot's
// default values for NULL, or e if there is none. sifted lists the columns whose NULLs the filter
// rejects.
func (z *Normalizer) stripPredicateDefaults(e plan.Expr, sifted []int) plan.Expr {
	ref, passes, ok := z.passesNull(e)
	if !ok {
		args, or := plan.Conjuncts(e), false
		if x, isOr := e.(*plan.Or); isOr {
			args, or = x.Args, true
		}
		if len(args) < 2 {
			return e
		}
		args, _ = plan.RewriteList(args, func(a plan.Expr) plan.Expr { return z.stripPredicateDefaults(a, sifted) })
		return plan.FoldLogic(args, or)
	}
	plain := plan.StripDefaults(e, plan.AnyColumn)
	if plain == e {
		return e
	}
	_, passesPlain, known := z.passesNull(plain)
	if !known {
		return e
	}
	if plain = z.Expr(plain); ref.Typ.List {
		plain = z.withEmptyLists(plain, ref, passes)
	}
	switch {
	case passes == passesPlain || passes && slices.Contains(sifted, ref.Index):
		return plain
	case passes:
		return plan.FoldLogic([]plan.Expr{plain, &plan.IsNull{Arg: ref}}, true)
	}
	return plan.FoldLogic([]plan.Expr{plain, &plan.IsNull{Arg: ref, Negated: true}}, false)
}

// passesNull reports whether a single-column predicate is true when the column is NULL. ok is false
// if that cannot be determined.
func (z *Normalizer) passesNull(e plan.Expr) (ref *plan.ColRef, passes, ok bool) {
	single := true
	atNull := plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		c, with, filled := plan.DefaultedColumn(x)
		if !filled {
			if c, _ = x.(*plan.ColRef); c == nil {
				return x
			}
			with = &plan.Const{Value: column.NullValue(c.Typ)}
		}
		single, ref = single && (ref == nil || ref.Index == c.Index), c
		return with
	})
	if ref == nil || !single {
		return nil, false, false
	}
	v, err := Evaluate(z.Ctx, atNull, z.Stable)
	return ref, !v.Null && v.I != 0, err == nil
}
