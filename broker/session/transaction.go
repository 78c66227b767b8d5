package session

import (
	"context"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/shrink"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// blockState is the session-level state of a transaction: its start time, saved settings,
// savepoints and notifications. txn.Txn holds its reads and writes.
type blockState struct {
	failed bool
	// queried is true once the transaction has run a query or a write. From then on, its isolation
	// level cannot be changed.
	queried bool
	start   int64 // start time in Unix µs; 0 outside a transaction
	// before are the settings that ROLLBACK restores. onCommit are those that COMMIT restores,
	// which include SET but not SET LOCAL. Outside a transaction, both are nil until a statement
	// calls set_config.
	before   *settings.Values
	onCommit *settings.Values
	saves    []savepoint

	pendingNotifications
}

type savepoint struct {
	name     string
	settings *settings.Values
	onCommit *settings.Values
	writes   int // position in the write set
	notes    int // number of pending notifications
	listens  int // number of pending subscription changes
	locks    int // number of table locks and advisory locks acquired before the savepoint
	deferred txn.DeferredChecks
	bytes    int64 // memory of this savepoint and the earlier ones
}

// bytes estimates the memory of the savepoints and the pending notifications.
func (s *blockState) bytes() int64 { return s.savepointBytes() + s.notificationBytes }

func (s *blockState) savepointBytes() int64 {
	if len(s.saves) == 0 {
		return 0
	}
	return s.saves[len(s.saves)-1].bytes
}

// now returns the value of now() in Unix µs: the start of the open transaction, or the current
// time.
func (s *blockState) now(clock func() time.Time) int64 {
	if s.start != 0 {
		return s.start
	}
	return clock().UnixMicro()
}

// TxStatus returns the transaction status for the ReadyForQuery message: 'T' in an explicit
// transaction, 'E' in a failed one, and otherwise 'I'.
func (s *Session) TxStatus() byte {
	switch {
	case s.block.failed:
		return 'E'
	case s.txn.Explicit():
		return 'T'
	}
	return 'I'
}

// Fail is called after an error. It marks an explicit transaction as failed, and rolls back an
// implicit one.
func (s *Session) Fail() {
	switch n := len(s.block.saves); {
	case !s.txn.Explicit():
		s.rollbackImplicit()
	case n > 0:
		s.block.failed = true
		s.txn.Locks.Load().RollbackTo(s.block.saves[n-1].locks)
	default:
		s.block.failed = true
		s.txn.Locks.Load().EndTransaction()
	}
}

// IdleLimit returns the idle timeout for the session's current transaction state, or 0 for none.
func (s *Session) IdleLimit() (_ time.Duration, inTransaction bool) {
	if !s.txn.IsOpen() {
		return s.settings.Parsed().Idle, false
	}
	return s.settings.Duration("idle_in_transaction_session_timeout"), true
}

// transaction executes a transaction control statement, such as BEGIN or SAVEPOINT, and returns its
// command tag.
func (s *Session) transaction(ctx context.Context, t *pg.TransactionStmt, r *Result) (tag string, err error) {
	if t.Chain && !s.txn.Explicit() {
		return "", sqlerr.New(sqlerr.NoActiveTransaction, "AND CHAIN can only be used in transaction blocks")
	}
	switch t.Kind {
	case pg.TransactionStmtKind_TRANS_STMT_BEGIN, pg.TransactionStmtKind_TRANS_STMT_START:
		return s.begin(t, r)
	case pg.TransactionStmtKind_TRANS_STMT_COMMIT:
		return s.commit(ctx, t, r)
	case pg.TransactionStmtKind_TRANS_STMT_ROLLBACK:
		return s.rollback(t, r), nil
	case pg.TransactionStmtKind_TRANS_STMT_SAVEPOINT:
		return "SAVEPOINT", s.savepoint(ctx, t.SavepointName)
	case pg.TransactionStmtKind_TRANS_STMT_RELEASE:
		return "RELEASE", s.release(t.SavepointName)
	case pg.TransactionStmtKind_TRANS_STMT_ROLLBACK_TO:
		return "ROLLBACK", s.rollbackTo(t.SavepointName)
	}
	return "", sqlerr.Unsupported("two-phase commit")
}

func (s *Session) begin(t *pg.TransactionStmt, r *Result) (string, error) {
	tag := "BEGIN"
	if t.Kind == pg.TransactionStmtKind_TRANS_STMT_START {
		tag = "START TRANSACTION"
	}
	if s.txn.Explicit() {
		r.exec.Notice("WARNING", sqlerr.ActiveTransaction, "there is already a transaction in progress")
		return tag, nil
	}
	if !s.txn.IsOpen() {
		s.openBlock()
	}
	s.txn.Scope = txn.ExplicitScope // the new transaction includes the earlier statements of an implicit one
	return tag, s.setTransactionOptions(t.Options)
}

func (s *Session) openBlock() {
	s.txn.Begin()
	s.audit.TxnKind = ""
	s.block = blockState{start: s.eng.now().UnixMicro(), before: s.settings.Clone(), onCommit: s.settings.Clone()}
	s.settings.BeginTransaction()
}

// commit executes COMMIT. If the transaction has failed, it is rolled back instead.
func (s *Session) commit(ctx context.Context, t *pg.TransactionStmt, r *Result) (string, error) {
	if !s.txn.Explicit() {
		r.exec.Notice("WARNING", sqlerr.NoActiveTransaction, "there is no transaction in progress")
	}
	if !s.txn.IsOpen() {
		return "COMMIT", nil
	}
	if s.block.failed {
		s.endBlock(s.block.before, t.Chain)
		return "ROLLBACK", nil
	}
	s.txn.CommitClause = clauseOf(r)
	var err error
	if s.txn.ImportedMicros, err = s.importTime(ctx, s.txn.CommitClause); err != nil {
		s.endBlock(s.block.before, false)
		return "", err
	}
	defer func() { s.txn.ImportedMicros = 0 }()
	return "COMMIT", s.commitBlock(ctx, t.Chain)
}

// importTime authorizes and evaluates COMMIT IMPORTED AT. It returns 0 if c, which may be nil, lacks that option.
func (s *Session) importTime(ctx context.Context, c *sql.CommitClause) (micros int64, _ error) {
	if c == nil || c.ImportedAt == nil {
		return 0, nil
	}
	if err := s.authz.Require(access.Operate); err != nil {
		return 0, err
	}
	v, err := textio.ParseText(s.FnContext(ctx), []byte(*c.ImportedAt), schema.TimestampTZ)
	if err == nil && v.I <= 0 {
		err = sqlerr.New(sqlerr.InvalidParameter, "the time of IMPORTED AT must be after the start of 1970")
	}
	return v.I, err
}

// commitBlock commits the open transaction, or rolls it back if that fails.
func (s *Session) commitBlock(ctx context.Context, chain bool) error {
	err := s.cursors.PrepareCommit()
	if err == nil {
		err = s.checkDeferred(ctx)
	}
	if err == nil {
		err = s.txn.CommitWrites(ctx)
	}
	if err != nil {
		s.endBlock(s.block.before, false)
		return err
	}
	s.cursors.Committed()
	s.txn.RunOnCommitActions()
	s.commitNotifications()
	s.endBlock(s.block.onCommit, chain)
	return nil
}

// checkDeferred runs the pending checks of deferred foreign keys.
func (s *Session) checkDeferred(ctx context.Context) error {
	if len(s.txn.Deferred.Pending) == 0 {
		return nil
	}
	stmts, err := s.Parse("SET CONSTRAINTS ALL IMMEDIATE")
	if err != nil {
		return err
	}
	p := &stmt.Prepared{Parsed: &stmts[0], Statement: constraint.SetConstraints{}}
	r := s.newResult(p)
	defer r.Close()
	if err := p.Statement.Execute(ctx, s.env, &r.exec, p, nil); err != nil {
		return r.exec.ClientError(err)
	}
	return nil
}

func (s *Session) rollback(t *pg.TransactionStmt, r *Result) string {
	if !s.txn.Explicit() {
		r.exec.Notice("WARNING", sqlerr.NoActiveTransaction, "there is no transaction in progress")
	}
	if s.txn.IsOpen() {
		s.endBlock(s.block.before, t.Chain)
	}
	return "ROLLBACK"
}

// endBlock ends the transaction. It undoes uncommitted writes, releases locks, and continues with
// the settings in next.
func (s *Session) endBlock(next *settings.Values, chain bool) {
	s.cursors.EndTransaction()
	s.txn.RollbackTo(0)
	s.txn.Locks.Load().EndTransaction()
	ended := *s.settings
	s.restore(next)
	s.txn.End()
	s.audit.TxnKind = ""
	s.block = blockState{}
	if chain {
		s.openBlock()
		s.settings.CopyModes(&ended)
	}
}

func (s *Session) restore(next *settings.Values) {
	s.settings.Restore(next, s.changed)
}

func (s *Session) savepoint(ctx context.Context, name string) error {
	if !s.txn.Explicit() {
		return sqlerr.New(sqlerr.NoActiveTransaction, "SAVEPOINT can only be used in transaction blocks")
	}
	if err := s.txn.FlushWrites(ctx); err != nil {
		return err
	}
	size := emptySavepointBytes + s.settings.Bytes() + s.block.onCommit.Bytes()
	if err := s.reserve(size); err != nil {
		return err
	}
	s.block.saves = append(s.block.saves, savepoint{strings.Clone(name), s.settings.Clone(), s.block.onCommit.Clone(),
		s.txn.Savepoint(), len(s.block.notes), len(s.block.on), s.txn.Locks.Load().Savepoint(), s.txn.Deferred, s.block.savepointBytes() + size})
	return nil
}

func (s *Session) findSavepoint(name string) (int, error) {
	if !s.txn.Explicit() {
		return 0, sqlerr.New(sqlerr.NoActiveTransaction, "savepoints can only be used in transaction blocks")
	}
	for i := len(s.block.saves) - 1; i >= 0; i-- {
		if s.block.saves[i].name == name {
			return i, nil
		}
	}
	return 0, sqlerr.New(sqlerr.InvalidSavepoint, "savepoint %q does not exist", name)
}

func (s *Session) release(name string) error {
	i, err := s.findSavepoint(name)
	if err != nil {
		return err
	}
	s.block.saves = shrink.Truncate(s.block.saves, i)
	s.cursors.ReleaseSavepoint(i)
	return nil
}

func (s *Session) rollbackTo(name string) error {
	i, err := s.findSavepoint(name)
	if err != nil {
		return err
	}
	sp := s.block.saves[i]
	s.block.saves = shrink.Truncate(s.block.saves, i+1)
	s.cursors.RollbackTo(i)
	s.restore(sp.settings.Clone())
	s.block.onCommit = sp.onCommit.Clone()
	s.txn.RollbackTo(sp.writes)
	s.txn.Deferred.RollbackTo(sp.deferred)
	for _, note := range s.block.notes[sp.notes:] {
		delete(s.block.queued, note)
	}
	s.block.notes, s.block.on = s.block.notes[:sp.notes], s.block.on[:sp.listens]
	s.txn.Locks.Load().RollbackTo(sp.locks)
	s.block.failed = false
	return nil
}

// checkTransactionMode rejects a change of the isolation level, or to READ WRITE, after the
// transaction's first query.
func (s *Session) checkTransactionMode(name, value string) error {
	if !s.block.queried || !settings.IsTransactionMode(name) {
		return nil
	}
	return s.settings.CheckModeChange(name, value)
}

// setTransactionOptions applies the options of BEGIN and SET TRANSACTION.
func (s *Session) setTransactionOptions(opts []*pg.Node) error {
	return s.eachTransactionOption(opts, s.set)
}

// eachTransactionOption calls set for ISOLATION LEVEL and READ ONLY. It ignores DEFERRABLE, which
// has no effect in Alluvium.
func (s *Session) eachTransactionOption(opts []*pg.Node, set func(name, value string) error) error {
	for _, o := range opts {
		d := o.GetDefElem()
		if d == nil {
			continue
		}
		c := d.Arg.GetAConst()
		var err error
		switch d.Defname {
		case "transaction_isolation":
			err = set(d.Defname, c.GetSval().GetSval())
		case "transaction_read_only":
			err = set(d.Defname, settings.OnOff(c.GetIval().GetIval() != 0))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// inFailedBlock is the error for statements in a failed transaction.
func inFailedBlock() error {
	return sqlerr.New(sqlerr.FailedTransaction,
		"current transaction is aborted, commands ignored until end of transaction block")
}

// clauseOf returns the MESSAGE, TOKEN and IF HEAD clause of a COMMIT, or nil.
func clauseOf(r *Result) *sql.CommitClause {
	if r.exec.Prepared == nil || r.exec.Prepared.Parsed == nil {
		return nil
	}
	return r.exec.Prepared.Parsed.CommitClause()
}
