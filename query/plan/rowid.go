package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// rowID returns the ctid expression, a stable identifier made of the partition and the sequence
// number. Temporary tables use their own row numbers. It returns nil for relations without row
// numbers.
func (r *relation) rowID(loc int) Expr {
	var args []Expr
	switch {
	case r.table.Table == nil:
		row := slices.IndexFunc(r.cols, func(c relationColumn) bool { return c.pseudo == "_row" })
		if row < 0 {
			return nil
		}
		args = []Expr{&Const{Value: column.IntValue(schema.Int32, schema.WritePartition)}, r.ref(row, loc)}
	case r.table.Table.Temporal() != nil:
		return nil
	default:
		for _, name := range []string{"_partition", "_seq"} {
			c, _ := r.pseudoColumn(name)
			args = append(args, r.ref(c, loc))
		}
	}
	f, _, err := fn.Resolve(fn.RowIDName, exprTypes(args), fn.Postgres)
	if err != nil {
		panic("plan: " + err.Error()) // the overload always exists
	}
	return &Call{Fn: f, Args: args, Typ: f.Ret}
}

func isRowID(e Expr) bool {
	c, ok := e.(*Call)
	return ok && c.Fn.Name == fn.RowIDName && len(c.Args) == 2
}

// rowWithID rewrites ctid = constant to predicates on the partition and the sequence number.
func (z *normalizer) rowWithID(e *Call, id int64) Expr {
	partition, seq, ok := fn.RowOf(id)
	if !ok {
		return e
	}
	of := e.Args[0].(*Call).Args
	p := z.operator("=", []Expr{of[0], &Const{Value: column.IntValue(schema.Int32, partition)}})
	s := z.operator("=", []Expr{of[1], &Const{Value: column.IntValue(schema.Int64, seq)}})
	return foldLogic([]Expr{foldOne(z.ctx, p, z.stable), s}, false)
}
