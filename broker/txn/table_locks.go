package txn

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/locks"
)

var (
	errLockHeld        = &api.Error{Code: clusterstate.CodeLockHeld}
	errLayoutSwitching = &api.Error{Code: clusterstate.CodeLayoutSwitching}
)

// WhenUnlocked calls commit. If LOCK TABLE in another session makes the commit fail, WhenUnlocked
// waits for ROW EXCLUSIVE locks on the written tables and calls commit again. Writers take no lock
// otherwise, so table locks cost them nothing while no session uses LOCK TABLE. It also waits for
// the last round of a rewrite.
func (tx *Txn) WhenUnlocked(ctx context.Context, written func() []uint32, commit func() error) error {
	err := commit()
	for errors.Is(err, errLayoutSwitching) {
		if err = tx.Writer.AwaitLayoutSwitch(ctx, written()); err == nil {
			err = commit()
		}
	}
	if !errors.Is(err, errLockHeld) {
		return err
	}
	if err := tx.LockForWrite(ctx, written()); err != nil {
		return err
	}
	return commit()
}

// LockForWrite takes the ROW EXCLUSIVE lock on tables, which writers normally do without. It waits for
// running schema changes and holds off later ones until the transaction ends. It ignores the ID 0 of
// temporary tables.
func (tx *Txn) LockForWrite(ctx context.Context, tables []uint32) error {
	var wanted []locks.Table
	for _, id := range tables {
		if id != 0 {
			wanted = append(wanted, locks.Table{ID: id, Mode: clusterstate.RowExclusive})
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	return tx.AwaitTableLocks(ctx, wanted)
}

// writtenTables returns the IDs of the tables in the write set's row changes.
func (s *WriteSet) writtenTables() (ids []uint32) {
	for _, cmd := range s.commands() {
		for _, w := range cmd.GetCommitWrites().GetTables() {
			ids = append(ids, w.TableId)
		}
	}
	return ids
}
