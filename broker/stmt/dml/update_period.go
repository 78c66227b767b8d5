package dml

import (
	"slices"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/rel"
)

// movedColumn returns a key or valid-time column of a temporal table that the statement sets, or "".
func (up *updatePlan) movedColumn() string {
	version := conflictKeyOf(up.table)
	if i := slices.IndexFunc(up.set, version.has); i >= 0 && up.table.Model() == schema.ModelTemporal {
		return up.set[i]
	}
	return ""
}

// collectMoved replaces collect for an UPDATE that changes the key or valid time. The new row then
// does not supersede the old row, so the old row is explicitly retracted. All retractions precede
// all new rows, because a row can move into the period that another row leaves.
func (up *updatePlan) collectMoved(ex *stmt.Execution, w *tableWriter, params []column.Value) (int64, error) {
	before, after := w.emptyRows(), w.emptyRows()
	returned := w.retained
	w.op, w.retained = schema.OpDelete, nil
	err := up.forEachTarget(w.env, ex, up.query, up.moved, params, func(b *column.Batch) error {
		old, err := up.moved.buildRows(ex.FnCtx, b)
		if err != nil {
			return err
		}
		rows, err := up.rows.buildRows(ex.FnCtx, b)
		if err == nil {
			// Apply privacy transforms such as hashing now, because checkMoved compares the keys
			// with stored, already transformed keys.
			rows, err = w.applyPrivacy(rows)
		}
		if err != nil {
			return err
		}
		before.Extend(old)
		after.Extend(rows)
		return w.add(old)
	})
	if err == nil {
		// Flush before changing w.op, because all rows of a block have the same operation.
		err = w.flush()
	}
	w.op, w.retained = schema.OpPut, returned
	if err == nil && after.N > 0 {
		err = checkMoved(w.env, ex, up.table, before, after)
	}
	// Add the rows in small batches, so that blocks do not exceed their usual size.
	const step = 1024
	for first := 0; first < after.N && err == nil; first += step {
		part := after.EmptyLike(0)
		for ; part.N < min(step, after.N-first); part.N++ {
			for c, v := range after.Cols {
				part.Cols[c].AppendFrom(v, first+part.N)
			}
		}
		err = w.add(part)
	}
	return int64(after.N), err
}

// checkMoved validates an UPDATE of the key or valid time. before and after hold the old and the
// new rows. The new rows must not overlap each other, nor any stored version other than the old
// rows.
func checkMoved(env *stmt.Env, ex *stmt.Execution, t *schema.Table, before, after *column.Batch) error {
	retracted, moved := newPeriodIndex(ex, t, before), newPeriodIndex(ex, t, after)
	for i := range after.N {
		if moved.overlaps(i) {
			return moved.overlapError(ex.FnCtx, t, i)
		}
		moved.add(i)
		retracted.add(i)
	}
	var key []byte
	return eachConflict(env, ex, t, after, false, nil, func(b *column.Batch) error {
		for i := range b.N {
			row, start := int(b.Cols[0].Value(i).I), b.Cols[1].Value(i).I
			key = rel.AppendRowKey(key[:0], moved.keys, row)
			if s := retracted.added[string(key)]; s == nil || !s.overlaps(start, start+1) {
				return moved.overlapError(ex.FnCtx, t, row)
			}
		}
		return nil
	})
}
