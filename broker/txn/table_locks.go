package txn

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/broker/locks"
)

var errLockHeld = &api.Error{Code: clusterstate.CodeLockHeld}

// WhenUnlocked calls commit. If LOCK TABLE in another session makes the commit fail, WhenUnlocked
// waits for ROW EXCLUSIVE locks on the written tables and calls commit again. Writers take no lock
// otherwise, so table locks cost them nothing while no session uses LOCK TABLE.
func (tx *Txn) WhenUnlocked(ctx context.Context, written func() []uint32, commit func() error) error {
	if err := commit(); !errors.Is(err, errLockHeld) {
		return err
	}
	var wanted []locks.Table
	for _, id := range written() {
		wanted = append(wanted, locks.Table{ID: id, Mode: clusterstate.RowExclusive})
	}
	if err := tx.AwaitTableLocks(ctx, wanted); err != nil {
		return err
	}
	return commit()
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
