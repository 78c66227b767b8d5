package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

const rowKeyName = "row key"

// RowKey returns a bytea expression that is equal for two results of a row constructor exactly if they are not distinct.
// It returns nil if row is another call, or if a field cannot be compared by its stored value.
func RowKey(row *Call) Expr {
	if row.Fn.Name != "row" || len(row.Args) < 2 {
		return nil
	}
	fields := row.Args[1:]
	names, ok := row.Args[0].(*Const)
	if !ok || names.Value.Null || names.Value.List.N != len(fields) || slices.ContainsFunc(fields, func(e Expr) bool { return OrderClass(e.Type()) == 0 }) {
		return nil
	}
	return &Call{Fn: rowKeyFunc(ExprTypes(fields)), Args: fields, Typ: schema.Bytea}
}

func rowKeyFunc(types []schema.Type) *fn.Func {
	return &fn.Func{
		Name: rowKeyName, Args: types, Ret: schema.Bytea, NullCall: true,
		Eval: func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
			out.Reset(schema.Bytea)
			var key []byte
			for i := range n {
				key = key[:0]
				for k := 0; k < len(args) && (sel == nil || sel.Get(i)); k++ {
					before := cap(key)
					if key = kernel.AppendKey(key, args[k], i); cap(key) > before {
						if err := ctx.CheckMemory(int64(cap(key)) * fn.WorkFactor); err != nil {
							return err
						}
					}
				}
				out.AppendBytes(key)
			}
			return nil
		},
	}
}
