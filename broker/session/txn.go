package session

import (
	"context"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/locks"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/sql"
)

// TxnConfig connects a Txn to the cluster.
type TxnConfig struct {
	Writer    Writer          // nil if the broker accepts no writes
	Definer   DDLApplier      // nil if the broker accepts no DDL
	Shared    Reader          // the committed catalog
	Spill     *resource.Spill // for temporary tables; nil keeps them in memory
	User      string          // the author of commits
	ReadsOnly bool            // reject all writes
	NewID     func() string   // returns an ID that is unique on this broker
}

// Txn holds the uncommitted work of one session, and is reused for its successive transactions.
// While no transaction is open, every change commits immediately. A Txn is not safe for concurrent
// use.
type Txn struct {
	TxnConfig
	current
	settings *Values
	temps    TempSpace
	local    localCatalog
	// writeIndex is a log index that all reads of the current data-modifying statement have reached.
	writeIndex uint64
	// locks is nil until the session requests a lock. Expressions can do so from other goroutines.
	locks atomic.Pointer[locks.Holder]
}

// current is the state that ends with a transaction.
type current struct {
	open    bool
	scope   Scope
	writes  WriteSet
	buffers []*writeBuffer // written after writes, by table
	readSet ReadSet        // rows that were read to be changed
	// temporalReads are temporal tables that were read to be changed.
	temporalReads []Change
	// inAtomic tells that a statement outside of a block does several things that are
	// published together.
	inAtomic bool
	// reading is what its statements see, nil where each sees what is there. snapshotHead is the latest commit
	// of temporal tables when the first of them began.
	snapshot     *snapshot.Reading
	snapshotHead uint64
	// keyReads are the tables in which a serializable transaction has found a unique key.
	keyReads     []*pb.TableRead
	view         *statementView    // of a statement that has others in its WITH which write, else nil
	commitClause *sql.CommitClause // what COMMIT says of the commit, nil for nothing
}

// newTxn returns a Txn with no open transaction.
func newTxn(cfg TxnConfig, values *Values) *Txn { return &Txn{TxnConfig: cfg, settings: values} }

// begin opens an explicit transaction. The caller lowers Scope for an implicit one.
func (tx *Txn) begin() { tx.current = current{open: true, scope: explicitScope} }

// end drops the state of a transaction that has committed or rolled back.
func (tx *Txn) end() { tx.current = current{} }

// isOpen reports whether an explicit or implicit transaction is open.
func (tx *Txn) isOpen() bool { return tx.open }

// commitWrites flushes the write buffer and commits all changes atomically.
func (tx *Txn) commitWrites(ctx context.Context) error {
	if err := tx.flushWrites(ctx); err != nil {
		return err
	}
	if err := tx.addReadSet(); err != nil {
		return err
	}
	return tx.commit(ctx, &tx.writes)
}

// savepoint returns the current position in the write set, which excludes the write buffer.
func (tx *Txn) savepoint() int { return len(tx.writes.changes) }

// rollbackTo undoes the changes after a savepoint and empties the write buffer.
func (tx *Txn) rollbackTo(savepoint int) {
	tx.writes.rollbackTo(savepoint, tx.Writer)
	tx.buffers = nil
}

// onRollback sets the undo action of the first change after a savepoint.
func (tx *Txn) onRollback(savepoint int, undo func()) { tx.writes.changes[savepoint].Undo = undo }

// discard releases the staged blocks of changes that were never added to the transaction.
func (tx *Txn) discard(changes []Change) { (&WriteSet{changes}).rollbackTo(0, tx.Writer) }

// close undoes uncommitted changes, releases all locks and drops the temporary tables.
func (tx *Txn) close() {
	tx.writes.rollbackTo(0, tx.Writer)
	tx.locks.Load().Close()
	tx.temps.close()
}

// explicit reports whether a transaction is open that began with BEGIN.
func (tx *Txn) explicit() bool { return tx.scope == explicitScope }

// inBlock reports whether an explicit or implicit transaction block is open.
func (tx *Txn) inBlock() bool { return tx.scope >= ScriptScope }
