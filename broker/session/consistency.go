package session

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// A broker hears of what others commit a moment after their clients do. Behind a balancer a client may be one
// that knows more than its broker: its next connection is to see what it has written by the last one. So the controllers are
// asked how far the log is before a statement looks at the cluster. Statements that begin at the same time
// share the question, and nobody waits who knows the answer already.

// Values of read_consistency.
const (
	readLocal        = "local"
	readLatest       = "latest"
	readLinearizable = "linearizable"
)

// CatchUpMode says what a statement needs the broker to have caught up with.
type CatchUpMode int

const (
	// CatchUpWrites is a best effort to see what other brokers have committed.
	CatchUpWrites CatchUpMode = iota
	// CatchUpDefinitions is a best effort that also covers changes through the controller's HTTP
	// API, so it applies even in a cluster with a single broker.
	CatchUpDefinitions
	// CatchUpBeforeWrite is CatchUpWrites for a statement that writes depending on what it reads.
	// It fails if no controller responds, because a DELETE that finds no row in a stale state has
	// nothing to commit and would report success.
	CatchUpBeforeWrite
	// CatchUpStrict covers every change, and fails if no controller responds.
	CatchUpStrict
)

// catchUpFunc is LeafOptions.CatchUp for a statement.
func (env *Env) catchUpFunc(r *Execution) func() error {
	if env.CatchUp == nil || r.caughtUp {
		return nil
	}
	switch env.settings.parsed().consistency {
	case readLinearizable:
		return func() error { return env.CatchUp(CatchUpStrict) }
	case readLatest:
		if r.prepared.kind == KindDDL {
			return func() error { return env.CatchUp(CatchUpDefinitions) }
		}
		if r.prepared.isWrite() {
			return func() error { return env.CatchUp(CatchUpBeforeWrite) }
		}
		if r.prepared.readsWritten() {
			return func() error { return env.CatchUp(CatchUpWrites) }
		}
	}
	return nil
}

// catchUpBeforeReplan waits for all definitions before a query is planned again that was prepared earlier, where the session
// wants to see them. What a transaction reads is as of its first statement.
func (env *Env) catchUpBeforeReplan(r *Execution) error {
	if env.CatchUp == nil || r.caughtUp || env.settings.parsed().consistency != readLinearizable || env.txn.repeatable() && env.txn.snapshot != nil {
		return nil
	}
	err := env.CatchUp(CatchUpStrict)
	r.caughtUp = err == nil
	return err
}

// readsWritten tells whether a statement reads tables that SQL may write: those that follow a stream are
// behind it anyway.
func (p *Prepared) readsWritten() bool {
	switch {
	case p.inner != nil:
		return p.inner.readsWritten()
	case p.query != nil:
		return p.query.Written
	}
	return p.isWrite()
}

// prepareWithCatchUp prepares a statement by the definitions of this broker. One with a name that it does not know may
// be about what another one has defined a moment ago.
func (s *Session) prepareWithCatchUp(ctx context.Context, parsed *sql.Statement, types []schema.Type) (*Prepared, error) {
	wait, level := s.eng.cfg.CatchUp, s.settings.parsed().consistency
	if wait == nil {
		return s.prepare(ctx, parsed, types)
	}
	if level == readLinearizable {
		if err := wait(CatchUpStrict); err != nil {
			return nil, err
		}
	}
	known := s.txn.catalog().Version()
	p, err := s.prepare(ctx, parsed, types)
	switch sqlerr.Code(err) {
	case sqlerr.UndefinedColumn, sqlerr.UndefinedTable, sqlerr.UndefinedFunction, sqlerr.UndefinedObject, sqlerr.InvalidSchemaName, sqlerr.InsufficientPrivilege:
	default:
		return p, err
	}
	if level != readLatest || wait(CatchUpDefinitions) != nil || s.txn.catalog().Version() == known {
		return p, err
	}
	return s.prepare(ctx, parsed, types)
}
