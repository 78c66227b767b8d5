package txn

import (
	"context"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Until a transaction commits, other sessions write to the tables that it has altered under their old
// definitions. They do not enforce its constraints, their key hashes do not match its own, and it may
// go on to drop a column or a table whose rows it has copied. Conflict detection by row and by key is
// therefore not enough. Before a later statement uses the rows of such a table, the transaction
// guards the table: it locks out writers, and its commit requires that the rows are unchanged.

// BeginStatement marks the start of a client's statement. The statement's own schema changes need no
// guard, because they lock a table only if they have to catch up with its writers.
func (tx *Txn) BeginStatement() {
	tx.statementStart = len(tx.Writes.changes)
	tx.ForgetNextValues()
}

// NeedsGuard reports whether an earlier statement has changed the name, the columns or the
// constraints of a table that is not guarded yet.
func (tx *Txn) NeedsGuard(table uint32) (altered bool) {
	if !tx.Writes.HasDDL() {
		return false
	}
	for i := range tx.Writes.changes {
		c := &tx.Writes.changes[i]
		if c.guard && c.Table == table {
			return false
		}
		if change := c.changeOf(table); change != nil && i < tx.statementStart {
			altered = altered || change.Name != "" || addsSchemaVersion(change)
		}
	}
	return altered
}

// Guard makes the writers of t wait until the transaction ends, and makes the commit fail if t has
// changes that the transaction's queries may miss. reading, which may be nil, is the snapshot of the
// running statement. A rollback to an earlier savepoint removes the guard.
func (tx *Txn) Guard(ctx context.Context, t *schema.Table, reading *snapshot.Tracker) error {
	if err := tx.StopWriters(ctx, t); err != nil {
		return err
	}
	c := tx.requireUnchangedSince(t, tx.ReadSnapshot(false), reading)
	c.guard = true
	tx.Writes.add(tx.WriteIndex, c)
	return nil
}

// StopWriters keeps other sessions from committing rows to t until the transaction ends. It does
// nothing for a table with a stream, whose ingestion cannot wait.
func (tx *Txn) StopWriters(ctx context.Context, t *schema.Table) error {
	if t.Source().HasStream() {
		return nil
	}
	return tx.AwaitTableLocks(ctx, []locks.Table{{ID: t.ID, Mode: clusterstate.CatchUp}})
}

// abortOpenLoads makes the commit abort the file loads into guarded tables, as it does after a
// rewrite. Their segments have the old columns, and the transaction has not seen their rows.
func (s *WriteSet) abortOpenLoads() {
	if !s.HasDDL() {
		return
	}
	guarded := map[uint32]bool{}
	for i := len(s.changes) - 1; i >= 0; i-- { // a guard follows the schema change that caused it
		c := &s.changes[i]
		if c.guard {
			guarded[c.Table] = true
		} else if change := c.Command.GetChangeTable(); change != nil && guarded[change.TableId] {
			change.Validated = true
			delete(guarded, change.TableId)
		}
	}
}

// SchemaOvertaken reports whether the transaction has changed the schema of a table, and another
// session has altered the table since. committed is the table's latest record. The transaction can
// then no longer commit, and both sessions may have given the same ID to different columns.
func (s *WriteSet) SchemaOvertaken(committed *pb.Table) bool {
	if !s.HasDDL() {
		return false
	}
	var first *pb.ChangeTable
	for i := range s.changes {
		change := s.changes[i].changeOf(committed.GetId())
		if first == nil {
			first = change
		}
		if addsSchemaVersion(change) {
			return committed.GetVersion() > first.ExpectedVersion
		}
	}
	return false
}

// changeOf returns the command of c if it alters the given table, and otherwise nil.
func (c *Change) changeOf(table uint32) *pb.ChangeTable {
	if change := c.Command.GetChangeTable(); change.GetTableId() == table {
		return change
	}
	return nil
}

// addsSchemaVersion reports whether c, which may be nil, replaces a table's columns or constraints.
func addsSchemaVersion(c *pb.ChangeTable) bool { return c.GetSchema() != nil && !c.KeepSchemaVersion }
