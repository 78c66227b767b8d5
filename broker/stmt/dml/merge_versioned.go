package dml

import (
	"strconv"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// onceVersioned executes MERGE on a versioned table, in one commit. Matched rows get new versions,
// as with UPDATE and DELETE. Rows inserted into a temporal table must not overlap stored versions.
func (m *mergePlan) onceVersioned(env *stmt.Env, r *stmt.Execution, params []column.Value) error {
	base, n := env.Txn.BaseCommit(), int64(0)
	deleted, put := newTableWriter(r.Ctx, env, m.table), newTableWriter(r.Ctx, env, m.table)
	defer deleted.close()
	defer put.close()
	deleted.op = schema.OpDelete
	for _, k := range []*tableWriter{deleted, put} {
		k.trackConflicts(r, base)
	}
	fresh, overlaps := emptyRows(m.table), newPeriodIndex(m.table, emptyRows(m.table))
	err := env.ForEachBatch(r, m.query, params, func(b *column.Batch) error {
		clause := clausesOf(b)
		for c, does := range m.clauses {
			of := b.Where(func(i int) bool { return clause[i] == c+1 })
			if does.rows == nil || of.N == 0 {
				continue
			}
			n += int64(of.N)
			rows, err := does.rows.buildRows(r.FnCtx, of)
			if err != nil {
				return err
			}
			k := put
			if does.op == schema.OpDelete {
				k = deleted
			}
			if does.old {
				if !overlaps.addAll(m.table, rows) {
					return errMergedTwice
				}
			} else {
				if rows, err = k.applyPrivacy(rows); err != nil { // look up the keys in their stored form
					return err
				}
				fresh.Extend(rows)
			}
			if err := k.add(rows); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil && m.table.Temporal() != nil {
		err = checkNoOverlap(env, r, m.table, fresh)
	}
	if err != nil {
		return err
	}
	r.Tag = "MERGE " + strconv.FormatInt(n, 10)
	var changes []txn.Change
	for _, k := range []*tableWriter{deleted, put} {
		if err := k.flush(); err != nil {
			return err
		}
		changes = append(changes, k.takeChanges()...)
	}
	if len(changes) == 0 {
		return nil
	}
	return env.Txn.Apply(r.Ctx, changes...)
}
