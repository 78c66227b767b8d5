package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// slicesName is array[a:b][c:d], flatName all elements of an array of several dimensions.
const (
	slicesName = "[:][:]"
	flatName   = "[*]"
)

// subscripts are those with which a list of indirections begins.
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

// slicesFunc is array[a:b][c:d]: empty with more slices than dimensions.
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
					list = sliced(in[0].Value(i).List, bounds)
				}
				out.Append(column.Value{Type: t, List: list})
			}
			return nil
		},
	}
}

// sliced returns what is within a pair of bounds for each of the first dimensions.
func sliced(l *column.Vector, bounds []int) *column.Vector {
	from, to := max(bounds[0]-1, 0), max(min(bounds[1], l.N), 0)
	l = l.Slice(min(from, to), to)
	if len(bounds) == 2 {
		return l
	}
	out := column.New(l.Type, l.N)
	for i := range l.N {
		part := sliced(l.Value(i).List, bounds[2:])
		if part.N == 0 {
			return column.New(l.Type, 0)
		}
		out.Append(column.Value{Type: l.Type, List: part})
	}
	return out
}

// flatFunc gives the elements of an array as one of one dimension.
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
				out.Append(column.Value{Type: t, List: pgtype.Flat(in[0].Value(i).List)})
			}
			return nil
		},
	}
}

// oneDimension returns an array with the elements of one of several dimensions.
func oneDimension(e Expr) Expr {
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
			t = textio.LiteralType([]byte(text), schema.Text.AsList())
		}
		more = max(more, t.More)
	}
	return more
}

// coerceExactly is coerce for a value that shares a column with others. A cast keeps the dimensions
// of an array, but all arrays of a column must have those of its type.
func (b *binder) coerceExactly(e Expr, t schema.Type, explicit bool, loc int) (Expr, error) {
	if from := e.Type(); t.List && from.List && from.More != t.More {
		if !hasAnyDimensions(e) {
			return nil, at(pgtype.ErrMixedDimensions(), loc)
		}
		return &Cast{Arg: e, Typ: t}, nil
	}
	x, err := b.coerce(e, t, explicit, loc)
	if err == nil && t.List && x.Type().More != t.More {
		return nil, at(pgtype.ErrMixedDimensions(), loc)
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
