package txn

import (
	"cmp"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ReadSnapshot returns the snapshot for a statement, or nil to read the latest data. Under
// REPEATABLE READ and SERIALIZABLE, all statements share one snapshot.
//
// paused is true if the client fetches the result incrementally. Such a statement pins its own
// snapshot before it reads, so that last_snapshot is available with the first rows and another
// session can resume the read.
func (tx *Txn) ReadSnapshot(paused bool) *snapshot.Tracker {
	switch {
	case tx.View != nil:
		return tx.View.reading
	case tx.Repeatable():
	case paused:
		return &snapshot.Tracker{PinBeforeRead: true}
	default:
		return nil
	}
	if tx.Snapshot == nil {
		tx.Snapshot, tx.snapshotHead = &snapshot.Tracker{PinBeforeRead: true}, tx.Head()
	}
	return tx.Snapshot
}

// TakeSnapshot makes st the snapshot of a REPEATABLE READ or SERIALIZABLE transaction. For staleness,
// see snapshot.Tracker.Staleness.
func (tx *Txn) TakeSnapshot(st *clusterview.State, staleness time.Duration) {
	tx.Snapshot, tx.snapshotHead = snapshot.NewTracker(st, staleness), st.Head()
}

// DefinitionIndex returns the log index whose table definitions a query on the named snapshot sees.
// An empty name stands for the snapshot setting, or else for the transaction's snapshot. It returns
// 0 if the query sees the current definitions.
func (tx *Txn) DefinitionIndex(name string) uint64 {
	if name = cmp.Or(name, tx.settings.Parsed().Snapshot); name != "" {
		snap, err := snapshot.Parse(name)
		if err != nil {
			return 0 // the scan reports the error
		}
		return snap.Index()
	}
	if st := tx.Snapshot.Pinned(); st != nil && st.TablesVersion != tx.Shared.Version() {
		return st.Index
	}
	return 0
}

// Repeatable reports whether a REPEATABLE READ or SERIALIZABLE transaction is open.
func (tx *Txn) Repeatable() bool {
	if !tx.open {
		return false
	}
	level, _ := tx.settings.Get("transaction_isolation")
	return level == "repeatable read" || level == "serializable"
}

// Serializable reports whether the open transaction must validate its reads when it commits.
func (tx *Txn) Serializable() bool { return tx.open && tx.settings.Parsed().Serializable }

// TableVersion returns the latest version of a table that this broker knows, regardless of the
// transaction's snapshot. A commit can use it to check that the table has not changed since.
func (tx *Txn) TableVersion(table uint32) *pb.TableRead {
	return &pb.TableRead{TableId: table, Index: tx.CatalogIndex(), Written: tx.CommittedRows(table), Commit: tx.Head()}
}

// RecordKeyRead adds a table to the read set because the transaction found a key in it. A key that
// was not found needs no entry: the commit fails if another transaction has inserted it.
func (tx *Txn) RecordKeyRead(read *pb.TableRead) {
	if !slices.ContainsFunc(tx.keyReads, func(r *pb.TableRead) bool { return r.TableId == read.TableId }) {
		tx.keyReads = append(tx.keyReads, read)
	}
}

// ForgetReads removes a table from the read set because the transaction has rolled back its creation.
func (tx *Txn) ForgetReads(table uint32) {
	if !tx.Serializable() {
		return
	}
	if tx.abandoned == nil {
		tx.abandoned = map[uint32]bool{}
	}
	tx.abandoned[table] = true
}

// readValidation returns the command that validates the reads of a transaction, or nil if none is
// needed. Schema changes that depend on all rows of a table need it at every isolation level.
func (tx *Txn) readValidation(s *WriteSet) *pb.Command {
	reads := tx.serializableReads()
	for i := range s.changes {
		if read := s.changes[i].Read; read != nil {
			reads = append(reads, read)
		}
	}
	if len(reads) == 0 {
		return nil
	}
	return &pb.Command{Body: &pb.Command_ValidateReads{ValidateReads: &pb.ValidateReads{Tables: reads}}}
}

// serializableReads returns the table versions that a serializable transaction has read. Only
// transactions that write have their reads validated. Each writer is serialized at its position in
// the log, so a read-only transaction, whose snapshot is a prefix of the log, always sees a
// serializable state.
func (tx *Txn) serializableReads() []*pb.TableRead {
	if !tx.Serializable() {
		return nil
	}
	reads := slices.Clone(tx.keyReads)
	if tx.Snapshot != nil {
		if snap := tx.Snapshot.Snapshot(); snap != nil {
			for _, t := range snap.Tables {
				reads = append(reads, &pb.TableRead{
					TableId: t.ID, Name: tx.Snapshot.Name(t.ID), Index: t.Index, Written: writtenRows(t.Ends), Commit: tx.snapshotHead,
				})
			}
		}
	}
	return slices.DeleteFunc(reads, func(r *pb.TableRead) bool { return tx.abandoned[r.TableId] })
}

// writtenRows returns how many rows had been committed to all buckets of a table as of a snapshot,
// given the snapshot's end position in each partition.
func writtenRows(ends []snapshot.End) (rows uint64) {
	for _, e := range ends {
		if schema.IsWritePartition(e.Partition) {
			rows += e.Seq - schema.BucketOfPartition(e.Partition).FirstSeq()
		}
	}
	return rows
}

// ReadsSnapshot reports whether queries may see something older than the latest data.
func (tx *Txn) ReadsSnapshot() bool {
	return tx.settings.Parsed().Snapshot != "" || tx.Repeatable() || tx.View != nil
}

// VisibleWrites returns the transaction's writes that a query with the given snapshot sees.
func (tx *Txn) VisibleWrites(reading *snapshot.Tracker) *WriteSet {
	if v := tx.View; v != nil && reading == v.reading {
		return &v.writes
	}
	return &tx.Writes
}

// statementView is the snapshot that all parts of a statement with data-modifying CTEs share.
type statementView struct {
	writes   WriteSet // the transaction's writes before the statement
	reading  *snapshot.Tracker
	head     uint64 // the snapshot includes all commits to temporal tables up to this number
	modified map[uint32]*RowSet
}

// PinStatementView makes queries see the current data, and none of the later writes, until back is
// called.
func (tx *Txn) PinStatementView() (back func()) {
	v := &statementView{writes: WriteSet{slices.Clip(tx.Writes.changes), tx.Writes.hasDDL}, reading: tx.ReadSnapshot(false), modified: map[uint32]*RowSet{}}
	if v.reading == nil {
		v.reading = &snapshot.Tracker{PinBeforeRead: true}
	}
	v.head = tx.BaseCommit()
	tx.View = v
	return func() { tx.View = nil }
}

// ClaimRows returns the rows of b that no other data-modifying CTE or clause of the statement has
// updated or deleted, and marks them as modified. As in PostgreSQL, only one modification of a row
// takes effect. The first two columns of b are the segment and row number. v may be nil.
func (v *statementView) ClaimRows(t *schema.Table, b *column.Batch) *column.Batch {
	if v == nil {
		return b
	}
	if v.modified[t.ID] == nil {
		v.modified[t.ID] = &RowSet{}
	}
	return v.modified[t.ID].Add(b)
}

// Modified returns the rows of t that ClaimRows has marked, or nil. v may be nil.
func (v *statementView) Modified(t *schema.Table) *RowSet {
	if v == nil {
		return nil
	}
	return v.modified[t.ID]
}

// RequireUnchanged protects DDL that validates every row of t against concurrent inserts. Call it
// before the validating query. It returns a change that makes the commit fail if t has gained rows
// that the query may have missed. Under REPEATABLE READ, that means any row committed after the
// transaction's snapshot.
func (tx *Txn) RequireUnchanged(t *schema.Table) Change {
	return tx.requireUnchangedSince(t, tx.Snapshot)
}

// requireUnchangedSince is like RequireUnchanged, for queries that may read any of the snapshots. It
// ignores those that are nil or not pinned yet.
func (tx *Txn) requireUnchangedSince(t *schema.Table, snapshots ...*snapshot.Tracker) Change {
	read := tx.TableVersion(t.ID)
	for _, snap := range snapshots {
		if st := snap.Pinned(); st != nil {
			read.Index, read.Written = min(read.Index, st.Index), min(read.Written, st.Tables[t.ID].Written())
		}
	}
	c := Change{Table: t.ID, Keys: &pb.KeyWrites{Written: read.Written, RequireNoInserts: true}}
	// c.Keys detects new rows through the table's count of written rows, which excludes rows loaded
	// from files. If the table accepts file loads, the commit must also check the table version.
	if t.Type == schema.Offline && t.Model() != schema.ModelTemporal {
		c.Read = read
	}
	return c
}
