package session

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// readSnapshot returns what the statements of the open transaction have in common: from REPEATABLE
// READ on they see the same rows, beside what they write themselves. Elsewhere a statement whose
// rows are taken a few at a time has its snapshot fixed at its begin, so that it can be told from
// the first rows on, and another session go on where this one ended.
func (tx *Txn) readSnapshot(paused bool) *snapshot.Reading {
	switch {
	case tx.view != nil:
		return tx.view.reading
	case tx.repeatable():
	case paused:
		return &snapshot.Reading{Whole: true}
	default:
		return nil
	}
	if tx.snapshot == nil {
		tx.snapshot, tx.snapshotHead = &snapshot.Reading{Whole: true}, tx.head()
	}
	return tx.snapshot
}

// repeatable tells whether there is a transaction whose statements see the same.
func (tx *Txn) repeatable() bool {
	if !tx.open {
		return false
	}
	level, _ := tx.settings.get("transaction_isolation")
	return level == "repeatable read" || level == "serializable"
}

// serializable reports whether the open transaction must validate its reads when it commits.
func (tx *Txn) serializable() bool { return tx.open && tx.settings.parsed().serializable }

// tableVersion returns the current version of a table, for a read that bypasses the snapshot.
func (tx *Txn) tableVersion(table uint32) *pb.TableRead {
	return &pb.TableRead{TableId: table, Index: tx.catalogIndex(), Written: tx.committedRows(table), Commit: tx.head()}
}

// noteKeyRead adds a table to the read set because the transaction found a key in it. A key that
// was not found needs no entry: the commit fails if another transaction has inserted it.
func (tx *Txn) noteKeyRead(read *pb.TableRead) {
	if !slices.ContainsFunc(tx.keyReads, func(r *pb.TableRead) bool { return r.TableId == read.TableId }) {
		tx.keyReads = append(tx.keyReads, read)
	}
}

// readValidation returns the command that validates the reads of a transaction, or nil if none is
// needed. Schema changes that depend on all rows of a table need it at every isolation level.
func (tx *Txn) readValidation(t *WriteSet) *pb.Command {
	reads := tx.serializableReads()
	for i := range t.changes {
		if read := t.changes[i].Read; read != nil {
			reads = append(reads, read)
		}
	}
	if len(reads) == 0 {
		return nil
	}
	return &pb.Command{Body: &pb.Command_ValidateReads{ValidateReads: &pb.ValidateReads{Tables: reads}}}
}

// serializableReads returns the read set of a serializable transaction. A transaction that writes
// nothing is not validated, because its snapshot is a prefix of the log and every serializable
// writer takes effect at its own log entry.
func (tx *Txn) serializableReads() []*pb.TableRead {
	if !tx.serializable() {
		return nil
	}
	reads := slices.Clone(tx.keyReads)
	if tx.snapshot != nil {
		if snap := tx.snapshot.Snapshot(); snap != nil {
			for _, t := range snap.Tables {
				reads = append(reads, &pb.TableRead{
					TableId: t.ID, Name: tx.snapshot.Name(t.ID), Index: t.Index, Written: t.EndsByPartition()[api.WritePartition], Commit: tx.snapshotHead,
				})
			}
		}
	}
	return reads
}

// importSnapshot carries out SET TRANSACTION SNAPSHOT.
func (s *Session) importSnapshot(args []*pg.Node) error {
	switch {
	case !s.txn.repeatable():
		return sqlerr.New(sqlerr.FeatureNotSupported, "a snapshot-importing transaction must have isolation level SERIALIZABLE or REPEATABLE READ")
	case s.txn.snapshot != nil:
		return sqlerr.New(sqlerr.ActiveTransaction, "SET TRANSACTION SNAPSHOT must be called before any query")
	}
	name, err := joinArguments(args)
	if err != nil {
		return err
	}
	return s.setScoped("snapshot", name, true)
}

// readsSnapshot tells whether statements may see other rows than there are.
func (tx *Txn) readsSnapshot() bool {
	return tx.settings.parsed().snapshot != "" || tx.repeatable() || tx.view != nil
}

// checkNoSnapshot refuses statements that change rows where others are read than there are.
func (tx *Txn) checkNoSnapshot(verb string) error {
	if err := tx.checkWritable(); err != nil {
		return err
	}
	if tx.settings.parsed().snapshot == "" {
		return nil
	}
	return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot execute %s while a snapshot is set", verb).
		WithHint("Use RESET snapshot to return to the current data.")
}

// rejectSnapshotTarget refuses the change of a table that is named as of a snapshot.
func rejectSnapshotTarget(parsed *sql.Statement, r *pg.RangeVar, verb string) error {
	if parsed.SnapshotOf(int(r.Location)) == "" && parsed.SnapshotOf(-1) == "" {
		return nil
	}
	return sqlerr.Unsupported(verb + " on a table AS OF SNAPSHOT").WithHint("AS OF SNAPSHOT can be used in subqueries of the statement.")
}

// visibleWrites returns the transaction's writes that a query with the given snapshot sees.
func (tx *Txn) visibleWrites(reading *snapshot.Reading) *WriteSet {
	if v := tx.view; v != nil && reading == v.reading {
		return &v.writes
	}
	return &tx.writes
}
