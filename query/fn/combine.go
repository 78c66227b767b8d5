package fn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// RowsFrom implements ROWS FROM. It returns a set-returning function that zips the rows of fns,
// padding shorter results with NULLs. Its arguments are the concatenation of args.
func RowsFrom(fns []*Func, args [][]schema.Type) *Func {
	f := &Func{Name: "rows from", Ret: RecordType, Set: true}
	for i, g := range fns {
		f.Args = append(f.Args, args[i]...)
		f.Volatility = max(f.Volatility, g.Volatility)
		f.NeedsSession = f.NeedsSession || g.NeedsSession
		f.SetCols = append(f.SetCols, columnsOf(g, args[i])...)
	}
	f.EvalSet = func(ctx *Context, vals []column.Value) (*column.Batch, error) {
		var parts []*column.Batch
		rows := 0
		for i, g := range fns {
			b, err := evalRows(ctx, g, vals[:len(args[i])])
			if err != nil {
				return nil, err
			}
			vals = vals[len(args[i]):]
			parts, rows = append(parts, b), max(rows, b.N)
		}
		out := &column.Batch{N: rows}
		for _, b := range parts {
			for _, v := range b.Cols {
				out.Cols = append(out.Cols, padWithNulls(v, b.N, rows))
			}
		}
		return out, nil
	}
	return f
}

func columnsOf(f *Func, args []schema.Type) []SetCol {
	if len(f.SetCols) > 1 {
		return f.SetCols
	}
	name := f.Name
	if len(f.SetCols) == 1 {
		name = f.SetCols[0].Name
	}
	return []SetCol{{Name: name, Type: f.ResultType(args)}}
}

// evalRows evaluates f as a set. A scalar function yields one row.
func evalRows(ctx *Context, f *Func, vals []column.Value) (*column.Batch, error) {
	if f.Set {
		return f.EvalSet(ctx, vals)
	}
	v, err := evalOne(ctx, f, vals)
	if err != nil {
		return nil, err
	}
	return oneColumn(column.NewConst(v, 1)), nil
}

// evalOne evaluates a scalar function for one row of arguments.
func evalOne(ctx *Context, f *Func, vals []column.Value) (column.Value, error) {
	args := make([]*column.Vector, len(vals))
	for i, v := range vals {
		if v.Null && !f.NullCall {
			return column.NullValue(f.Ret), nil
		}
		args[i] = column.NewConst(v, 1)
	}
	out := &column.Vector{}
	if err := f.Eval(ctx, args, 1, nil, out); err != nil {
		return column.Value{}, err
	}
	return out.Value(0), nil
}

func padWithNulls(v *column.Vector, have, want int) *column.Vector {
	if have == want {
		return v
	}
	out := column.New(v.Type, want)
	for i := range want {
		if i < have {
			out.AppendFrom(v, i)
		} else {
			out.AppendNull()
		}
	}
	return out
}

// ExpandVariadic implements name(..., VARIADIC array). It returns a function that passes the elements of
// its last argument as separate arguments, or nil if no variadic overload matches.
func ExpandVariadic(name string, args []schema.Type, d Dialect) *Func {
	if len(args) == 0 || args[len(args)-1].Kind() != schema.KindList {
		return nil
	}
	fixed, list := args[:len(args)-1], args[len(args)-1]
	f, _, err := Resolve(name, append(fixed[:len(fixed):len(fixed)], list.Elem()), d)
	if err != nil || !f.Variadic || f.Set {
		return nil
	}
	return &Func{Name: name, Args: args, Ret: f.Ret, Volatility: f.Volatility, NeedsSession: f.NeedsSession, NullCall: true,
		Eval: func(ctx *Context, in []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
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

func spreadRow(ctx *Context, name string, fixed []*column.Vector, list *column.Vector, i int, d Dialect) (column.Value, error) {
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
		if vals[k], err = CastValue(ctx, vals[k], castTo[k]); err != nil {
			return column.Value{}, err
		}
	}
	return evalOne(ctx, f, vals)
}

// param is a named parameter with the text of its default value, if any.
type param struct{ name, def string }

// paramNames lists the parameters of the functions that accept named arguments.
var paramNames = map[string][]param{
	"make_interval":          {{"years", "0"}, {"months", "0"}, {"weeks", "0"}, {"days", "0"}, {"hours", "0"}, {"mins", "0"}, {"secs", "0.0"}},
	"make_date":              {{"year", ""}, {"month", ""}, {"day", ""}},
	"make_time":              {{"hour", ""}, {"min", ""}, {"sec", ""}},
	"make_timestamp":         {{"year", ""}, {"month", ""}, {"mday", ""}, {"hour", ""}, {"min", ""}, {"sec", ""}},
	"make_timestamptz":       {{"year", ""}, {"month", ""}, {"mday", ""}, {"hour", ""}, {"min", ""}, {"sec", ""}, {"timezone", ""}},
	"jsonb_set":              {{"jsonb_in", ""}, {"path", ""}, {"replacement", ""}, {"create_if_missing", "true"}},
	"jsonb_insert":           {{"jsonb_in", ""}, {"path", ""}, {"replacement", ""}, {"insert_after", "false"}},
	"jsonb_path_exists":      {{"target", ""}, {"path", ""}, {"vars", "{}"}, {"silent", "false"}},
	"jsonb_path_match":       {{"target", ""}, {"path", ""}, {"vars", "{}"}, {"silent", "false"}},
	"jsonb_path_query":       {{"target", ""}, {"path", ""}, {"vars", "{}"}, {"silent", "false"}},
	"jsonb_path_query_array": {{"target", ""}, {"path", ""}, {"vars", "{}"}, {"silent", "false"}},
	"jsonb_path_query_first": {{"target", ""}, {"path", ""}, {"vars", "{}"}, {"silent", "false"}},
	"parse_ident":            {{"str", ""}, {"strict", "true"}},
}

// Params returns a function's parameter names and the text of their defaults ("" for none). Both
// are nil if the function does not accept named arguments.
func Params(function string) (names, defaults []string) {
	for _, p := range paramNames[function] {
		names, defaults = append(names, p.name), append(defaults, p.def)
	}
	return names, defaults
}
