package plan

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// In Pinot's dialect, a predicate between a multi-value column and a scalar applies to the column's
// elements. =, IN, BETWEEN, LIKE and ranges are true if any element matches. <> and NOT IN are true
// if no element matches the positive form.

// betweenName names the function that tests whether any element is between two values.
const betweenName = AnyPrefix + "between"

// anyElementPrefix starts the name of a function (array, x) that tests "element op x" for any
// element.
const anyElementPrefix = AnyPrefix + "of "

// comparesElements reports whether an operator between list and single applies to the elements of
// list.
func (tc *checker) comparesElements(list, single Expr) bool {
	return tc.dialect == fn.Pinot && list.Type().Kind() == schema.KindList && single.Type().Kind() != schema.KindList
}

// multiValue binds an operator between a multi-value column and a single value;
// nil for any other operator.
func (tc *checker) multiValue(name string, left, right Expr, loc int) (Expr, error) {
	list, single, op := left, right, commutedOperators[name]
	if !tc.comparesElements(list, single) {
		list, single, op = right, left, name
		if !tc.comparesElements(list, single) || commutedOperators[name] == "" {
			return nil, nil
		}
	}
	switch {
	case name == "<>":
		e, err := tc.quantified(AnyPrefix, "=", single, list, loc)
		if err != nil {
			return nil, err
		}
		return &Not{Arg: e}, nil
	case op != "":
		return tc.quantified(AnyPrefix, op, single, list, loc)
	case name == "~~" || name == "~~*" || name == "~" || name == "~*":
		return tc.anyElement(name, list, single, loc)
	case name == "!~~" || name == "!~~*" || name == "!~" || name == "!~*":
		e, err := tc.anyElement(name[1:], list, single, loc)
		if err != nil {
			return nil, err
		}
		return &Not{Arg: e}, nil
	}
	return nil, nil
}

// anyElement binds the predicate that "element op single" holds for any element of list.
func (tc *checker) anyElement(op string, list, single Expr, loc int) (Expr, error) {
	f, castTo, err := fn.Resolve(op, []schema.Type{list.Type().Elem(), single.Type()}, tc.dialect)
	if err != nil {
		return nil, errorAt(err, loc)
	}
	if single, err = tc.convertArg(single, castTo[1], loc); err != nil {
		return nil, err
	}
	if list.Type().Elem() != castTo[0] {
		if list, err = tc.coerce(list, castTo[0].AsList(), true, loc); err != nil {
			return nil, err
		}
	}
	args := []Expr{list, single}
	return &Call{Fn: anyElementFunc(anyElementPrefix+op, f, exprTypes(args)), Args: args, Typ: schema.Bool}, nil
}

// elementsIn binds mv [NOT] IN (list) for a multi-value column.
func (tc *checker) elementsIn(mv Expr, list []Expr, negated bool, loc int) (Expr, error) {
	elem := mv.Type().Elem()
	values := &Array{Typ: elem.AsList()}
	for _, e := range list {
		c, err := tc.coerce(e, elem, false, loc)
		if err != nil {
			return tc.elementsEqual(mv, list, negated, loc)
		}
		values.Elems = append(values.Elems, c)
	}
	e, err := tc.call("&&", []Expr{mv, foldOne(tc.ctx, values, false)}, loc)
	if err == nil && negated {
		e = &Not{Arg: e}
	}
	return e, err
}

// elementsEqual is the fallback of elementsIn for values that do not convert to the element type,
// such as 1.5 for integers.
func (tc *checker) elementsEqual(mv Expr, list []Expr, negated bool, loc int) (Expr, error) {
	if err := tc.checkRepeat(mv, len(list), loc); err != nil {
		return nil, err
	}
	parts := make([]Expr, len(list))
	for i, v := range list {
		e, err := tc.quantified(AnyPrefix, "=", v, mv, loc)
		if err != nil {
			return nil, err
		}
		parts[i] = e
	}
	e := foldLogic(parts, true)
	if negated {
		e = &Not{Arg: e}
	}
	return e, nil
}

// elementBetween binds mv BETWEEN lo AND hi. The same element must satisfy both bounds.
func (tc *checker) elementBetween(mv, lo, hi Expr, loc int) (Expr, error) {
	elem := mv.Type().Elem()
	if t, ok := fn.CommonType([]schema.Type{elem, lo.Type(), hi.Type()}); ok && isNumber(t) && t != elem {
		mv, elem = &Cast{Arg: mv, Typ: t.AsList()}, t
	}
	for _, bound := range []*Expr{&lo, &hi} {
		e, err := tc.coerce(*bound, elem, false, loc)
		if err != nil {
			return nil, err
		}
		*bound = e
	}
	args := []Expr{mv, lo, hi}
	return &Call{Fn: intrinsic(betweenName, exprTypes(args), tc.dialect), Args: args, Typ: schema.Bool}, nil
}
