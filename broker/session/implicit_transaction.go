package session

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Outside BEGIN and COMMIT, the statements of one Query message, one HTTP request or one pipeline
// of the extended protocol form an implicit transaction. A front end calls BeginImplicit before
// each statement, and then CommitImplicit after the last one or Fail after an error.
//
// If there is only one statement, no transaction is opened and the statement autocommits. The
// broker can then retry it after a conflict, and commit its rows together with the inserts of other
// sessions.

// BeginImplicit opens an implicit transaction for a statement, unless a transaction is open or the
// statement needs none. parsed is nil for an empty statement.
func (s *Session) BeginImplicit(parsed *sql.Statement, scope txn.Scope) {
	switch {
	case s.txn.IsOpen():
		s.txn.Scope = max(s.txn.Scope, scope)
	case scope == txn.StatementScope && !s.settings.Parsed().Serializable:
		// A single statement autocommits, except under SERIALIZABLE, which needs a transaction to
		// validate its reads.
	case scope != txn.ScriptScope && (parsed == nil || runsAlone(parsed)):
	default:
		s.endStatement(s.block.onCommit)
		s.openBlock()
		s.txn.Scope = scope
	}
}

// runsAlone reports whether a statement cannot run in a transaction. At the start of a pipeline,
// such a statement takes effect immediately.
func runsAlone(parsed *sql.Statement) bool {
	if parsed.Command != nil {
		return parsed.Command.Versioning != nil ||
			slices.Contains([]string{"EXPIRE", "ERASE", "ROLLBACK TABLE", "UNDROP TABLE", "PURGE DROPPED TABLE"}, parsed.Command.Name)
	}
	return parsed.Node.GetVacuumStmt().GetIsVacuumcmd() || parsed.Node.GetDiscardStmt().GetTarget() == pg.DiscardMode_DISCARD_ALL ||
		ddl.ChangesOnlyBuckets(parsed.Node.GetAlterTableStmt())
}

// CommitImplicit commits the implicit transaction, if there is one. After an error, the
// transaction has ended. The results of its statements must be closed.
func (s *Session) CommitImplicit(ctx context.Context) error {
	switch {
	case s.txn.Explicit():
		return nil
	case !s.txn.IsOpen():
		s.endStatement(s.block.onCommit)
		return nil
	case s.audit.TxnKind == "":
		return s.commitBlock(ctx, false)
	}
	err := s.endAudited(ctx, "COMMIT")
	if err != nil {
		s.rollbackImplicit()
	}
	return err
}

func (s *Session) rollbackImplicit() {
	if s.txn.IsOpen() && s.audit.TxnKind != "" {
		_ = s.endAudited(context.Background(), "ROLLBACK") // the transaction ends below in any case
	}
	if s.txn.IsOpen() {
		s.endBlock(s.block.before, false)
	} else {
		s.endStatement(s.block.before)
	}
}

// endAudited ends an implicit transaction by executing an explicit COMMIT or ROLLBACK, so that the
// audit log records whether the transaction's changes took effect.
func (s *Session) endAudited(ctx context.Context, text string) error {
	stmts, err := s.Parse(text)
	if err != nil {
		return err
	}
	r, err := s.Execute(ctx, &stmt.Prepared{Parsed: &stmts[0]}, nil, ExecuteOptions{})
	if err != nil {
		return err
	}
	r.Close()
	return nil
}

// endStatement releases the transaction-level locks of a statement that opened no transaction. next
// are the settings to continue with, or nil if the statement did not call set_config.
func (s *Session) endStatement(next *settings.Values) {
	if next != nil {
		s.restore(next)
		s.block.before, s.block.onCommit = nil, nil
	}
	s.txn.Locks.Load().EndTransaction()
}

// CheckRequest validates the statements of a session that lasts for only one request, as over HTTP.
// It rejects statements that depend on an earlier request or could only affect a later one, such as
// a COMMIT without BEGIN. It is called before any statement runs.
func CheckRequest(stmts []sql.Statement) error {
	const hint = "Each HTTP request is a separate session. Send all statements in one request, or use the PostgreSQL protocol."
	open := false
	var last *sql.Statement // the last statement other than transaction control
	for i := range stmts {
		t := stmts[i].Node.GetTransactionStmt()
		switch t.GetKind() {
		case pg.TransactionStmtKind_TRANS_STMT_BEGIN, pg.TransactionStmtKind_TRANS_STMT_START:
			open = true
		case pg.TransactionStmtKind_TRANS_STMT_COMMIT, pg.TransactionStmtKind_TRANS_STMT_ROLLBACK:
			if !open {
				return sqlerr.Unsupported("COMMIT or ROLLBACK without a BEGIN in the same request").At(stmts[i].Offset).WithHint(hint)
			}
			open = t.Chain
		}
		if t == nil {
			last = &stmts[i]
		}
	}
	if open {
		return sqlerr.Unsupported("leaving a transaction open at the end of a request").WithHint(hint)
	}
	if last == nil {
		return nil
	}
	switch last.Node.Node.(type) {
	case *pg.Node_VariableSetStmt, *pg.Node_PrepareStmt, *pg.Node_DeclareCursorStmt, *pg.Node_ListenStmt:
		return sqlerr.Unsupported("SET, PREPARE, DECLARE or LISTEN as the last statement of a request").At(last.Offset).WithHint(hint)
	}
	return nil
}
