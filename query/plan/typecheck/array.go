package typecheck

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
)

// flattenArray converts a multidimensional array to one dimension.
func flattenArray(e plan.Expr) plan.Expr {
	if e.Type().More == 0 {
		return e
	}
	f := plan.FlatFunc(e.Type())
	return &plan.Call{Fn: f, Args: []plan.Expr{e}, Typ: f.Ret}
}

// anyDimensionOperators are the operators whose operands may differ in their number of dimensions.
var anyDimensionOperators = []string{"=", "<>", "@>", "<@", "&&"}

// hasAnyDimensions reports whether e is a constant that suits an array type of any number of
// dimensions: NULL or an empty array.
func hasAnyDimensions(e plan.Expr) bool {
	switch e := e.(type) {
	case *plan.Const:
		return e.Value.Null || e.Value.List != nil && e.Value.List.N == 0
	case *plan.Array:
		return len(e.Elems) == 0
	}
	return false
}

// withCommonDimensions gives the NULL and empty array constants in list the dimensions of the other arrays.
func withCommonDimensions(list []plan.Expr) []plan.Expr {
	if !DifferInDimensions(plan.ExprTypes(list)) {
		return list
	}
	list, more := slices.Clone(list), commonDimensions(list)
	for i, e := range list {
		if t := e.Type(); t.List && t.More != more && hasAnyDimensions(e) {
			t.More = more
			if c, ok := e.(*plan.Const); ok && c.Value.Null {
				list[i] = &plan.Const{Value: column.NullValue(t)}
			} else {
				list[i] = &plan.Array{Typ: t}
			}
		}
	}
	return list
}

// DifferInDimensions reports whether there are arrays with different numbers of dimensions.
func DifferInDimensions(types []schema.Type) bool {
	first := slices.IndexFunc(types, func(t schema.Type) bool { return t.List })
	return slices.ContainsFunc(types, func(t schema.Type) bool { return t.List && t.More != types[first].More })
}

// commonDimensions returns the largest number of extra array dimensions (Type.More) among the
// arrays and array literals in list.
func commonDimensions(list []plan.Expr) (more uint8) {
	for _, e := range list {
		t := e.Type()
		if text, ok := LiteralText(e); ok {
			t = textio.LiteralType([]byte(text), schema.Text.AsList())
		}
		more = max(more, t.More)
	}
	return more
}

// coerceExactly is like Coerce for a value that shares a column with other values. A cast preserves
// the dimensions of an array, but all arrays in a column must have the dimensions of the column's
// type.
func (tc *Checker) coerceExactly(e plan.Expr, t schema.Type, explicit bool, loc int) (plan.Expr, error) {
	if from := e.Type(); t.List && from.List && from.More != t.More {
		if !hasAnyDimensions(e) {
			return nil, ErrorAt(pgtype.ErrMixedDimensions(), loc)
		}
		return &plan.Cast{Arg: e, Typ: t}, nil
	}
	x, err := tc.Coerce(e, t, explicit, loc)
	if err == nil && t.List && x.Type().More != t.More {
		return nil, ErrorAt(pgtype.ErrMixedDimensions(), loc)
	}
	return x, err
}

// ArrayOf returns the type of an array of elem.
func ArrayOf(elem schema.Type, loc int) (schema.Type, error) {
	if elem.Kind() == schema.KindList && !elem.List {
		return elem, sqlerr.Unsupported("an array of " + elem.String()).At(loc)
	}
	return elem.AsList(), checkDimensions(elem.AsList(), loc)
}

// checkDimensions rejects an array type with too many dimensions.
func checkDimensions(t schema.Type, loc int) error {
	if n := int(t.More) + 1; n > schema.MaxDimensions {
		return sqlerr.New("54000", "number of array dimensions (%d) exceeds the maximum allowed (%d)", n, schema.MaxDimensions).At(loc)
	}
	return nil
}
