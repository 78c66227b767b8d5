package stmt

import "github.com/alluviumdb/alluvium/broker/settings"

// A broker hears of what others commit a moment after their clients do. Behind a balancer a client may be one
// that knows more than its broker: its next connection is to see what it has written by the last one. So the controllers are
// asked how far the log is before a statement looks at the cluster. Statements that begin at the same time
// share the question, and nobody waits who knows the answer already.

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

// CatchUpFunc is LeafOptions.CatchUp for a statement.
func (env *Env) CatchUpFunc(r *Execution) func() error {
	if env.CatchUp == nil || r.caughtUp {
		return nil
	}
	switch env.Settings.Parsed().Consistency {
	case settings.ReadLinearizable:
		return func() error { return env.CatchUp(CatchUpStrict) }
	case settings.ReadLatest:
		if r.Prepared.Kind == KindDDL {
			return func() error { return env.CatchUp(CatchUpDefinitions) }
		}
		if r.Prepared.IsWrite() {
			return func() error { return env.CatchUp(CatchUpBeforeWrite) }
		}
		if r.Prepared.readsWritten() {
			return func() error { return env.CatchUp(CatchUpWrites) }
		}
	}
	return nil
}

// catchUpBeforeReplan waits for all definitions before a query is planned again that was prepared earlier, where the session
// wants to see them. What a transaction reads is as of its first statement.
func (env *Env) catchUpBeforeReplan(r *Execution) error {
	if env.CatchUp == nil || r.caughtUp || env.Settings.Parsed().Consistency != settings.ReadLinearizable || env.Txn.Repeatable() && env.Txn.Snapshot != nil {
		return nil
	}
	err := env.CatchUp(CatchUpStrict)
	r.caughtUp = err == nil
	return err
}
