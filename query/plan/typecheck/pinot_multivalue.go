package typecheck

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// In Pinot's dialect, a predicate between a multi-value column and a scalar applies to the column's
// elements. =, IN, BETWEEN, LIKE and ranges are true if any element matches. <> and NOT IN are true
// if no element matches the positive form.

// ComparesElements reports whether an operator between list and single applies to the elements of
// list.
func (tc *Checker) ComparesElements(list, single plan.Expr) bool {
	return tc.Dialect == fn.Pinot && list.Type().Kind() == schema.KindList && single.Type().Kind() != schema.KindList
}

// multiValue binds an operator between a multi-value column and a scalar. It returns nil if the
// operator does not apply to the elements of such a column.
func (tc *Checker) multiValue(name string, left, right plan.Expr, loc int) (plan.Expr, error) {
	list, single, op := left, right, plan.CommutedOperators[name]
	if !tc.ComparesElements(list, single) {
		list, single, op = right, left, name
		if !tc.ComparesElements(list, single) || plan.CommutedOperators[name] == "" {
			return nil, nil
		}
	}
	switch {
	case name == "<>":
		e, err := tc.Quantified(plan.AnyPrefix, "=", single, list, loc)
		if err != nil {
			return nil, err
		}
		return &plan.Not{Arg: e}, nil
	case op != "":
		return tc.Quantified(plan.AnyPrefix, op, single, list, loc)
	case name == "~~" || name == "~~*" || name == "~" || name == "~*":
		return tc.anyElement(name, list, single, loc)
	case name == "!~~" || name == "!~~*" || name == "!~" || name == "!~*":
		e, err := tc.anyElement(name[1:], list, single, loc)
		if err != nil {
			return nil, err
		}
		return &plan.Not{Arg: e}, nil
	}
	return nil, nil
}

// anyElement binds the predicate that "element op single" holds for any element of list.
func (tc *Checker) anyElement(op string, list, single plan.Expr, loc int) (plan.Expr, error) {
	f, castTo, err := builtins.Resolve(op, []schema.Type{list.Type().Elem(), single.Type()}, tc.Dialect)
	if err != nil {
		return nil, ErrorAt(err, loc)
	}
	if single, err = tc.ConvertArg(single, castTo[1], loc); err != nil {
		return nil, err
	}
	if list.Type().Elem() != castTo[0] {
		if list, err = tc.Coerce(list, castTo[0].AsList(), true, loc); err != nil {
			return nil, err
		}
	}
	args := []plan.Expr{list, single}
	return &plan.Call{Fn: plan.AnyElementFunc(plan.AnyElementPrefix+op, f, plan.ExprTypes(args)), Args: args, Typ: schema.Bool}, nil
}

// ElementsIn binds mv [NOT] IN (list) for a multi-value column.
func (tc *Checker) ElementsIn(mv plan.Expr, list []plan.Expr, negated bool, loc int) (plan.Expr, error) {
	elem := PlainType(mv.Type().Elem())
	values := &plan.Array{Typ: elem.AsList()}
	for _, e := range list {
		c, err := tc.Coerce(e, elem, false, loc)
		if err != nil {
			return tc.elementsEqual(mv, list, negated, loc)
		}
		values.Elems = append(values.Elems, c)
	}
	e, err := tc.Call("&&", []plan.Expr{mv, norm.FoldOne(tc.Ctx, values, false)}, loc)
	if err == nil && negated {
		e = &plan.Not{Arg: e}
	}
	return e, err
}

// elementsEqual is the fallback of ElementsIn for values that do not convert to the element type,
// such as 1.5 for integers.
func (tc *Checker) elementsEqual(mv plan.Expr, list []plan.Expr, negated bool, loc int) (plan.Expr, error) {
	var operands logical.SharedOperands
	mv = operands.Share(mv)
	if err := tc.CheckRepeat(mv, len(list), loc); err != nil {
		return nil, err
	}
	parts := make([]plan.Expr, len(list))
	for i, v := range list {
		e, err := tc.Quantified(plan.AnyPrefix, "=", v, mv, loc)
		if err != nil {
			return nil, err
		}
		parts[i] = e
	}
	e := operands.Bind(plan.FoldLogic(parts, true))
	if negated {
		e = &plan.Not{Arg: e}
	}
	return e, nil
}

// ElementBetween binds mv BETWEEN lo AND hi. The same element must satisfy both bounds.
func (tc *Checker) ElementBetween(mv, lo, hi plan.Expr, loc int) (plan.Expr, error) {
	stored := mv.Type().Elem()
	elem := PlainType(stored)
	if t, ok := pgtype.CommonType([]schema.Type{elem, lo.Type(), hi.Type()}); ok && isNumber(t) {
		elem = t
	}
	if elem != stored && (stored.ID == schema.TypeChar || !pgtype.SameStorage(stored, elem)) {
		mv = &plan.Cast{Arg: mv, Typ: elem.AsList()}
	}
	for _, bound := range []*plan.Expr{&lo, &hi} {
		e, err := tc.Coerce(*bound, elem, false, loc)
		if err != nil {
			return nil, err
		}
		*bound = e
	}
	args := []plan.Expr{mv, lo, hi}
	return &plan.Call{Fn: plan.Intrinsic(plan.BetweenName, plan.ExprTypes(args), tc.Dialect), Args: args, Typ: schema.Bool}, nil
}
