package norm

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/sysfn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Predicates on ctid are rewritten to predicates on the pseudocolumns that it is computed from,
// which prune segments. Those columns are NULL for some rows that have a ctid, so the rewrites
// apply only where FALSE and NULL are alike.

// rowAddress holds the arguments of the call that computes ctid.
type rowAddress struct{ partition, seq, loadedRow plan.Expr }

// matchRowID matches the comparison of ctid with a constant by the operator op.
func matchRowID(e plan.Expr, op string) (_ rowAddress, tid int64, ok bool) {
	c, ok := e.(*plan.Call)
	if !ok || c.Fn.Name != op || len(c.Args) != 2 || !plan.IsRowID(c.Args[0]) {
		return rowAddress{}, 0, false
	}
	k, ok := c.Args[1].(*plan.Const)
	if !ok || k.Value.Null {
		return rowAddress{}, 0, false
	}
	args := c.Args[0].(*plan.Call).Args
	return rowAddress{args[0], args[1], args[2]}, k.Value.I, true
}

// compareInt returns the comparison of e with an integer of type t.
func (z *Normalizer) compareInt(e plan.Expr, op string, t schema.Type, v int64) plan.Expr {
	return FoldOne(z.Ctx, z.operator(op, []plan.Expr{e, &plan.Const{Value: column.IntValue(t, v)}}), z.Stable)
}

// rowWithID rewrites ctid = constant, and returns any other call unchanged.
func (z *Normalizer) rowWithID(e *plan.Call) plan.Expr {
	row, tid, ok := matchRowID(e, "=")
	if !ok {
		return e
	}
	partition, seq, ok := sysfn.RowOf(tid)
	switch {
	case !ok:
		return e
	case partition == sysfn.NoPartition:
		return z.compareInt(row.loadedRow, "=", schema.Int64, seq)
	case seq >= schema.FirstUncommittedSeq: // the tid of an uncommitted row omits its bucket
		return z.compareInt(row.seq, "=", schema.Int64, seq)
	}
	return plan.FoldLogic([]plan.Expr{z.compareInt(row.partition, "=", schema.Int32, partition), z.compareInt(row.seq, "=", schema.Int64, seq)}, false)
}

// rowsInIDRange rewrites the conjuncts of ctid BETWEEN a AND b if the range lies within bucket 0,
// and otherwise returns nil. DuckDB scans a table as one such range per 1,000 pages, and without
// the rewrite each of them would compute the ctid of every row.
func (z *Normalizer) rowsInIDRange(conjuncts []plan.Expr) []plan.Expr {
	for i := 1; i < len(conjuncts); i++ {
		row, from, hasFrom := matchRowID(conjuncts[i-1], ">=")
		other, to, hasTo := matchRowID(conjuncts[i], "<=")
		if !hasFrom || !hasTo || !plan.SameExpr(row.seq, other.seq) {
			continue
		}
		first, _ := sysfn.RowsBefore(from)
		if end, ok := sysfn.RowsBefore(to + 1); ok {
			return slices.Replace(slices.Clone(conjuncts), i-1, i+1, z.compareInt(row.partition, "=", schema.Int32, schema.WritePartition),
				z.compareInt(row.seq, ">=", schema.Int64, first), z.compareInt(row.seq, "<", schema.Int64, end))
		}
	}
	return nil
}
