package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// The names of the functions that slice and flatten a multidimensional array.
const (
	slicesName = "[:][:]"
	flatName   = "[*]"
)

// subscripts returns the leading subscripts of an indirection list.
func subscripts(list []*pg.Node) (out []*pg.A_Indices) {
	for _, n := range list {
		s := n.GetAIndices()
		if s == nil {
			break
		}
		out = append(out, s)
	}
	return out
}

// dimensions binds array[i][j], which is an element if there is an index for each dimension, else NULL; and
// array[a:b][c], in which c stands for 1:c.
func (x *exprBinder) dimensions(e Expr, list []*pg.A_Indices, loc int) (Expr, error) {
	t, sliced := e.Type(), false
	for _, s := range list {
		sliced = sliced || s.IsSlice
	}
	if !sliced && len(list) != int(t.More)+1 {
		return &Const{Value: column.NullValue(t.Base())}, nil
	}
	args := []Expr{e}
	for _, s := range list {
		if !sliced {
			var err error
			if e, err = x.subscript(e, s, loc); err != nil {
				return nil, err
			}
			continue
		}
		for k, n := range []*pg.Node{s.Lidx, s.Uidx} {
			i, err := x.arrayIndex(n, k)
			if err != nil {
				return nil, err
			}
			args = append(args, i)
		}
	}
	if !sliced {
		return e, nil
	}
	f := slicesFunc(exprTypes(args))
	return &Call{Fn: f, Args: args, Typ: f.Ret}, nil
}

// slicesFunc implements array[a:b][c:d]. The result is empty if there are more slices than
// dimensions.
func slicesFunc(args []schema.Type) *fn.Func {
	t := args[0]
	return &fn.Func{
		Name: slicesName, Args: args, Ret: t,
		Eval: func(_ *fn.Context, in []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
			out.Reset(t)
			bounds := make([]int, len(in)-1)
			for i := range n {
				null := in[0].IsNull(i)
				for k, v := range in[1:] {
					null = null || v.IsNull(i)
					bounds[k] = int(v.Value(i).I)
				}
				if null {
					out.AppendNull()
					continue
				}
				list := column.New(t.Elem(), 0)
				if len(bounds)/2 <= int(t.More)+1 {
					list = sliceDimensions(in[0].Value(i).List, bounds)
				}
				out.Append(column.Value{Type: t, List: list})
			}
			return nil
		},
	}
}

// sliceDimensions slices the leading dimensions of l. bounds holds a lower and an upper bound for
// each.
func sliceDimensions(l *column.Vector, bounds []int) *column.Vector {
	from, to := max(bounds[0]-1, 0), max(min(bounds[1], l.N), 0)
	l = l.Slice(min(from, to), to)
	if len(bounds) == 2 {
		return l
	}
	out := column.New(l.Type, l.N)
	for i := range l.N {
		part := sliceDimensions(l.Value(i).List, bounds[2:])
		if part.N == 0 {
			return column.New(l.Type, 0)
		}
		out.Append(column.Value{Type: l.Type, List: part})
	}
	return out
}

// flatFunc returns the function that flattens an array to one dimension.
func flatFunc(array schema.Type) *fn.Func {
	t := array.Base().AsList()
	return &fn.Func{
		Name: flatName, Args: []schema.Type{array}, Ret: t,
		Eval: func(_ *fn.Context, in []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
			out.Reset(t)
			for i := range n {
				if in[0].IsNull(i) {
					out.AppendNull()
					continue
				}
				out.Append(column.Value{Type: t, List: fn.Flat(in[0].Value(i).List)})
			}
			return nil
		},
	}
}

// flattenArray converts a multidimensional array to one dimension.
func flattenArray(e Expr) Expr {
	if e.Type().More == 0 {
		return e
	}
	f := flatFunc(e.Type())
	return &Call{Fn: f, Args: []Expr{e}, Typ: f.Ret}
}

// anyDimensionOperators are the operators whose operands may differ in their number of dimensions.
var anyDimensionOperators = []string{"=", "<>", "@>", "<@", "&&"}

// hasAnyDimensions reports whether e is a constant that suits an array type of any number of
// dimensions: NULL or an empty array.
func hasAnyDimensions(e Expr) bool {
	switch e := e.(type) {
	case *Const:
		return e.Value.Null || e.Value.List != nil && e.Value.List.N == 0
	case *Array:
		return len(e.Elems) == 0
	}
	return false
}

// differInDimensions reports whether there are arrays with different numbers of dimensions.
func differInDimensions(types []schema.Type) bool {
	first := slices.IndexFunc(types, func(t schema.Type) bool { return t.List })
	return slices.ContainsFunc(types, func(t schema.Type) bool { return t.List && t.More != types[first].More })
}

// commonDimensions returns the greatest Type.More among arrays and array literals.
func commonDimensions(list []Expr) (more uint8) {
	for _, e := range list {
		t := e.Type()
		if text, ok := literalText(e); ok {
			t = fn.LiteralType([]byte(text), schema.Text.AsList())
		}
		more = max(more, t.More)
	}
	return more
}

// coerceExactly is coerce for a value that shares a column with others. A cast keeps the dimensions
// of an array, but all arrays of a column must have those of its type.
func (tc *checker) coerceExactly(e Expr, t schema.Type, explicit bool, loc int) (Expr, error) {
	if from := e.Type(); t.List && from.List && from.More != t.More {
		if !hasAnyDimensions(e) {
			return nil, errorAt(fn.ErrMixedDimensions(), loc)
		}
		return &Cast{Arg: e, Typ: t}, nil
	}
	x, err := tc.coerce(e, t, explicit, loc)
	if err == nil && t.List && x.Type().More != t.More {
		return nil, errorAt(fn.ErrMixedDimensions(), loc)
	}
	return x, err
}

// arrayOf returns the type of an array of elem.
func arrayOf(elem schema.Type, loc int) (schema.Type, error) {
	if elem.Kind() == schema.KindList && !elem.List {
		return elem, sqlerr.Unsupported("an array of " + elem.String()).At(loc)
	}
	return elem.AsList(), nil
}
