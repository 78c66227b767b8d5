package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// columnUse describes how long a window operator needs the values of an input column. After that
// point, the operator may replace the column with a constant NULL instead of copying it.
type columnUse uint8

const (
	usedAfterSort columnUse = iota
	usedAsSortKey
	unused
)

// restrictOutput tells a window operator that only exprs read its output. It ignores other
// operators.
func restrictOutput(op operator, exprs []plan.Expr) {
	w, ok := op.(*windows)
	if !ok {
		return
	}
	uses := slices.Repeat([]columnUse{unused}, len(w.types))
	mark := func(e plan.Expr, use columnUse) {
		plan.Walk(e, func(x plan.Expr) bool {
			switch x := x.(type) {
			case *plan.ColRef:
				if x.Index < len(uses) {
					uses[x.Index] = min(uses[x.Index], use)
				}
			case *plan.Subquery: // a subquery can read any column
				clear(uses)
			}
			return true
		})
	}
	for _, e := range exprs {
		mark(e, usedAfterSort)
	}
	for _, c := range w.node.Calls {
		if len(w.sorts) == 1 {
			c.EachExpr(func(e plan.Expr) { mark(e, usedAsSortKey) })
			c.PartitionBy, c.OrderBy = nil, nil
		}
		c.EachExpr(func(e plan.Expr) { mark(e, usedAfterSort) })
	}
	w.uses = uses
}

// resetInput makes b an empty batch for appendInput, and keeps its memory.
func (w *windows) resetInput(b *column.Batch) {
	if b.N = 0; b.Cols == nil {
		b.Cols = nullColumns(w.types, 0)
	}
	for i, t := range w.types {
		if w.uses[i] != unused {
			b.Cols[i].Reset(t)
		}
	}
}

// appendInput appends rows [from, to) of src to dst.
func (w *windows) appendInput(dst, src *column.Batch, from, to int) {
	dst.N += to - from
	for i, v := range dst.Cols {
		if w.uses[i] == unused {
			v.N = dst.N
		} else {
			kernel.Concat(v, src.Cols[i].Slice(from, to))
		}
	}
}

// permuteInput replaces the contents of the batch with the given rows, in that order. It copies one
// column at a time to limit peak memory.
func (w *windows) permuteInput(in *column.Batch, rows []uint32) error {
	for i, v := range in.Cols {
		if w.uses[i] != usedAfterSort {
			in.Cols[i] = column.NewConst(column.NullValue(v.Type), len(rows))
			continue
		}
		if err := w.rt.Mem.Check(vectorBytes(v)); err != nil {
			return err
		}
		if w.reusesBuffers(in) && v != &w.sorted[i] {
			in.Cols[i] = &w.sorted[i]
		} else {
			in.Cols[i] = &column.Vector{}
		}
		kernel.Gather(v, rows, in.Cols[i])
	}
	in.N = len(rows)
	return nil
}

// reusesBuffers reports whether the batch can be sorted with w's reusable buffers. Only parallel
// workers have them, and use them only up to maxReusedRows.
func (w *windows) reusesBuffers(in *column.Batch) bool {
	return w.partitioner != nil && in.N <= maxReusedRows
}
