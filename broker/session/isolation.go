package session

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// reading returns what the statements of the open transaction have in common: from REPEATABLE
// READ on they see the same rows, beside what they write themselves. Elsewhere a statement whose
// rows are taken a few at a time has its snapshot fixed at its begin, so that it can be told from
// the first rows on, and another session go on where this one ended.
func (s *Session) reading(paused bool) *snapshot.Reading {
	switch {
	case s.tx.view != nil:
		return s.tx.view.reading
	case s.repeatable():
	case paused:
		return &snapshot.Reading{Whole: true}
	default:
		return nil
	}
	if s.tx.reading == nil {
		s.tx.reading, s.tx.head = &snapshot.Reading{Whole: true}, s.head()
	}
	return s.tx.reading
}

// repeatable tells whether there is a transaction whose statements see the same.
func (s *Session) repeatable() bool {
	if !s.tx.open {
		return false
	}
	level, _ := s.settings.get("transaction_isolation")
	return level == "repeatable read" || level == "serializable"
}

// serializable reports whether the open transaction must validate its reads when it commits.
func (s *Session) serializable() bool { return s.tx.open && s.settings.known().serializable }

// tableVersion returns the current version of a table, for a read that bypasses the snapshot.
func (s *Session) tableVersion(table uint32) *pb.TableRead {
	return &pb.TableRead{TableId: table, Index: s.knows(), Written: s.written(table), Commit: s.head()}
}

// noteKeyRead adds a table to the read set because the transaction found a key in it. A key that
// was not found needs no entry: the commit fails if another transaction has inserted it.
func (s *Session) noteKeyRead(read *pb.TableRead) {
	if !slices.ContainsFunc(s.tx.keyReads, func(r *pb.TableRead) bool { return r.TableId == read.TableId }) {
		s.tx.keyReads = append(s.tx.keyReads, read)
	}
}

// readValidation returns the command that validates the reads of a transaction, or nil if none is
// needed. Schema changes that depend on all rows of a table need it at every isolation level.
func (s *Session) readValidation(t *Transaction) *pb.Command {
	reads := s.serializableReads()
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
func (s *Session) serializableReads() []*pb.TableRead {
	if !s.serializable() {
		return nil
	}
	reads := slices.Clone(s.tx.keyReads)
	if s.tx.reading != nil {
		if snap := s.tx.reading.Snapshot(); snap != nil {
			for _, t := range snap.Tables {
				reads = append(reads, &pb.TableRead{
					TableId: t.ID, Name: s.tx.reading.Name(t.ID), Index: t.Index, Written: t.EndsByPartition()[api.WritePartition], Commit: s.tx.head,
				})
			}
		}
	}
	return reads
}

// importSnapshot carries out SET TRANSACTION SNAPSHOT.
func (s *Session) importSnapshot(args []*pg.Node) error {
	switch {
	case !s.repeatable():
		return sqlerr.New(sqlerr.FeatureNotSupported, "a snapshot-importing transaction must have isolation level SERIALIZABLE or REPEATABLE READ")
	case s.tx.reading != nil:
		return sqlerr.New(sqlerr.ActiveTransaction, "SET TRANSACTION SNAPSHOT must be called before any query")
	}
	name, err := settingValue(args)
	if err != nil {
		return err
	}
	return s.setFrom("snapshot", name, true)
}

// readsPast tells whether statements may see other rows than there are.
func (s *Session) readsPast() bool {
	return s.settings.known().snapshot != "" || s.repeatable() || s.tx.view != nil
}

// mayReplace refuses statements that change rows where others are read than there are.
func (s *Session) mayReplace(verb string) error {
	if err := s.mayWrite(); err != nil {
		return err
	}
	if s.settings.known().snapshot == "" {
		return nil
	}
	return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot execute %s while a snapshot is set", verb).
		WithHint("Use RESET snapshot to return to the current data.")
}

// changesPresent refuses the change of a table that is named as of a snapshot.
func changesPresent(stmt *Statement, r *pg.RangeVar, verb string) error {
	if stmt.SnapshotOf(int(r.Location)) == "" && stmt.SnapshotOf(-1) == "" {
		return nil
	}
	return sqlerr.Unsupported(verb + " on a table AS OF SNAPSHOT").WithHint("AS OF SNAPSHOT can be used in subqueries of the statement.")
}
