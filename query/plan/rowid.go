package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/fn/sysfn"
)

// rowID is ctid: a name for the row of its partition and its number, which it has as long
// as it lives. Temporary tables number their rows themselves; relations without numbers
// have no ctid.
func (r *relation) rowID(loc int) Expr {
	var args []Expr
	switch {
	case r.table.Table == nil:
		row := slices.IndexFunc(r.cols, func(c relCol) bool { return c.pseudo == "_row" })
		if row < 0 {
			return nil
		}
		args = []Expr{&Const{Value: column.IntValue(schema.Int32, schema.WritePartition)}, r.ref(row, loc)}
	case r.table.Table.Temporal() != nil:
		return nil
	default:
		for _, name := range []string{"_partition", "_seq"} {
			c, _ := r.pseudo(name)
			args = append(args, r.ref(c, loc))
		}
	}
	f, _, err := builtins.Resolve(sysfn.RowIDName, exprTypes(args), fn.Postgres)
	if err != nil {
		panic("plan: " + err.Error()) // it takes these types
	}
	return &Call{Fn: f, Args: args, Typ: f.Ret}
}

func isRowID(e Expr) bool {
	c, ok := e.(*Call)
	return ok && c.Fn.Name == sysfn.RowIDName && len(c.Args) == 2
}

// rowWithID makes ctid = constant a condition on the partition and the number.
func (z *normalizer) rowWithID(e *Call, id int64) Expr {
	partition, seq, ok := sysfn.RowOf(id)
	if !ok {
		return e
	}
	of := e.Args[0].(*Call).Args
	p := z.operator("=", []Expr{of[0], &Const{Value: column.IntValue(schema.Int32, partition)}})
	s := z.operator("=", []Expr{of[1], &Const{Value: column.IntValue(schema.Int64, seq)}})
	return foldLogic([]Expr{foldOne(z.ctx, p, z.stable), s}, false)
}
