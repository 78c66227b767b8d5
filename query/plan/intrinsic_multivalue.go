package plan

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// multiValueIntrinsic instantiates a predicate over the elements of a Pinot multi-value column, or
// returns nil.
func multiValueIntrinsic(name string, args []schema.Type, d fn.Dialect) *fn.Func {
	if len(args) < 2 || args[0].Kind() != schema.KindList {
		return nil
	}
	elem := args[0].Elem()
	if name == BetweenName {
		if len(args) != 3 || args[1] != args[2] || args[1] != elem && !pgtype.SameStorage(elem, args[1]) {
			return nil
		}
		return betweenFunc(args)
	}
	op, ok := strings.CutPrefix(name, AnyElementPrefix)
	if !ok || len(args) != 2 {
		return nil
	}
	types := []schema.Type{elem, args[1]}
	f, castTo, err := builtins.Resolve(op, types, d)
	if err != nil || castTo[0] != types[0] || castTo[1] != types[1] || f.ResultType(castTo) != schema.Bool {
		return nil
	}
	return AnyElementFunc(name, f, args)
}

// AnyElementFunc returns a function (array, x) that tests whether f(element, x) holds for any
// element.
func AnyElementFunc(name string, f *fn.Func, args []schema.Type) *fn.Func {
	return quantifiedFunc(name, f, args, false, true)
}

// betweenFunc returns a function that tests whether any element is between two values.
func betweenFunc(args []schema.Type) *fn.Func {
	return &fn.Func{
		Name: BetweenName, Args: args, Ret: schema.Bool,
		Eval: func(ctx *fn.Context, in []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
			out.Reset(schema.Bool)
			c := fn.Call{Ctx: ctx}
			for i := range n {
				v, err := anyBetween(&c, in[0].Value(i), in[1].Value(i), in[2].Value(i))
				if err != nil {
					return err
				}
				out.Append(v)
			}
			return nil
		},
	}
}

// anyBetween reports, as a SQL boolean, whether any array element is in [lo, hi]. The result is
// NULL if an argument is NULL, or if no element matches and some element is NULL.
func anyBetween(c *fn.Call, array, lo, hi column.Value) (column.Value, error) {
	if array.Null || lo.Null || hi.Null {
		return column.NullValue(schema.Bool), nil
	}
	unknown := false
	for i := range array.List.N {
		v := array.List.Value(i)
		if err := c.CountSteps(1 + len(v.B) + len(lo.B) + len(hi.B)); err != nil {
			return v, err
		}
		switch {
		case v.Null:
			unknown = true
		case pgtype.CompareValues(v, lo) >= 0 && pgtype.CompareValues(v, hi) <= 0:
			return column.BoolValue(true), nil
		}
	}
	if unknown {
		return column.NullValue(schema.Bool), nil
	}
	return column.BoolValue(false), nil
}

// BetweenName names the function that tests whether any element is between two values.
const BetweenName = AnyPrefix + "between"

// AnyElementPrefix starts the name of a function (array, x) that tests "element op x" for any
// element.
const AnyElementPrefix = AnyPrefix + "of "

// FilterMVPrefix starts the function name of FILTERMV(list, 'v > 1'). The predicate's source text
// follows, so that a server can rebuild the function from its name.
const FilterMVPrefix = "elements where "

// elementName names the marker function for an element of a grouped multi-value column. It is never
// evaluated, and is volatile so that no rule moves it.
const elementName = "element of"

// ElementOf returns a placeholder expression that stands for one element of the array list. It
// represents Pinot's GROUP BY on a multi-value column, which forms a group per element. The planner
// replaces it; evaluating it is an error.
func ElementOf(list Expr) Expr {
	t := list.Type()
	return &Call{Args: []Expr{list}, Typ: t.Elem(), Fn: &fn.Func{
		Name: elementName, Args: []schema.Type{t}, Ret: t.Elem(), Volatility: fn.Volatile,
		Eval: func(*fn.Context, []*column.Vector, int, column.Bitmap, *column.Vector) error {
			return sqlerr.Unsupported("referencing a multi-value GROUP BY column from another query level")
		},
	}}
}

// IsElement reports whether e is a marker returned by ElementOf.
func IsElement(e Expr) bool { c, ok := e.(*Call); return ok && c.Fn.Name == elementName }
