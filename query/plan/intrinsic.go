package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// The names of the intrinsic functions for array subscripts and slices. Intrinsics implement syntax
// that has no function in query/fn. They are instantiated for their argument types, and a fragment
// refers to them by name like any other function.
const (
	SubscriptName = "[]"
	SliceName     = "[:]"
)

// AnyPrefix and AllPrefix, followed by an operator, name the intrinsics for x op ANY (array) and x
// op ALL (array).
const (
	AnyPrefix = "any "
	AllPrefix = "all "
)

func isIntrinsic(name string) bool {
	return name == SubscriptName || name == SliceName || name == slicesName || name == flatName || name == rowKeyName ||
		strings.HasPrefix(name, VariadicPrefix) || name == singleValueName || name == elementName ||
		name == onErrorName || name == errorOfName || name == checkErrorName || name == HidingName || name == guardName ||
		strings.HasPrefix(name, pinnedPrefix) || strings.HasPrefix(name, rowsFromPrefix) || name == relabelJSONBName ||
		strings.HasPrefix(name, FilterMVPrefix) || strings.HasPrefix(name, AnyPrefix) || strings.HasPrefix(name, AllPrefix)
}

// Intrinsic instantiates an intrinsic function for the argument types. It returns nil if there is
// no match.
func Intrinsic(name string, args []schema.Type, d fn.Dialect) *fn.Func {
	if settings, inner, ok := splitPinnedName(name); ok {
		return pinnedIntrinsic(settings, inner, args)
	}
	if f := multiValueIntrinsic(name, args, d); f != nil {
		return f
	}
	if f := deferredErrorIntrinsic(name, args); f != nil {
		return f
	}
	if f := rowPolicyIntrinsic(name, args); f != nil {
		return f
	}
	if list, ok := strings.CutPrefix(name, rowsFromPrefix); ok {
		return rowsFromIntrinsic(list, args)
	}
	if name == relabelJSONBName && slices.Equal(args, RelabelJSONB.Args) {
		return RelabelJSONB
	}
	if of, ok := strings.CutPrefix(name, VariadicPrefix); ok {
		f := builtins.ExpandVariadic(of, args, d)
		if f != nil {
			f.Name = name
		}
		return f
	}
	if name == SliceName && len(args) == 3 && args[0].Kind() == schema.KindList {
		return sliceFunc(args[0])
	}
	if name == slicesName && len(args) >= 3 && len(args)%2 == 1 && args[0].List {
		return SlicesFunc(args)
	}
	if name == rowKeyName {
		return rowKeyFunc(args)
	}
	if name == flatName && len(args) == 1 && args[0].List {
		return FlatFunc(args[0])
	}
	if len(args) != 2 {
		return nil
	}
	if name == SubscriptName && args[0].Kind() == schema.KindList && args[1] == schema.Int32 {
		return subscriptFunc(args[0])
	}
	if name == singleValueName && args[0] == schema.Int64 {
		return SingleValueFunc(args[1])
	}
	op, all := strings.CutPrefix(name, AllPrefix)
	if !all {
		var isAny bool
		if op, isAny = strings.CutPrefix(name, AnyPrefix); !isAny {
			return nil
		}
	}
	if args[1].Kind() != schema.KindList {
		return nil
	}
	types := []schema.Type{args[0], args[1].Elem()}
	f, castTo, err := builtins.Resolve(op, types, d)
	if err != nil || castTo[0] != types[0] || castTo[1] != types[1] || f.ResultType(castTo) != schema.Bool {
		return nil
	}
	return quantifiedFunc(name, f, args, all, false)
}

// subscriptFunc returns the function that implements array[i]. An index out of bounds yields NULL.
// Indexes start at 0 for int2vector and oidvector, and at 1 for other arrays.
func subscriptFunc(array schema.Type) *fn.Func {
	base := 1
	if array.ID == schema.TypeInt2Vector || array.ID == schema.TypeOIDVector {
		base = 0
	}
	return &fn.Func{
		Name: SubscriptName, Args: []schema.Type{array, schema.Int32}, Ret: array.Elem(), NullCall: true,
		Eval: func(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
			out.Reset(array.Elem())
			c := fn.Call{Args: args}
			for i := range n {
				if c.IsNull(0, i) || c.IsNull(1, i) {
					out.AppendNull()
					continue
				}
				elems, from, to := c.ElementRange(0, i)
				if at := from + int(c.Int32(1, i)) - base; at >= from && at < to {
					out.AppendFrom(elems, at)
				} else {
					out.AppendNull()
				}
			}
			return nil
		},
	}
}

// sliceFunc implements array[lower:upper]. The bounds are clamped to the array.
func sliceFunc(array schema.Type) *fn.Func {
	t := array.Elem().AsList()
	return &fn.Func{
		Name: SliceName, Args: []schema.Type{array, schema.Int32, schema.Int32}, Ret: t,
		Eval: func(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
			out.Reset(t)
			for i := range n {
				a, lower, upper := args[0].Value(i), args[1].Value(i), args[2].Value(i)
				if a.Null || lower.Null || upper.Null {
					out.AppendNull()
					continue
				}
				from, to := max(int(lower.I)-1, 0), min(int(upper.I), a.List.N)
				out.Append(column.Value{Type: t, List: a.List.Slice(min(from, max(to, 0)), max(to, 0))})
			}
			return nil
		},
	}
}

// quantifiedFunc returns the function that implements x op ANY (array) or x op ALL (array), where f
// is the operator. If swap is true, the array is the first argument and its elements are the left
// operands.
func quantifiedFunc(name string, f *fn.Func, args []schema.Type, all, swap bool) *fn.Func {
	return &fn.Func{
		Name: name, Args: args, Ret: schema.Bool, NullCall: true,
		Volatility: f.Volatility, NeedsSession: f.NeedsSession,
		Eval: func(ctx *fn.Context, in []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
			out.Reset(schema.Bool)
			q := quantifier{call: fn.Call{Ctx: ctx}, f: f, all: all, swap: swap}
			x, array := in[0], in[1]
			if swap {
				x, array = array, x
			}
			for i := range n {
				if sel != nil && !sel.Get(i) {
					out.AppendNull()
					continue
				}
				v, err := q.row(x.Value(i), array.Value(i))
				if err != nil {
					return err
				}
				out.Append(v)
			}
			return nil
		},
	}
}

// quantifier compares one value with the elements of one array at a time.
type quantifier struct {
	call fn.Call
	f    *fn.Func
	all  bool
	// swap puts the elements on the operator's left.
	swap bool
	out  column.Vector
}

// row returns the OR (for ALL, the AND) of the comparisons with each element. An empty array yields
// false (for ALL, true).
func (q *quantifier) row(x, array column.Value) (column.Value, error) {
	null := column.NullValue(schema.Bool)
	if array.Null {
		return null, nil
	}
	list := array.List
	if list.N == 0 {
		return column.BoolValue(q.all), nil
	}
	if x.Null && !q.f.NullCall {
		return null, nil
	}
	// A large constant is compared again for every row, so check for cancellation within the batch.
	if err := q.call.CountSteps(fn.MulSize(list.N, 1+fn.ValueBytes(x))); err != nil {
		return null, err
	}
	args := []*column.Vector{q.call.Ctx.NewConst(x, list.N), list}
	if q.swap {
		args[0], args[1] = args[1], args[0]
	}
	if err := q.f.Eval(q.call.Ctx, args, list.N, nil, &q.out); err != nil {
		return null, err
	}
	unknown := false
	for i := range list.N {
		v := q.out.Value(i)
		switch {
		case v.Null || list.IsNull(i) && !q.f.NullCall:
			unknown = true
		case (v.I != 0) != q.all:
			return column.BoolValue(!q.all), nil
		}
	}
	if unknown {
		return null, nil
	}
	return column.BoolValue(q.all), nil
}

// The names of the functions that slice and flatten a multidimensional array.
const (
	slicesName = "[:][:]"
	flatName   = "[*]"
)

// SlicesFunc implements array[a:b][c:d]. The result is empty if there are more slices than
// dimensions.
func SlicesFunc(args []schema.Type) *fn.Func {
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

// FlatFunc returns the function that flattens an array to one dimension.
func FlatFunc(array schema.Type) *fn.Func {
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

// VariadicPrefix begins the names of functions that are called with VARIADIC.
const VariadicPrefix = "variadic "

// singleValueName names the intrinsic (count, value), which returns value and fails if count
// exceeds 1.
const singleValueName = "only value"

// SingleValueFunc returns the intrinsic (count, value) for values of type t. It fails if count
// exceeds 1, as a scalar subquery must.
func SingleValueFunc(t schema.Type) *fn.Func {
	return &fn.Func{
		Name: singleValueName, Args: []schema.Type{schema.Int64, t}, Ret: t, NullCall: true,
		Eval: func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
			out.Reset(t)
			for i := range n {
				if rows := args[0].Value(i); !rows.Null && rows.I > 1 && (sel == nil || sel.Get(i)) {
					return sqlerr.New(sqlerr.CardinalityViolation, "more than one row returned by a subquery used as an expression")
				}
				out.Append(args[1].Value(i))
			}
			return nil
		},
	}
}

// ResolveExact finds the function or intrinsic whose overload takes exactly these argument types,
// without casts.
func ResolveExact(name string, args []schema.Type, d fn.Dialect) (*fn.Func, error) {
	if f := Intrinsic(name, args, d); f != nil {
		return f, nil
	}
	f, castTo, err := builtins.Resolve(name, args, d)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(castTo, args) {
		return nil, fmt.Errorf("no overload of %s matches the argument types exactly", name)
	}
	return f, nil
}
