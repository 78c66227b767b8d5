package dml

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
)

// versionedStrategy is the common part of the strategies that only append. A query finds the current
// versions, and a new version or a tombstone is appended for each.
type versionedStrategy struct{ table *schema.Table }

func (versionedStrategy) checkWritable(tx *txn.Txn, verb string) error {
	return tx.CheckNoTimeTravel(verb)
}

// assign stores the expressions of a nonempty SET list in values, by column index. It calls check
// for each assigned column, with the assignment's position in the SQL text, so that the caller can
// reject the column.
func (s versionedStrategy) assign(parsed *sql.Statement, set, values []*pg.Node, check func(field, at int) error) ([]*pg.Node, error) {
	cols, err := syntax.ColumnsOf(parsed, s.table, set)
	if err != nil {
		return nil, err
	}
	for i, c := range cols {
		if err := check(c, int(set[i].GetResTarget().GetLocation())); err != nil {
			return nil, err
		}
		if values[c], err = assigned(set, i); err != nil {
			return nil, err
		}
		if err := checkAssignable(&s.table.Schema.Fields[c], values[c]); err != nil {
			return nil, err
		}
	}
	return values, nil
}

func (versionedStrategy) newApplier(ex *stmt.Execution, w *tableWriter) applier {
	return &versionApplier{ex: ex, w: w}
}

// versionApplier is the applier for append-only tables. It never removes old rows, because
// appending a new version is enough to supersede them.
type versionApplier struct {
	ex *stmt.Execution
	w  *tableWriter

	// The remaining fields are nil except in MERGE.

	// deletes receives the tombstones. They need a separate writer, because all rows that a
	// tableWriter buffers have the same operation.
	deletes  *tableWriter
	matched  *periodIndex  // the versions that were updated or deleted
	inserted *column.Batch // the inserted rows, which validate checks for overlaps with stored versions
}

func (a *versionApplier) begin(verb string, _ []string) {
	w, t := a.w, a.w.table
	w.setBase()
	w.watchUpsertKeys(a.ex, w.env.Txn.VisibleRows(t.ID))
	if verb == "MERGE" {
		a.deletes, a.matched, a.inserted = newTableWriter(w.ctx, w.memory, w.env, t), newPeriodIndex(a.ex, t, w.emptyRows()), w.emptyRows()
		a.deletes.op, a.deletes.read = schema.OpDelete, w.read
	}
}

func (*versionApplier) retire(_ *updatePlan, found *column.Batch) *column.Batch { return found }
func (*versionApplier) retireMatched(*mergePlan, *column.Batch, []int) error    { return nil }

func (a *versionApplier) writeMerged(c mergeClause, rows *column.Batch) (err error) {
	switch {
	case !c.old:
		// Privacy transforms such as hashing are applied first, because the overlap check
		// compares the keys with stored, already transformed keys.
		if rows, err = a.w.applyPrivacy(rows); err != nil {
			return err
		}
		a.inserted.Extend(rows)
	case !a.matched.addAll(a.w.table, rows):
		return errMergedTwice
	case c.op == schema.OpDelete:
		return a.deletes.add(rows)
	}
	return a.w.add(rows)
}

func (a *versionApplier) validate() error {
	if a.inserted == nil || a.w.read == nil {
		return nil
	}
	return checkNoOverlap(a.w.env, a.ex, a.w.table, a.inserted)
}

// writers returns the table writers in the order of their rows in the commit.
func (a *versionApplier) writers() []*tableWriter {
	if a.deletes == nil {
		return []*tableWriter{a.w}
	}
	return []*tableWriter{a.deletes, a.w}
}

func (a *versionApplier) commit() error {
	for _, w := range a.writers() {
		if err := w.flush(); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(a.writers(), func(w *tableWriter) bool { return len(w.staged)+len(w.more) > 0 }) {
		return nil
	}
	return a.w.withSplitChecks(a.ex, func() error {
		var changes []txn.Change
		for _, w := range a.writers() {
			changes = append(changes, w.takeChanges()...)
		}
		return a.w.env.Txn.Apply(a.ex.Ctx, changes...)
	})
}

func (a *versionApplier) close() {
	for _, w := range a.writers() {
		w.close()
	}
}
