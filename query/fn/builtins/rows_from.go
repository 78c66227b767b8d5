package builtins

import (
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// RowsFrom implements ROWS FROM. It returns a set-returning function that zips the rows of fns,
// padding shorter results with NULLs. Its arguments are the concatenation of args.
func RowsFrom(fns []*fn.Func, args [][]schema.Type) *fn.Func {
	f := &fn.Func{Name: "rows from", Ret: pgtype.RecordType, Set: true}
	for i, g := range fns {
		f.Args = append(f.Args, args[i]...)
		f.Volatility = max(f.Volatility, g.Volatility)
		f.NeedsSession = f.NeedsSession || g.NeedsSession
		f.SetCols = append(f.SetCols, columnsOf(g, args[i])...)
	}
	f.EvalSet = func(ctx *fn.Context, vals []column.Value) (*column.Batch, error) {
		var parts []*column.Batch
		// The caller charges the result, but there can be thousands of parts before it exists.
		memory := resource.Reservation{Account: ctx.Account()}
		defer func() { _ = memory.Set(0) }() // releasing cannot fail
		rows, bytes := 0, int64(0)
		for i, g := range fns {
			b, err := evalRows(ctx, g, vals[:len(args[i])])
			if err != nil {
				return nil, err
			}
			bytes += column.MemoryBytes(b.Cols)
			if err := cmp.Or(ctx.Canceled(), memory.Set(bytes)); err != nil {
				return nil, err
			}
			vals = vals[len(args[i]):]
			parts, rows = append(parts, b), max(rows, b.N)
		}
		out := &column.Batch{N: rows}
		for _, b := range parts {
			for _, v := range b.Cols {
				bytes += int64(rows-b.N) * column.RowWidth(v.Type)
				if err := memory.Set(bytes); err != nil {
					return nil, err
				}
				out.Cols = append(out.Cols, padWithNulls(v, b.N, rows))
			}
		}
		return out, nil
	}
	return f
}

func columnsOf(f *fn.Func, args []schema.Type) []fn.SetCol {
	if len(f.SetCols) > 1 {
		return f.SetCols
	}
	name := f.Name
	if len(f.SetCols) == 1 {
		name = f.SetCols[0].Name
	}
	return []fn.SetCol{{Name: name, Type: f.ResultType(args)}}
}

// evalRows evaluates f as a set. A scalar function yields one row.
func evalRows(ctx *fn.Context, f *fn.Func, vals []column.Value) (*column.Batch, error) {
	if f.Set {
		return f.EvalSet(ctx, vals)
	}
	v, err := evalOne(ctx, f, vals)
	if err != nil {
		return nil, err
	}
	return fn.OneColumn(column.NewConst(v, 1)), nil
}

// evalOne evaluates a scalar function for one row of arguments.
func evalOne(ctx *fn.Context, f *fn.Func, vals []column.Value) (column.Value, error) {
	args := make([]*column.Vector, len(vals))
	for i, v := range vals {
		if v.Null && !f.NullCall {
			return column.NullValue(f.Ret), nil
		}
		args[i] = ctx.NewConst(v, 1)
	}
	out := &column.Vector{}
	out.ChargeTo(ctx.Account())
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
