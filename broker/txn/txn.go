// Package txn holds the uncommitted state of a session: its write set, write buffer, read set and
// snapshot, and its temporary tables. It commits through the Writer and DDLApplier interfaces, and
// neither plans nor runs queries.
//
// Concurrency control is optimistic. Rows are first staged: they are encoded in batches called
// blocks, which other sessions cannot see, and large blocks are uploaded to the deep store. One log
// entry then validates and commits the whole transaction. A conflict fails with SQLSTATE 40001.
package txn

import (
	"context"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/api/locks"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Config connects a Txn to the cluster.
type Config struct {
	Writer     Writer          // stages and commits rows; nil if the broker accepts no writes
	DDLApplier DDLApplier      // sends DDL to the controllers; nil if the broker accepts no DDL
	Shared     catalog.Reader  // the committed catalog
	Spill      *resource.Spill // spills temporary tables to disk; nil keeps them in memory
	User       string          // the author of commits
	ReadsOnly  bool            // reject all writes
	NewID      func() string   // returns an ID that is unique on this broker
	// Reserve fails unless the budget of the session has room for that many more bytes.
	Reserve func(bytes int64) error
}

// Txn holds the uncommitted work of one session, and is reused for its successive transactions.
// While no transaction is open, every change commits immediately. A Txn is not safe for concurrent
// use.
type Txn struct {
	Config
	current
	settings *settings.Values
	Temps    TempSpace
	local    localCatalog
	// WriteIndex is a Raft log index up to which the current data-modifying statement sees all
	// changes, so write conflict checks can start there. It is only a lower bound: it is not
	// updated for DML inside EXPLAIN ANALYZE or COPY, which at worst causes a redundant conflict
	// check.
	WriteIndex uint64
	// numberedAt is the CatalogIndex at the running statement's first nextval, or 0.
	numberedAt atomic.Uint64
	// SearchKeys finds concurrent writes to the keys that the transaction has read from a temporal
	// table. It must be set before the first write to a temporal table.
	SearchKeys KeySearch
	// CheckMerges fails if a partial upsert of the rows that s adds to a table would overflow a sum or
	// an array, or inherit too much.
	CheckMerges func(ctx context.Context, s *WriteSet, rows MergedRows) (MergeCheck, error)
	// AwaitTableLocks acquires table locks for the transaction, waiting for them if necessary.
	AwaitTableLocks func(ctx context.Context, tables []locks.Table) error
	// Locks is nil until the session requests a lock. It is atomic because SQL functions can
	// request locks from other goroutines.
	Locks atomic.Pointer[locks.Holder]
}

// current is the per-transaction part of Txn. It is reset when the transaction ends.
type current struct {
	// undoBytes bounds the memory that undoing the changes to temporary objects keeps alive.
	undoBytes int64
	open      bool
	Scope     Scope
	Writes    WriteSet
	// statementStart is the number of changes that Writes had when the client's statement began.
	statementStart int
	// ddlValidAt is the version of the committed catalog with which the DDL in Writes was last found valid.
	ddlValidAt uint64
	// buffers holds, for each table, the written rows that have not been staged yet.
	// Buffered rows are newer than all changes in Writes.
	buffers []*writeBuffer
	// ReadSet holds the rows that were read FOR UPDATE, and Referenced those that new rows reference.
	// Add to them only with Merge, which records their size.
	ReadSet, Referenced ReadSet
	// Deferred holds the foreign key checks that must run before the commit.
	Deferred DeferredChecks
	// TemporalReads are the keys of temporal tables that were read FOR UPDATE.
	TemporalReads  []*TemporalRead
	readKeyBytes   int64 // total size of the recorded temporal keys, limited by maxReadKeyBytes
	readKeyVectors int64 // number of vectors that hold those keys
	// inAtomic is true while Atomically runs outside a transaction.
	inAtomic bool
	// Snapshot is the snapshot that all statements of a REPEATABLE READ or SERIALIZABLE transaction
	// read, and is otherwise nil. snapshotHead is the number of the latest commit to a temporal
	// table when the snapshot was taken.
	Snapshot     *snapshot.Tracker
	snapshotHead uint64
	// Imported is the snapshot ID that was given to SET TRANSACTION SNAPSHOT, or "".
	Imported string
	// keyReads lists the tables in which a SERIALIZABLE transaction has looked up a unique key and
	// found a row. These lookups count as reads when the commit is validated.
	keyReads []*pb.TableRead
	// abandoned has the IDs of the tables that the transaction has created and rolled back.
	abandoned map[uint32]bool
	// View is the snapshot shared by the data-modifying CTEs of the running statement, or nil if
	// the statement has none.
	View         *statementView
	CommitClause *sql.CommitClause // metadata for the next commit, or nil
	// ImportedMicros is the value of CommitClause.ImportedAt, which the session has authorized, or 0.
	ImportedMicros int64
}

// New returns a Txn with no open transaction.
func New(cfg Config, values *settings.Values) *Txn {
	return &Txn{Config: cfg, settings: values}
}

// Begin opens a transaction with ExplicitScope. For an implicit transaction, the caller then sets a
// narrower Scope.
func (tx *Txn) Begin() { tx.current = current{open: true, Scope: ExplicitScope} }

// End drops the state of a transaction that has committed or rolled back.
func (tx *Txn) End() { tx.current = current{} }

// IsOpen reports whether an explicit or implicit transaction is open.
func (tx *Txn) IsOpen() bool { return tx.open }

// CommitWrites flushes the write buffer and commits all changes atomically.
func (tx *Txn) CommitWrites(ctx context.Context) error {
	if err := tx.FlushWrites(ctx); err != nil {
		return err
	}
	for i := range tx.Writes.changes {
		if check := tx.Writes.changes[i].Reauthorize; check != nil {
			if err := check(); err != nil {
				return err
			}
		}
	}
	tx.addReadSet()
	return tx.commit(ctx, &tx.Writes)
}

// Savepoint returns the current position in the write set, for RollbackTo. Rows that are still in
// the write buffer come after that position.
func (tx *Txn) Savepoint() int { return len(tx.Writes.changes) }

// RollbackTo undoes the changes after a savepoint and empties the write buffer.
func (tx *Txn) RollbackTo(savepoint int) {
	tx.Writes.rollbackTo(savepoint, tx.Writer)
	tx.buffers = nil
}

// OnRollback arranges for undo to be called if the first change made after savepoint is rolled
// back. savepoint is a result of Savepoint, and that change must already exist.
func (tx *Txn) OnRollback(savepoint int, undo func()) { tx.Writes.changes[savepoint].Undo = undo }

// Discard releases the staged blocks of changes that were never added to the transaction.
func (tx *Txn) Discard(changes []Change) { (&WriteSet{changes: changes}).rollbackTo(0, tx.Writer) }

// Close undoes uncommitted changes, releases all locks and drops the temporary tables.
func (tx *Txn) Close() {
	tx.Writes.rollbackTo(0, tx.Writer)
	tx.Locks.Load().Close()
	tx.Temps.Close()
}

// Explicit reports whether a transaction is open that began with BEGIN.
func (tx *Txn) Explicit() bool { return tx.Scope == ExplicitScope }

// InBlock reports whether an explicit or implicit transaction block is open.
func (tx *Txn) InBlock() bool { return tx.Scope >= ScriptScope }

// Apply adds changes to the open transaction, or commits them if there is none.
func (tx *Txn) Apply(ctx context.Context, changes ...Change) error {
	err := tx.CheckWritable()
	if err == nil && tx.DefersCommit() {
		err = tx.FlushWrites(ctx)
	}
	if err != nil {
		releaseBlocks(changes, tx.Writer)
		return err
	}
	if tx.DefersCommit() {
		tx.Writes.add(tx.WriteIndex, changes...)
		return nil
	}
	alone := WriteSet{changes: changes}
	return tx.commit(ctx, &alone)
}

// CommittedRows returns how many rows of a table are committed.
func (tx *Txn) CommittedRows(table uint32) uint64 {
	if tx.Writer == nil {
		return 0
	}
	return tx.Writer.Written(table)
}

// VisibleRows returns how many committed rows of a table the next query is guaranteed to see. Unlike
// CommittedRows, it does not count the rows that are newer than the query's snapshot.
func (tx *Txn) VisibleRows(table uint32) uint64 {
	if snap := tx.ReadSnapshot(false); snap != nil {
		if _, written, pinned := snap.Version(table); pinned {
			return written
		}
	}
	return tx.CommittedRows(table)
}

// CatalogIndex returns the log index up to which the broker has applied all DDL. A statement that
// deletes rows records this index before it resolves foreign keys, so that the commit can detect a
// foreign key that was added later.
func (tx *Txn) CatalogIndex() uint64 {
	if tx.Writer == nil {
		return 0
	}
	return tx.Writer.AppliedDDLIndex()
}

// CheckWritable fails if the session, the transaction or the broker is read-only.
func (tx *Txn) CheckWritable() error {
	if tx.ReadsOnly {
		return ErrReadOnlyRequest
	}
	if tx.settings.Parsed().ReadOnly {
		return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot write in a read-only transaction")
	}
	if tx.Writer == nil {
		return sqlerr.New(sqlerr.ReadOnlyTransaction, "this server does not accept writes")
	}
	return nil
}

// CheckNoSnapshot is like CheckWritable, and also fails if the snapshot setting is in use. It is
// for statements that modify the rows they read.
func (tx *Txn) CheckNoSnapshot(verb string) error {
	if err := tx.CheckWritable(); err != nil {
		return err
	}
	if tx.settings.Parsed().Snapshot == "" {
		return nil
	}
	return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot execute %s while a snapshot is set", verb).
		WithHint("Use RESET snapshot to return to the current data.")
}

// ErrReadOnlyRequest is returned for a write in a session that was opened with ReadsOnly.
var ErrReadOnlyRequest = sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: the request is read-only")

// Head returns the number of the latest commit.
func (tx *Txn) Head() uint64 {
	if w := tx.Writer; w != nil {
		return w.Head()
	}
	return 0
}

// BaseCommit returns a commit number of the temporal tables that the next query is guaranteed to
// see. The query may also see later commits.
func (tx *Txn) BaseCommit() uint64 {
	if tx.View != nil {
		return tx.View.head
	}
	if tx.Repeatable() && tx.Snapshot != nil {
		return tx.snapshotHead
	}
	return tx.Head()
}

// CheckNoTimeTravel is like CheckNoSnapshot, and also fails if system_time or valid_time is set.
func (tx *Txn) CheckNoTimeTravel(verb string) error {
	if err := tx.CheckNoSnapshot(verb); err != nil {
		return err
	}
	if p := tx.settings.Parsed(); p.SystemTime == nil && p.ValidTime == nil {
		return nil
	}
	return sqlerr.New(sqlerr.ReadOnlyTransaction, "cannot execute %s while system_time or valid_time is set", verb).
		WithHint("Run RESET system_time and RESET valid_time first, or use PUT INTO, which does not read the table.")
}

// DefersCommit reports whether changes join a transaction instead of committing immediately.
func (tx *Txn) DefersCommit() bool { return tx.open || tx.inAtomic }

// Atomically runs f so that all its changes commit together: with the open transaction, or
// otherwise when f returns.
func (tx *Txn) Atomically(ctx context.Context, f func() error) error {
	if tx.DefersCommit() {
		return f()
	}
	tx.inAtomic = true
	defer func() { // f can abort
		tx.Writes.rollbackTo(0, tx.Writer)
		tx.buffers, tx.ReadSet, tx.Referenced, tx.Deferred, tx.inAtomic = nil, nil, nil, DeferredChecks{}, false
	}()
	if err := f(); err != nil {
		return err
	}
	return commitStatement(ctx, func() error { return tx.CommitWrites(ctx) })
}

// commitStatement calls commit, which makes the changes of a statement permanent, unless the statement has been canceled.
// If commit may have succeeded, interrupts stay held, because a cancellation would tell the client that nothing has changed.
func commitStatement(ctx context.Context, commit func() error) error {
	if ctx.Err() != nil {
		return sqlerr.Canceled(ctx)
	}
	resume := plan.HoldInterrupts()
	err := commit()
	if err != nil && sqlerr.Code(err) != sqlerr.TransactionUnknown {
		resume()
	}
	return err
}

// Scope specifies which statements share a transaction.
type Scope int

const (
	// StatementScope is a transaction that consists of a single statement.
	StatementScope Scope = iota
	// PipelineScope covers the statements up to the next Sync message of the extended protocol. As
	// in PostgreSQL 15, a pipeline is a transaction but not a transaction block: SET LOCAL warns,
	// and LOCK TABLE fails.
	PipelineScope
	// ScriptScope covers the statements of one multi-statement query string, which form an implicit
	// transaction block.
	ScriptScope
	// ExplicitScope is for the statements between BEGIN and COMMIT.
	ExplicitScope
)
