package builtins

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
)

// ExpandVariadic implements name(..., VARIADIC array). It returns a function that passes the elements of
// its last argument as separate arguments, or nil if no variadic overload matches.
func ExpandVariadic(name string, args []schema.Type, d fn.Dialect) *fn.Func {
	if len(args) == 0 || args[len(args)-1].Kind() != schema.KindList {
		return nil
	}
	fixed, list := args[:len(args)-1], args[len(args)-1]
	f, _, err := Resolve(name, append(fixed[:len(fixed):len(fixed)], list.Elem()), d)
	if err != nil || !f.Variadic || f.Set {
		return nil
	}
	return &fn.Func{Name: name, Args: args, Ret: f.Ret, Volatility: f.Volatility, NeedsSession: f.NeedsSession, NullCall: true,
		Eval: func(ctx *fn.Context, in []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
			out.Reset(f.Ret)
			for i := range n {
				last := in[len(in)-1].Value(i)
				if last.Null && name == "format" { // format treats a NULL array as empty
					last = column.Value{List: column.New(list.Elem(), 0)}
				}
				if last.Null || sel != nil && !sel.Get(i) {
					out.AppendNull()
					continue
				}
				v, err := spreadRow(ctx, name, in[:len(in)-1], last.List, i, d)
				if err != nil {
					return err
				}
				out.Append(v)
			}
			return nil
		}}
}

func spreadRow(ctx *fn.Context, name string, fixed []*column.Vector, list *column.Vector, i int, d fn.Dialect) (column.Value, error) {
	const argumentBytes = 1 << 10 // each element becomes a Value and a Vector
	work := fn.Call{Ctx: ctx}
	defer work.Release()
	if err := work.Reserve(list.N * argumentBytes); err != nil {
		return column.Value{}, err
	}
	var vals []column.Value
	var types []schema.Type
	for _, v := range fixed {
		vals, types = append(vals, v.Value(i)), append(types, v.Type)
	}
	for k := range list.N {
		vals, types = append(vals, list.Value(k)), append(types, list.Type)
	}
	f, castTo, err := Resolve(name, types, d)
	if err != nil {
		return column.Value{}, err
	}
	for k := range vals {
		if vals[k], err = castfn.CastValue(ctx, vals[k], castTo[k]); err != nil {
			return column.Value{}, err
		}
	}
	return evalOne(ctx, f, vals)
}
