package dml

import (
	"slices"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/rel"
)

// movedColumn returns a key or valid-time column of a temporal table that the statement sets, or "".
func (x *updatePlan) movedColumn() string {
	version := conflictKeyOf(x.table)
	if i := slices.IndexFunc(x.set, version.has); i >= 0 && x.table.Model() == schema.ModelTemporal {
		return x.set[i]
	}
	return ""
}

// collectMoved replaces collect for an UPDATE that changes the key or valid time. The new row then
// does not supersede the old row, so the old row is explicitly retracted. All retractions precede
// all new rows, because a row can move into the period that another row leaves.
func (x *updatePlan) collectMoved(r *stmt.Execution, k *tableWriter, params []column.Value) (int64, error) {
	before, after, reserved := emptyRows(x.table), emptyRows(x.table), int64(0)
	defer func() { r.FnCtx.Memory.Release(reserved) }()
	returned := k.retained
	k.op, k.retained = schema.OpDelete, nil
	err := x.forEachTarget(k.env, r, x.query, x.moved, params, func(b *column.Batch) error {
		const indexBytes = 256 // estimated memory per row for the overlap check in checkMoved
		size := 2*txn.BatchSize(b) + indexBytes*int64(b.N)
		if err := r.FnCtx.Memory.Reserve(size); err != nil {
			return err
		}
		reserved += size
		old, err := x.moved.buildRows(r.FnCtx, b)
		if err != nil {
			return err
		}
		rows, err := x.rows.buildRows(r.FnCtx, b)
		if err == nil {
			// Apply privacy transforms such as hashing now, because checkMoved compares the keys
			// with stored, already transformed keys.
			rows, err = k.applyPrivacy(rows)
		}
		if err != nil {
			return err
		}
		before.Extend(old)
		after.Extend(rows)
		return k.add(old)
	})
	if err == nil {
		// Flush before changing k.op, because all rows of a block have the same operation.
		err = k.flush()
	}
	k.op, k.retained = schema.OpPut, returned
	if err == nil && after.N > 0 {
		err = checkMoved(k.env, r, x.table, before, after)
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
		err = k.add(part)
	}
	return int64(after.N), err
}

// checkMoved validates an UPDATE of the key or valid time. before and after hold the old and the
// new rows. The new rows must not overlap each other, nor any stored version other than the old
// rows.
func checkMoved(env *stmt.Env, r *stmt.Execution, t *schema.Table, before, after *column.Batch) error {
	retracted, moved := newPeriodIndex(t, before), newPeriodIndex(t, after)
	for i := range after.N {
		if moved.overlaps(i) {
			return moved.overlapError(r.FnCtx, t, i)
		}
		moved.add(i)
		retracted.add(i)
	}
	var key []byte
	return eachConflict(env, r, t, after, false, nil, func(b *column.Batch) error {
		for i := range b.N {
			row, start := int(b.Cols[0].Value(i).I), b.Cols[1].Value(i).I
			key = rel.AppendRowKey(key[:0], moved.keys, row)
			if s := retracted.added[string(key)]; s == nil || !s.overlaps(start, start+1) {
				return moved.overlapError(r.FnCtx, t, row)
			}
		}
		return nil
	})
}
