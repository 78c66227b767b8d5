package session

import (
	"context"
	"slices"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/audit"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// txState is the transaction of a session: its time (now()), the settings, of which
// ROLLBACK undoes SET and COMMIT undoes SET LOCAL, and what it has written.
type txState struct {
	open   bool
	scope  Scope // of the open transaction
	failed bool
	// queried is true once a statement has run that fixes the isolation level.
	queried bool
	start   int64 // µs; 0 outside a block
	// before are the settings at BEGIN, kept are those with SET but without
	// SET LOCAL applied. Outside a transaction, both are nil until a statement calls set_config.
	before *settings
	kept   *settings
	saves  []savepoint
	writes Transaction
	listening
	loose []*looseRows // written after writes, by table
	held  heldOf       // rows that were read to be changed
	// looked are temporal tables that were read to be changed.
	looked []Change
	// implicit tells that a statement outside of a block does several things that are
	// published together.
	implicit bool
	// reading is what its statements see, nil where each sees what is there. head is the latest commit
	// of temporal tables when the first of them began.
	reading *snapshot.Reading
	head    uint64
	// keyReads are the tables in which a serializable transaction has found a unique key.
	keyReads []*pb.TableRead
	view     *statementView    // of a statement that has others in its WITH which write, else nil
	clause   *sql.CommitClause // what COMMIT says of the commit, nil for nothing
	// audited is the kind of what the audit has recorded of it, "" for nothing: its end is recorded as well.
	audited audit.Kind
}

type savepoint struct {
	name     string
	settings *settings
	kept     *settings
	writes   int // changes before it
	notes    int // notifications before it
	listens  int // of LISTEN and UNLISTEN
	locks    int // advisory locks before it
}

// now returns the time of the transaction, or outside one the present.
func (t *txState) now(clock func() time.Time) int64 {
	if t.open && t.start != 0 {
		return t.start
	}
	return clock().UnixMicro()
}

// TxStatus returns the byte of ReadyForQuery: 'T' in an explicit transaction, 'E' in a failed
// one, and otherwise 'I'.
func (s *Session) TxStatus() byte {
	switch {
	case s.tx.failed:
		return 'E'
	case s.explicit():
		return 'T'
	}
	return 'I'
}

// Fail is called after an error. It marks an explicit transaction as failed, and rolls back an
// implicit one.
func (s *Session) Fail() {
	switch n := len(s.tx.saves); {
	case !s.explicit():
		s.rollbackImplicit()
	case n > 0:
		s.tx.failed = true
		s.locks.Load().RollbackTo(s.tx.saves[n-1].locks)
	default:
		s.tx.failed = true
		s.locks.Load().EndTransaction()
	}
}

// IdleLimit is how long the client may send nothing, in an open transaction or outside of
// one; 0 means without limit.
func (s *Session) IdleLimit() time.Duration {
	if !s.tx.open {
		return s.settings.known().idle
	}
	return s.settings.duration("idle_in_transaction_session_timeout")
}

// transaction carries out a transaction statement and returns its tag.
func (s *Session) transaction(ctx context.Context, t *pg.TransactionStmt, r *Result) (tag string, err error) {
	if t.Chain && !s.explicit() {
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
	if s.explicit() {
		r.notice("WARNING", sqlerr.ActiveTransaction, "there is already a transaction in progress")
		return tag, nil
	}
	if !s.tx.open {
		s.openBlock()
	}
	s.tx.scope = explicitScope // the earlier statements of an implicit transaction become part of it
	return tag, s.setTransactionOptions(t.Options)
}

func (s *Session) openBlock() {
	s.tx = txState{open: true, scope: explicitScope, start: s.eng.now().UnixMicro(), before: s.settings.clone(), kept: s.settings.clone()}
	for _, name := range transactionSettings {
		s.settings.values[name], _ = s.settings.get("default_" + name)
	}
}

// commit ends the block. One that cannot be published has not been.
func (s *Session) commit(ctx context.Context, t *pg.TransactionStmt, r *Result) (string, error) {
	if !s.explicit() {
		r.notice("WARNING", sqlerr.NoActiveTransaction, "there is no transaction in progress")
	}
	if !s.tx.open {
		return "COMMIT", nil
	}
	if s.tx.failed {
		s.endBlock(s.tx.before, t.Chain)
		return "ROLLBACK", nil
	}
	s.tx.clause = clauseOf(r)
	return "COMMIT", s.commitBlock(ctx, t.Chain)
}

// commitBlock publishes the open transaction, or rolls it back if that fails.
func (s *Session) commitBlock(ctx context.Context, chain bool) error {
	err := s.holdCursors()
	if err == nil {
		err = s.stageLoose(ctx)
	}
	if err == nil {
		err = s.holdRows()
	}
	if err == nil {
		err = s.publish(ctx, &s.tx.writes)
	}
	if err != nil {
		s.endBlock(s.tx.before, false)
		return err
	}
	s.keepCursors()
	s.endTemps()
	s.settleListening()
	s.endBlock(s.tx.kept, chain)
	return nil
}

func (s *Session) rollback(t *pg.TransactionStmt, r *Result) string {
	if !s.explicit() {
		r.notice("WARNING", sqlerr.NoActiveTransaction, "there is no transaction in progress")
	}
	if s.tx.open {
		s.endBlock(s.tx.before, t.Chain)
	}
	return "ROLLBACK"
}

// endBlock restores settings and reports those whose value clients follow. What was written
// and not published is undone.
func (s *Session) endBlock(next *settings, chain bool) {
	s.endCursors()
	s.tx.writes.cut(0, s.eng.cfg.Writer)
	s.locks.Load().EndTransaction()
	ended := s.settings
	s.restore(next)
	s.tx = txState{}
	if chain {
		s.openBlock()
		for _, name := range transactionSettings {
			s.settings.values[name], _ = ended.get(name)
		}
		s.settings.changed()
	}
}

func (s *Session) restore(next *settings) {
	next.last, next.commit = s.settings.last, s.settings.commit
	for i := range settingList {
		d := &settingList[i]
		if !d.report {
			continue
		}
		before, _ := s.settings.get(d.name)
		if after, _ := next.get(d.name); after != before {
			s.changed[d.name] = true
		}
	}
	s.settings = next
}

func (s *Session) savepoint(ctx context.Context, name string) error {
	if !s.explicit() {
		return sqlerr.New(sqlerr.NoActiveTransaction, "SAVEPOINT can only be used in transaction blocks")
	}
	if err := s.stageLoose(ctx); err != nil {
		return err
	}
	s.tx.saves = append(s.tx.saves, savepoint{name, s.settings.clone(), s.tx.kept.clone(), len(s.tx.writes.changes), len(s.tx.notes), len(s.tx.on), s.locks.Load().Savepoint()})
	return nil
}

func (s *Session) findSavepoint(name string) (int, error) {
	if !s.explicit() {
		return 0, sqlerr.New(sqlerr.NoActiveTransaction, "savepoints can only be used in transaction blocks")
	}
	for i := len(s.tx.saves) - 1; i >= 0; i-- {
		if s.tx.saves[i].name == name {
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
	s.tx.saves = s.tx.saves[:i]
	for _, c := range s.cursors {
		c.saves = min(c.saves, i)
	}
	return nil
}

func (s *Session) rollbackTo(name string) error {
	i, err := s.findSavepoint(name)
	if err != nil {
		return err
	}
	sp := s.tx.saves[i]
	s.tx.saves = s.tx.saves[:i+1]
	s.closeCursors(func(c *cursor) bool { return !c.held && c.saves > i })
	s.restore(sp.settings.clone())
	s.tx.kept = sp.kept.clone()
	s.tx.writes.cut(sp.writes, s.eng.cfg.Writer)
	s.tx.notes, s.tx.on = s.tx.notes[:sp.notes], s.tx.on[:sp.listens]
	s.locks.Load().RollbackTo(sp.locks)
	s.tx.loose = nil
	s.tx.failed = false
	return nil
}

// transactionSettings are the settings of the open transaction; each has a
// default_… one beside it.
var transactionSettings = []string{"transaction_isolation", "transaction_read_only"}

func isTransactionSetting(name string) bool {
	return slices.Contains(transactionSettings, canonicalSetting(name))
}

// checkTransactionMode rejects a change of the isolation level, or to READ WRITE, after the
// transaction's first query.
func (s *Session) checkTransactionMode(name, value string) error {
	if !s.tx.queried || !isTransactionSetting(name) {
		return nil
	}
	name = canonicalSetting(name)
	next, err := settingByName[name].normalise(value)
	switch current, _ := s.settings.get(name); {
	case err != nil || next == current:
		return err
	case name == "transaction_isolation":
		return sqlerr.New(sqlerr.ActiveTransaction, "SET TRANSACTION ISOLATION LEVEL must be called before any query")
	case next == "off":
		return sqlerr.New(sqlerr.ActiveTransaction, "transaction read-write mode must be set before any query")
	}
	return nil
}

// setTransactionOptions applies the options of BEGIN and SET TRANSACTION.
func (s *Session) setTransactionOptions(opts []*pg.Node) error {
	return s.eachTransactionOption(opts, s.set)
}

// eachTransactionOption calls set for ISOLATION LEVEL and READ ONLY;
// DEFERRABLE has nothing to defer.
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
			err = set(d.Defname, onOff(c.GetIval().GetIval() != 0))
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
